package streamkeeper;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;
import static org.junit.jupiter.api.Assumptions.abort;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.MethodOrderer;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInfo;
import org.junit.jupiter.api.TestMethodOrder;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.RegisterExtension;

/** The JUnit extension: concurrent tests, failure reports, and what {@code streamkeeper chaos} learns. */
class ExtensionTest {
    private static void assertHasBrokerToItself(Streamkeeper kafka) {
        String own = kafka.uniqueTopic("jobs");
        for (int count = 1; count <= 5; count++) {
            kafka.produce(own, "a job");
            kafka.produce("orders", "a book");
            assertEquals(count, kafka.records(own).size());
            assertEquals(count, kafka.records("orders").size());
        }
    }

    static class OneBroker {
        @RegisterExtension
        static final StreamkeeperExtension kafka = new StreamkeeperExtension("orders");

        @RepeatedTest(4)
        void keepsItsData() {
            assertHasBrokerToItself(kafka);
        }
    }

    static class SameBroker extends OneBroker {}

    @Test
    void concurrentTestsOfOneBrokerKeepTheirData() {
        Suite.runConcurrently(OneBroker.class, SameBroker.class).assertPassed(8);
    }

    static class OwnBrokers {
        static final CyclicBarrier BOTH_RUN = new CyclicBarrier(2);

        @RegisterExtension
        final StreamkeeperExtension kafka = new StreamkeeperExtension("orders");

        @RepeatedTest(2)
        void keepsItsData() throws Exception {
            BOTH_RUN.await(60, TimeUnit.SECONDS);
            assertHasBrokerToItself(kafka);
        }
    }

    @Test
    void testsWithTheirOwnBrokersRunAtTheSameTime() {
        Suite.runConcurrently(OwnBrokers.class).assertPassed(2);
    }

    static class Attached {
        static String url;

        @RegisterExtension
        final StreamkeeperExtension kafka = new StreamkeeperExtension("orders").url(url);

        @RepeatedTest(4)
        void keepsItsData() {
            assertHasBrokerToItself(kafka);
        }
    }

    @Test
    void concurrentTestsOfAnExclusiveBrokerKeepTheirData() {
        try (Streamkeeper broker = new Streamkeeper().start()) {
            Attached.url = broker.http();
            System.setProperty("STREAMKEEPER_EXCLUSIVE", "1");
            Suite.runConcurrently(Attached.class).assertPassed(4);
        } finally {
            System.clearProperty("STREAMKEEPER_EXCLUSIVE");
        }
    }

    abstract static class Overlapping {
        static final CountDownLatch SECOND_BEGAN = new CountDownLatch(1);
        static final CountDownLatch FIRST_ENDED = new CountDownLatch(1);
        static final StreamkeeperExtension SHARED = new StreamkeeperExtension("orders");
    }

    static class EndsFirst extends Overlapping {
        @Order(1)
        @RegisterExtension
        static final AfterAllCallback ended = context -> FIRST_ENDED.countDown();

        @RegisterExtension
        static final StreamkeeperExtension kafka = SHARED;

        @Test
        void waitsForTheOtherClass() throws Exception {
            assertTrue(SECOND_BEGAN.await(60, TimeUnit.SECONDS));
        }
    }

    static class EndsSecond extends Overlapping {
        @RegisterExtension
        static final StreamkeeperExtension kafka = SHARED;

        @BeforeAll
        static void outliveTheOtherClass() throws Exception {
            SECOND_BEGAN.countDown();
            assertTrue(FIRST_ENDED.await(60, TimeUnit.SECONDS));
            assertEquals(List.of(), kafka.records("orders"));
        }

        @Test
        void keepsItsData() {
            assertHasBrokerToItself(kafka);
        }
    }

    @Test
    void brokerRunsUntilItsLastClassEnds() {
        Suite.runConcurrently(EndsFirst.class, EndsSecond.class).assertPassed(2);
    }

    static class Failing {
        @RegisterExtension
        static final StreamkeeperExtension kafka = new StreamkeeperExtension("orders");

        @Test
        void bills() {
            kafka.commit("billing", "orders", 0, 0);
            fail("no bill");
        }
    }

    @Test
    void failedTestReportsItsGroupsAndChaosSeed() {
        Suite.runWith(Map.of("STREAMKEEPER_KEEP", "1", "STREAMKEEPER_CHAOS", "7"), Failing.class)
                .assertFailedWith("no bill")
                .assertPrinted("Failing#bills", "billing (classic) is Empty", "seed 7", "Web UI: http://");
    }

    @TestMethodOrder(MethodOrderer.MethodName.class)
    static class Outcomes {
        static final List<String> REQUESTS = new ArrayList<>();

        @RegisterExtension
        static final StreamkeeperExtension kafka = new StreamkeeperExtension() {
            @Override
            Map<String, Object> request(String method, String path, Map<String, Object> fields) {
                if (path.startsWith("/test/v1/tests")) {
                    String name = String.valueOf(fields.get("name")).replace(Outcomes.class.getName(), "");
                    REQUESTS.add((String) fields.getOrDefault("outcome", name));
                } else if (path.endsWith("/report")) {
                    REQUESTS.add("report");
                }
                return super.request(method, path, fields);
            }
        };

        @AfterEach
        void tearDown(TestInfo test) {
            assertFalse(test.getDisplayName().startsWith("failsInTeardown"));
        }

        @Test
        void fails() {
            fail();
        }

        @Test
        void failsInTeardown() {}

        @RepeatedTest(2)
        void passes() {}

        @Test
        void skips() {
            abort();
        }

        @Test
        void skips(TestInfo overloaded) {
            abort();
        }
    }

    @Test
    void brokerLearnsTheNameAndOutcomeOfEachTest() {
        Suite.run(Outcomes.class);
        assertEquals(
                "#fails report failed #failsInTeardown report failed #passes[1] passed #passes[2] passed "
                        + "#skips() skipped #skips(TestInfo) skipped",
                String.join(" ", Outcomes.REQUESTS));
    }

    static class Replayed {
        @RegisterExtension
        static final StreamkeeperExtension kafka = new StreamkeeperExtension("orders");

        private static void send(String value) throws Exception {
            Map<String, Object> settings = Map.of("bootstrap.servers", kafka.bootstrap(), "enable.idempotence", false);
            try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
                producer.send(new ProducerRecord<>("orders", value)).get();
            }
        }

        @BeforeEach
        void setUp() throws Exception {
            send("setup");
        }

        @Test
        @ReplayChaos("Produce#1:lost_response")
        void annotationAppliesToTheSetup() {
            assertEquals("[null=setup, null=setup]", kafka.records("orders").toString());
        }

        @Test
        void callCountsTheRequestsOfTheSetup() throws Exception {
            kafka.replayChaos("Produce#2:lost_response");
            send("test");
            assertEquals("[null=setup, null=test, null=test]", kafka.records("orders").toString());
        }
    }

    @Test
    void faultsAreReplayed() {
        Suite.run(Replayed.class).assertPassed(2);
    }
}
