package streamkeeper;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

/** Typical application test scenarios, using the Java client. */
class ScenariosTest {
    private static final TopicPartition FIRST = new TopicPartition("orders", 0);

    @RegisterExtension
    static final StreamkeeperExtension kafka =
            new StreamkeeperExtension("orders:3").setting("auto.create.topics.enable", false);

    private static Producer<String, String> producer(Map<String, Object> settings) {
        Map<String, Object> all = new HashMap<>(settings);
        all.put("bootstrap.servers", kafka.bootstrap());
        return new KafkaProducer<>(all, new StringSerializer(), new StringSerializer());
    }

    private static Consumer<String, String> consumer() {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", kafka.bootstrap(), "group.id", "billing", "auto.offset.reset", "earliest");
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    private static void produce(String... values) throws Exception {
        try (Producer<String, String> producer = producer(Map.of())) {
            for (String value : values) {
                producer.send(new ProducerRecord<>("orders", 0, null, value)).get();
            }
        }
    }

    /** Consumes {@code count} records as a group member, starting at the group's committed offsets. */
    private static List<String> consume(int count) {
        List<String> values = new ArrayList<>();
        try (Consumer<String, String> consumer = consumer()) {
            consumer.subscribe(List.of("orders"));
            while (values.size() < count) {
                consumer.poll(Duration.ofSeconds(10)).forEach(message -> values.add(message.value()));
            }
        }
        return values;
    }

    private static long endOffset() {
        try (Consumer<String, String> consumer = consumer()) {
            return consumer.endOffsets(List.of(FIRST)).get(FIRST);
        }
    }

    @Test
    void groupResumesAfterCrash() throws Exception {
        produce("a", "b");
        assertEquals(List.of("a", "b"), consume(2));
        kafka.crash();
        produce("c");
        assertEquals(List.of("c"), consume(1));
    }

    @Test
    void waitsReturnWhenConditionIsMet() throws Exception {
        produce("a", "b");
        kafka.waitForRecords("orders", 2);
        assertEquals(List.of("a", "b"), consume(2));
        kafka.waitForGroup("billing", "caught-up");
        kafka.waitForGroup("billing", "empty");
        String message = assertThrows(IllegalStateException.class, () -> kafka.waitForGroup("billing", "merry"))
                .getMessage();
        assertTrue(message.contains("merry") && message.contains("caught-up"), message);
    }

    @Test
    void advancingTheClockAbortsOpenTransaction() throws Exception {
        try (Producer<String, String> producer =
                producer(Map.of("transactional.id", "till", "transaction.timeout.ms", 60000))) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>("orders", "never")).get();
            kafka.advance(Duration.ofMinutes(1));
            assertThrows(org.apache.kafka.common.KafkaException.class, producer::commitTransaction);
        }
    }

    @Test
    void restoreReturnsToSnapshot() throws Exception {
        produce("a");
        kafka.snapshot("one-order");
        produce("b");
        kafka.restore("one-order");
        assertEquals(1, endOffset());
    }

    @Test
    void transactionCanBeCommittedAndMemberFenced() throws Exception {
        try (Producer<String, String> producer = producer(Map.of("transactional.id", "till"));
                Consumer<String, String> consumer = consumer()) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>("orders", 0, null, "a")).get();
            kafka.endTransaction("till", true);
            kafka.waitForRecords("orders", 1);

            consumer.subscribe(List.of("orders"));
            assertEquals(1, consumer.poll(Duration.ofSeconds(10)).count());
            kafka.fence("billing", consumer.groupMetadata().memberId());
            assertThrows(CommitFailedException.class, consumer::commitSync);
        }
    }

    @Test
    void producerRetriesAfterInjectedFaults() throws Exception {
        kafka.fault(new Fault("Produce").times(2).error("NOT_LEADER_OR_FOLLOWER"));
        kafka.fault(new Fault("Produce").lostResponse().delay(Duration.ofMillis(10)));
        produce("once");
        assertEquals(0, kafka.faultsLeft());
        assertEquals(1, endOffset());
    }

    @Test
    void creatingAnExistingTopicFails() throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", kafka.bootstrap()))) {
            admin.createTopics(List.of(new NewTopic("payments", 2, (short) 1))).all().get();
            ExecutionException error = assertThrows(ExecutionException.class, () -> admin.createTopics(
                            List.of(new NewTopic("orders", 1, (short) 1)))
                    .all()
                    .get());
            assertInstanceOf(TopicExistsException.class, error.getCause());
        }
    }

    @RepeatedTest(100)
    void serverIsEmptyAtStartOfEachTest() throws Exception {
        assertEquals(0, endOffset());
        produce("a");
        assertEquals(1, endOffset());
    }

    @Nested
    class Inner {
        @RegisterExtension
        final StreamkeeperExtension perTest = new StreamkeeperExtension();

        @Test
        void nestedClassSharesOuterServerAndCanAddItsOwn() throws Exception {
            assertEquals(0, endOffset());
            perTest.reset();
        }
    }
}
