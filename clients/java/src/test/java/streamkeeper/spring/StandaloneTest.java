package streamkeeper.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import java.io.IOException;
import java.net.Socket;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.Config;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.condition.EmbeddedKafkaCondition;
import streamkeeper.Streamkeeper;
import streamkeeper.Suite;

/** The annotation without a Spring context, its attributes, and the methods of the broker. */
class StandaloneTest {
    @EmbeddedKafka(topics = "outer")
    @TestInstance(TestInstance.Lifecycle.PER_CLASS)
    static class Outer {
        static EmbeddedKafkaBroker last;
        final EmbeddedKafkaBroker broker = EmbeddedKafkaCondition.getBroker();

        @Test
        void hasTheBroker(EmbeddedKafkaBroker parameter, Streamkeeper kafka) {
            last = broker;
            assertSame(broker, parameter);
            assertEquals(kafka.bootstrap(), System.getProperty("spring.embedded.kafka.brokers"));
        }

        @Nested
        class Inherits {
            @Test
            void hasTheSameBroker(EmbeddedKafkaBroker parameter) {
                assertSame(broker, parameter);
                assertSame(broker, EmbeddedKafkaCondition.getBroker());
            }
        }

        @Nested
        @EmbeddedKafka(topics = "inner")
        class Overrides {
            @Test
            void hasItsOwnBroker(EmbeddedKafkaBroker parameter) {
                assertNotSame(broker, parameter);
                assertEquals(Set.of("inner"), EmbeddedKafkaCondition.getBroker().getTopics());
            }
        }
    }

    @Test
    void brokerLivesAsLongAsItsClass() {
        Suite.run(Outer.class).assertPassed(3);
        assertThrows(IllegalStateException.class, Outer.last::getBrokersAsString);
        assertNull(EmbeddedKafkaCondition.getBroker());
    }

    @EmbeddedKafka(
            count = 3,
            partitions = 5,
            topics = "orders",
            controlledShutdown = true,
            kraft = false,
            brokerPropertiesLocation = "classpath:broker.properties",
            brokerProperties = {
                "listeners=EXTERNAL://localhost:${test.port},PLAINTEXT://localhost:${test.second},CONTROLLER://:0",
                "port=${test.port}",
                "log.dir=target/kafka",
                "log.retention.ms = 60000 ",
                "transaction.state.log.replication.factor:3",
                ""
            })
    static class Configured {
        @Test
        void attributesApply(EmbeddedKafkaBroker broker) throws Exception {
            assertEquals("localhost:" + System.getProperty("test.port"), broker.getBrokersAsString());
            new Socket("localhost", Integer.getInteger("test.second")).close();
            broker.addTopics(new NewTopic("replicated", 1, (short) 3));
            try (Admin admin = Admin.create(Map.of("bootstrap.servers", broker.getBrokersAsString()))) {
                var orders = admin.describeTopics(List.of("orders")).allTopicNames().get().get("orders");
                assertEquals(5, orders.partitions().size());
                var node = new ConfigResource(ConfigResource.Type.BROKER, "1");
                Config config = admin.describeConfigs(List.of(node)).all().get().get(node);
                assertEquals("5", config.get("num.partitions").value());
                assertEquals("2000", config.get("message.max.bytes").value());
                assertEquals("60000", config.get("log.retention.ms").value());
            }
        }
    }

    @Test
    void attributesApplyOrPrintAWarning() throws IOException {
        Map<String, String> ports = Map.of(
                "test.port", String.valueOf(ContextTest.freePort()),
                "test.second", String.valueOf(ContextTest.freePort()));
        Suite suite = Suite.runWith(ports, Configured.class).assertPassed(1);
        suite.assertPrinted("count is 3", "no ZooKeeper", "log.dir has no effect");
        assertEquals(3, suite.stderr().lines().filter(line -> !line.startsWith("SLF4J")).count(), suite.stderr());
    }

    @Test
    void brokerListensOnTheFirstPort() throws IOException {
        int port = ContextTest.freePort();
        var broker = new StreamkeeperKafkaBroker(2, 1).kafkaPorts(port, 0);
        broker.afterPropertiesSet();
        try {
            assertEquals("127.0.0.1:" + port, broker.getBrokersAsString());
            assertThrows(IllegalStateException.class, () -> broker.brokerProperty("num.partitions", 2));
        } finally {
            broker.destroy();
        }
    }

