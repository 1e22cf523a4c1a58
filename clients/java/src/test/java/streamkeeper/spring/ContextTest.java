package streamkeeper.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.fail;

import java.io.IOException;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.annotation.AliasFor;
import org.springframework.core.env.Environment;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.TestPropertySource;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;
import streamkeeper.Streamkeeper;
import streamkeeper.Suite;

/** The annotation and the failure report in tests that have a Spring context. */
class ContextTest {
    private static final List<EmbeddedKafkaBroker> SEEN = new ArrayList<>();

    @Configuration(proxyBeanMethods = false)
    static class Empty {}

    @SpringJUnitConfig(Empty.class)
    abstract static class Base {
        @Autowired
        EmbeddedKafkaBroker broker;

        @Autowired
        Streamkeeper kafka;
    }

    abstract static class RecordsItsBroker extends Base {
        @Test
        void propertiesNameThisContextsBroker(@Autowired Environment environment) {
            SEEN.add(broker);
            for (String name : List.of("spring.embedded.kafka.brokers", "spring.kafka.bootstrap-servers")) {
                assertEquals(kafka.bootstrap(), environment.getProperty(name));
                assertEquals(kafka.bootstrap(), System.getProperty(name));
            }
        }
    }

    static int freePort() throws IOException {
        try (ServerSocket socket = new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"))) {
            return socket.getLocalPort();
        }
    }

    @BeforeEach
    void forgetBrokers() {
        SEEN.clear();
    }

    @EmbeddedKafka(topics = "cached")
    static class Cached extends RecordsItsBroker {}

    @DirtiesContext
    @EmbeddedKafka(topics = "cached")
    static class Dirties extends RecordsItsBroker {}

    @EmbeddedKafka(topics = "other")
    static class Other extends RecordsItsBroker {}

    @Test
    void brokerLivesAsLongAsItsCachedContext() {
        for (Class<?> testClass : List.of(Cached.class, Other.class, Dirties.class)) {
            Suite.run(testClass).assertPassed(1);
        }
        assertSame(SEEN.get(0), SEEN.get(2));
        assertNotEquals(SEEN.get(0), SEEN.get(1));
        assertThrows(IllegalStateException.class, SEEN.get(0)::getBrokersAsString);
        assertNull(System.getProperty("spring.embedded.kafka.brokers"));
    }

    @Retention(RetentionPolicy.RUNTIME)
    @EmbeddedKafka(bootstrapServersProperty = "shop.brokers")
    @interface ShopTest {
        @AliasFor(annotation = EmbeddedKafka.class)
        String[] topics();
    }

    @ShopTest(topics = "${shop.topic}")
    @TestPropertySource(properties = {"shop.topic=orders", "shop.alias=${spring.embedded.kafka.brokers}"})
    static class Composed extends Base {
        @Test
        void placeholdersAreResolved(@Value("${shop.brokers}") String brokers, @Value("${shop.alias}") String alias) {
            assertEquals(Set.of("orders"), broker.getTopics());
            assertEquals(List.of(kafka.bootstrap(), kafka.bootstrap()), List.of(brokers, alias));
        }

        @Nested
        class Inner {
            @Test
            void sharesTheBroker(@Autowired EmbeddedKafkaBroker own) {
                assertSame(broker, own);
            }
        }
    }

    @Test
    void composedAnnotationAppliesToNestedClasses() {
        Suite.run(Composed.class).assertPassed(2);
    }

    @EmbeddedKafka(topics = "first", brokerProperties = "port=${test.port}")
    static class HoldsPort extends RecordsItsBroker {}

    @EmbeddedKafka(topics = "second", brokerProperties = "port=${test.port}")
    static class WantsPort extends RecordsItsBroker {}

    @EmbeddedKafka(brokerProperties = "listeners=PLAINTEXT://127.0.0.1:${test.port}")
    static class NeedsPort extends RecordsItsBroker {}

