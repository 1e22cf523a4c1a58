package billing;

import static org.assertj.core.api.Assertions.assertThat;

import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.utils.KafkaTestUtils;
import streamkeeper.spring.EmbeddedKafka;

/** Reads the output of transactions. Except for one import, this is a test for Spring's own broker. */
@SpringBootTest(
        properties = {
            "spring.kafka.bootstrap-servers=${spring.embedded.kafka.brokers}",
            "spring.kafka.producer.transaction-id-prefix=billing-",
            "billing.output=bills"
        })
@EmbeddedKafka(
        topics = {"orders", "${billing.output}"},
        controlledShutdown = true,
        brokerProperties = {
            "auto.create.topics.enable=false",
            "transaction.state.log.replication.factor=1",
            "transaction.state.log.min.isr=1"
        })
class OutputTest {
    @Autowired
    EmbeddedKafkaBroker broker;

    @Autowired
    KafkaTemplate<String, String> template;

    @Test
    void aBillIsSent() {
        var settings = KafkaTestUtils.consumerProps(broker.getBrokersAsString(), "test");
        settings.put("isolation.level", "read_committed");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            broker.consumeFromAnEmbeddedTopic(consumer, "bills");
            template.executeInTransaction(transaction -> transaction.send("orders", "a book"));
            assertThat(KafkaTestUtils.getSingleRecord(consumer, "bills").value()).isEqualTo("Bill for a book");
        }
    }
}