    abstract static class HasATest {
        @Test
        void neverRuns() {}
    }

    @EmbeddedKafka(brokerPropertiesLocation = "classpath:missing.properties")
    static class MissingFile extends HasATest {}

    @EmbeddedKafka(brokerProperties = "message.max.bytes=large")
    static class BadSetting extends HasATest {}

    @EmbeddedKafka(brokerProperties = "port=${unset}")
    static class BadPort extends HasATest {}

    @EmbeddedKafka(ports = {})
    static class NoPorts extends HasATest {}

    @EmbeddedKafka(0)
    static class NoBrokers extends HasATest {}

    @EmbeddedKafka(topics = "${unset}")
    static class BadTopic extends HasATest {}

    @Test
    void invalidAttributesAreRejected() {
        Suite.run(MissingFile.class).assertFailedWith("brokerPropertiesLocation 'classpath:missing.properties'");
        Suite.run(BadSetting.class).assertFailedWith("Invalid value large for configuration message.max.bytes");
        Suite.run(BadPort.class).assertFailedWith("invalid port '${unset}'");
        Suite.run(NoPorts.class).assertFailedWith("ports has 0 entries");
        Suite.run(NoBrokers.class).assertFailedWith("invalid count 0");
        Suite.run(BadTopic.class).assertFailedWith("${unset}");
    }

    @org.springframework.kafka.test.context.EmbeddedKafka
    static class Unchanged {}

    @EmbeddedKafka
    static class Changed extends Unchanged {}

    @Test
    void mixingBothAnnotationsIsRejected() {
        var factory = new BrokerCustomizerFactory();
        assertNull(factory.createContextCustomizer(Unchanged.class, List.of()));
        var error = assertThrows(
                IllegalStateException.class, () -> factory.createContextCustomizer(Changed.class, List.of()));
        assertTrue(error.getMessage().contains("change the import in its superclasses"), error.getMessage());
    }

    @EmbeddedKafka(topics = "orders")
    static class Methods {
        private static Consumer<String, String> consumer(EmbeddedKafkaBroker broker, String group) {
            Map<String, Object> settings = Map.of("bootstrap.servers", broker.getBrokersAsString(), "group.id", group);
            return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        }

        private static String next(Consumer<String, String> consumer) {
            return consumer.poll(Duration.ofSeconds(60)).iterator().next().value();
        }

        @Test
        void consumersStartAtTheBeginningOrTheEnd(EmbeddedKafkaBroker broker, Streamkeeper kafka) {
            kafka.produce("orders", "old");
            try (var all = consumer(broker, "all");
                    var latest = consumer(broker, "latest")) {
                broker.consumeFromAllEmbeddedTopics(all);
                broker.consumeFromAnEmbeddedTopic(latest, true, "orders");
                kafka.produce("orders", "new");
                assertEquals(List.of("old", "new"), List.of(next(all), next(latest)));
                assertThrows(IllegalStateException.class, () -> broker.consumeFromAnEmbeddedTopic(all, "unknown"));
            }
        }

        @Test
        void topicsAreAdded(EmbeddedKafkaBroker broker) {
            broker.addTopics("bills");
            Map<String, Exception> results = broker.addTopicsWithResults("bills", "refunds");
            assertInstanceOf(TopicExistsException.class, results.get("bills").getCause());
            assertNull(results.get("refunds"));
            assertEquals(Set.of("orders", "bills", "refunds"), broker.getTopics());
        }
    }

    @Test
    void brokerHasSpringsMethods() {
        Suite.run(Methods.class).assertPassed(2);
    }

    @EmbeddedKafka
    static class Failing {
        @Test
        void bills() {
            fail("no bill");
        }
    }

    @Test
    void failedTestPrintsTheReport() {
        Suite.runWith(Map.of("STREAMKEEPER_CHAOS", "7"), Failing.class).assertPrinted("Failing#bills", "seed 7");
    }
}
