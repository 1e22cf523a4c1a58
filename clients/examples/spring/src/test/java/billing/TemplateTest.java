package billing;

import static org.assertj.core.api.Assertions.assertThat;

import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.condition.EmbeddedKafkaCondition;
import org.springframework.kafka.test.utils.KafkaTestUtils;
import streamkeeper.spring.EmbeddedKafka;

/** Has no Spring context. Except for one import, this is a test for Spring's own broker. */
@EmbeddedKafka(topics = "orders")
class TemplateTest {
    private final EmbeddedKafkaBroker broker = EmbeddedKafkaCondition.getBroker();

    @Test
    void anOrderIsStored() {
        var producers = new DefaultKafkaProducerFactory<Integer, String>(KafkaTestUtils.producerProps(broker));
        new KafkaTemplate<>(producers).send("orders", 1, 7, "a book").join();
        producers.destroy();
        var order = KafkaTestUtils.getOneRecord(
                broker.getBrokersAsString(), "test", "orders", 1, true, false, Duration.ofSeconds(60));
        assertThat(order.value()).isEqualTo("a book");
    }
}
