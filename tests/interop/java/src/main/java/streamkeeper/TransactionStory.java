package streamkeeper;

import static streamkeeper.Checks.check;
import static streamkeeper.Checks.equal;
import static streamkeeper.Checks.sameList;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Commits, aborts and fences transactions that span two partitions, and checks what consumers see at each isolation level. */
final class TransactionStory {
    private static final int PER_PARTITION = 10;
    private static final Duration TIMEOUT = Duration.ofSeconds(60);

    private final String bootstrap;
    private final String topic;
    private final String group;
    private final List<TopicPartition> partitions;

    TransactionStory(String bootstrap, String topic) {
        this.bootstrap = bootstrap;
        this.topic = topic;
        this.group = topic + "-group";
        this.partitions = List.of(new TopicPartition(topic, 0), new TopicPartition(topic, 1));
    }

    void run() {
        KafkaProducer<String, String> old = producer();
        check("commit", () -> {
            createTopic();
            old.initTransactions();
            write(old, "first");
            sendOffset(old, 5);
            old.commitTransaction();
            equal(5L, committedOffset());
        });
        check("abort", () -> {
            write(old, "aborted");
            sendOffset(old, 9);
            old.abortTransaction();
            equal(5L, committedOffset());
        });
        check("open", () -> {
            write(old, "second");
            old.commitTransaction();
            write(old, "cut off");
            long open = endOffset("read_uncommitted") - endOffset("read_committed");
            equal((long) PER_PARTITION, open);
        });
        check("fencing", () -> {
            try (KafkaProducer<String, String> replacement = producer()) {
                replacement.initTransactions();
                expectFenced(old);
                write(replacement, "last");
                replacement.commitTransaction();
            }
            old.close();
        });
        check("read_committed", () -> expectTransactions("read_committed", "first", "second", "last"));
        check("read_uncommitted", () -> expectTransactions("read_uncommitted", "first", "aborted", "second", "cut off", "last"));
    }

    private void createTopic() throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            admin.createTopics(List.of(new NewTopic(topic, partitions.size(), (short) 1))).all().get(60, TimeUnit.SECONDS);
        }
    }

    private KafkaProducer<String, String> producer() {
        return new KafkaProducer<>(Map.of(
            "bootstrap.servers", bootstrap,
            "transactional.id", topic + "-writer",
            "key.serializer", StringSerializer.class,
            "value.serializer", StringSerializer.class));
    }

    /** Begins a transaction, produces its records and flushes them. */
    private void write(KafkaProducer<String, String> producer, String transaction) {
        producer.beginTransaction();
        for (int n = 0; n < PER_PARTITION; n++) {
            for (TopicPartition partition : partitions) {
                producer.send(new ProducerRecord<>(topic, partition.partition(), null, transaction + " " + n));
            }
        }
        producer.flush();
    }

    @SuppressWarnings("removal") // The group has no consumer that could supply its metadata.
    private void sendOffset(KafkaProducer<String, String> producer, long offset) {
        producer.sendOffsetsToTransaction(Map.of(partitions.get(0), new OffsetAndMetadata(offset)), new ConsumerGroupMetadata(group));
    }

    private static void expectFenced(KafkaProducer<String, String> producer) {
        try {
            producer.commitTransaction();
        } catch (ProducerFencedException expected) {
            return;
        }
        throw new AssertionError("the old producer was not fenced");
    }

    private long committedOffset() {
        try (KafkaConsumer<String, String> consumer = consumer("read_committed")) {
            return consumer.committed(Set.copyOf(partitions)).get(partitions.get(0)).offset();
        }
    }

    private long endOffset(String isolation) {
        try (KafkaConsumer<String, String> consumer = consumer(isolation)) {
            return consumer.endOffsets(partitions).get(partitions.get(0));
        }
    }

    private void expectTransactions(String isolation, String... transactions) {
        List<String> expected = new ArrayList<>();
        for (String transaction : transactions) {
            for (int n = 0; n < PER_PARTITION; n++) {
                expected.add(transaction + " " + n);
            }
        }
        Map<Integer, List<String>> found = read(isolation, expected.get(expected.size() - 1));
        sameList(expected, found.get(0));
        sameList(expected, found.get(1));
    }

    /** Returns each partition's record values, consuming until every partition has delivered {@code last}. */
    private Map<Integer, List<String>> read(String isolation, String last) {
        Map<Integer, List<String>> found = new TreeMap<>(Map.of(0, new ArrayList<>(), 1, new ArrayList<>()));
        try (KafkaConsumer<String, String> consumer = consumer(isolation)) {
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            long deadline = System.nanoTime() + TIMEOUT.toNanos();
            while (!found.values().stream().allMatch(values -> values.contains(last)) && System.nanoTime() < deadline) {
                consumer.poll(Duration.ofMillis(500)).forEach(record -> found.get(record.partition()).add(record.value()));
            }
        }
        return found;
    }

    private KafkaConsumer<String, String> consumer(String isolation) {
        return new KafkaConsumer<>(Map.of(
            "bootstrap.servers", bootstrap,
            "group.id", group,
            "isolation.level", isolation,
            "enable.auto.commit", false,
            "key.deserializer", StringDeserializer.class,
            "value.deserializer", StringDeserializer.class));
    }
}
