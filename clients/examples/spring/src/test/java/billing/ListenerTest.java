package billing;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import java.time.Duration;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.config.KafkaListenerEndpointRegistry;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.utils.ContainerTestUtils;
import org.springframework.test.annotation.DirtiesContext;
import streamkeeper.spring.EmbeddedKafka;

/** Waits for a listener. Except for one import, this is a test for Spring's own broker. */
@SpringBootTest
@DirtiesContext
@EmbeddedKafka(
        partitions = 1,
        topics = {"orders", "bills"},
        brokerProperties = {"listeners=PLAINTEXT://localhost:${kafka.port:0}", "port=${kafka.port:0}"})
class ListenerTest {
    @Autowired
    EmbeddedKafkaBroker broker;

    @Autowired
    KafkaTemplate<String, String> template;

    @Autowired
    Billing billing;

    @BeforeEach
    void waitForListeners(@Autowired KafkaListenerEndpointRegistry listeners) {
        for (var container : listeners.getListenerContainers()) {
            ContainerTestUtils.waitForAssignment(container, broker.getPartitionsPerTopic());
        }
    }

    private void assertIsBilled(String order) {
        template.send("orders", order);
        await().atMost(Duration.ofSeconds(60))
                .untilAsserted(() -> assertThat(billing.bills).contains("Bill for " + order));
    }

    @Test
    void aBookIsBilled() {
        assertIsBilled("a book");
    }

    @Nested
    class Groceries {
        @Test
        void teaIsBilled() {
            assertIsBilled("tea");
        }
    }
}