    @Test
    void portOfACachedContextIsReported() throws IOException {
        Map<String, String> port = Map.of("test.port", String.valueOf(freePort()));
        Suite.runWith(port, HoldsPort.class).assertPassed(1);
        assertEquals("127.0.0.1:" + port.get("test.port"), SEEN.get(0).getBrokersAsString());
        Suite.runWith(port, WantsPort.class).assertPassed(1).assertPrinted("uses a free port");
        Suite.runWith(port, NeedsPort.class).assertFailedWith("add @DirtiesContext");
    }

    @Configuration(proxyBeanMethods = false)
    static class Broken {
        Broken(EmbeddedKafkaBroker broker) {
            SEEN.add(broker);
            throw new IllegalStateException("broken bean");
        }
    }

    @EmbeddedKafka
    @SpringJUnitConfig(Broken.class)
    static class DoesNotStart {
        @Test
        void neverRuns() {}
    }

    @Test
    void brokerStopsIfTheContextFailsToStart() {
        Suite.run(DoesNotStart.class).assertFailedWith("broken bean");
        assertThrows(IllegalStateException.class, SEEN.get(0)::getBrokersAsString);
    }

    @EmbeddedKafka(topics = "concurrent")
    static class Concurrent extends Base {
        static final CyclicBarrier BOTH_RUN = new CyclicBarrier(2);

        @RepeatedTest(2)
        void keepsItsTopic() throws Exception {
            String topic = kafka.uniqueTopic("jobs");
            kafka.produce(topic, "a job");
            BOTH_RUN.await(60, TimeUnit.SECONDS);
            assertEquals(1, kafka.records(topic).size());
        }
    }

    @Test
    void concurrentTestsShareTheBroker() {
        Suite.runConcurrently(Concurrent.class).assertPassed(2);
    }

    @EmbeddedKafka(topics = "chaos")
    static class Pauses extends Base {
        @RepeatedTest(2)
        void startsWithChaos() {
            assertNotEquals("paused", kafka.chaosReport().get("state"));
            kafka.pauseChaos();
        }
    }

    @Test
    void chaosRestartsForEachTest() {
        Suite.runWith(Map.of("STREAMKEEPER_CHAOS", "7"), Pauses.class).assertPassed(2);
    }

    private static void failWithAGroup(Streamkeeper kafka) {
        kafka.commit("billing", "orders", 0, 0);
        fail("no bill");
    }

    @EmbeddedKafka(topics = "orders")
    @DirtiesContext(classMode = DirtiesContext.ClassMode.AFTER_EACH_TEST_METHOD)
    static class FailsWithAnnotation extends Base {
        @Test
        void bills() {
            failWithAGroup(kafka);
        }
    }

    @SpringJUnitConfig(Empty.class)
    static class FailsWithField {
        static final Streamkeeper kafka = new Streamkeeper("orders").start();

        @Test
        void bills() {
            failWithAGroup(kafka);
        }
    }

    @SpringJUnitConfig
    static class FailsWithBean {
        @Configuration(proxyBeanMethods = false)
        static class Broker {
            @Bean
            EmbeddedKafkaBroker broker() {
                return new StreamkeeperKafkaBroker(1, 1, "orders");
            }
        }

        @Test
        void bills(@Autowired EmbeddedKafkaBroker broker) {
            failWithAGroup(((StreamkeeperKafkaBroker) broker).fixture());
        }
    }

    @Test
    void failedTestPrintsOneReportWithTheChaosSeed() {
        for (Class<?> testClass : List.of(FailsWithAnnotation.class, FailsWithField.class, FailsWithBean.class)) {
            Suite suite = Suite.runWith(Map.of("STREAMKEEPER_CHAOS", "7"), testClass);
            suite.assertFailedWith("no bill").assertPrinted("#bills", "billing (classic) is Empty", "seed 7");
            assertEquals(2, suite.stderr().split("after the failed test").length, suite.stderr());
        }
    }
}
