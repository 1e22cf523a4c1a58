package streamkeeper;

import static streamkeeper.Checks.check;
import static streamkeeper.Checks.equal;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.RetriableCommitFailedException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Simulates a nearly full disk on the broker. Clients must keep retrying and recover on their own once space is freed. */
final class FullDiskStory {
    private static final long TIMEOUT_SECONDS = 60;

    private final String bootstrap;
    private final String topic;
    private final TopicPartition partition;
    private final Admin admin;

    FullDiskStory(String bootstrap, String topic) {
        this.bootstrap = bootstrap;
        this.topic = topic;
        this.partition = new TopicPartition(topic, 0);
        this.admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
    }

    void run() {
        check("new_topic", () -> {
            create(topic);
            fillDisk();
            freeSpace();
            createWithRetries(topic + "-later");
        });
        check("producer", () -> {
            try (KafkaProducer<String, String> producer = producer(Map.of())) {
                equal(1L, sendAndWait(producer));
            }
            // A new producer, which must first obtain a producer id.
            fillDisk();
            try (KafkaProducer<String, String> producer = producer(Map.of())) {
                Future<RecordMetadata> sent = producer.send(new ProducerRecord<>(topic, 0, "k", "v"));
                freeSpace();
                equal(2L, sent.get(TIMEOUT_SECONDS, TimeUnit.SECONDS).offset());
            }
        });
        check("transaction", () -> {
            try (KafkaProducer<String, String> producer = producer(Map.of("transactional.id", topic));
                    KafkaConsumer<String, String> consumer = consumer("classic")) {
                producer.initTransactions();
                producer.beginTransaction();
                sendAndWait(producer);
                fillDisk();
                CompletableFuture<Void> freed = later(this::freeSpace);
                producer.sendOffsetsToTransaction(offsets(5), consumer.groupMetadata());
                producer.commitTransaction();
                freed.get();
                equal(offsets(5), consumer.committed(Set.of(partition)));
            }
        });
        for (String protocol : List.of("classic", "consumer")) {
            check("commit_" + protocol, () -> commit(protocol));
        }
    }

    /** Sends a record, frees disk space once the producer has retried twice, and returns the record's offset. */
    private long sendAndWait(KafkaProducer<String, String> producer) throws Exception {
        // The first send also obtains the producer id.
        producer.send(new ProducerRecord<>(topic, 0, "k", "first")).get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
        fillDisk();
        Future<RecordMetadata> sent = producer.send(new ProducerRecord<>(topic, 0, "k", "v"));
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_SECONDS);
        while (retries(producer) < 2 && !sent.isDone() && System.nanoTime() < deadline) {
            Thread.onSpinWait();
        }
        equal(false, sent.isDone());
        freeSpace();
        return sent.get(TIMEOUT_SECONDS, TimeUnit.SECONDS).offset();
    }

    private static double retries(KafkaProducer<String, String> producer) {
        return producer.metrics().entrySet().stream()
            .filter(metric -> metric.getKey().name().equals("record-retry-total"))
            .filter(metric -> metric.getKey().group().equals("producer-metrics"))
            .mapToDouble(metric -> (Double) metric.getValue().metricValue())
            .sum();
    }

    private void commit(String protocol) throws Exception {
        try (KafkaConsumer<String, String> consumer = consumer(protocol)) {
            consumer.assign(List.of(partition));
            consumer.commitSync(offsets(1));
            fillDisk();
            CompletableFuture<Exception> outcome = new CompletableFuture<>();
            consumer.commitAsync(offsets(2), (offsets, error) -> outcome.complete(error));
            long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_SECONDS);
            while (!outcome.isDone() && System.nanoTime() < deadline) {
                consumer.poll(Duration.ofMillis(50));
            }
            equal(RetriableCommitFailedException.class, outcome.get().getClass());
            equal(offsets(1), consumer.committed(Set.of(partition)));

            CompletableFuture<Void> freed = later(this::freeSpace);
            consumer.commitSync(offsets(3));
            freed.get();
            equal(offsets(3), consumer.committed(Set.of(partition)));
        }
    }

    private Map<TopicPartition, OffsetAndMetadata> offsets(long offset) {
        return Map.of(partition, new OffsetAndMetadata(offset, ""));
    }

    private interface Step {
        void run() throws Exception;
    }

    /** Runs a step on another thread after one second, to unblock a call that this thread is about to make. */
    private static CompletableFuture<Void> later(Step step) {
        return CompletableFuture.runAsync(() -> {
            try {
                step.run();
            } catch (Exception error) {
                throw new IllegalStateException(error);
            }
        }, CompletableFuture.delayedExecutor(1, TimeUnit.SECONDS));
    }

    /** Raises the free space threshold so that the disk counts as nearly full. Returns once the broker rejects new topics. */
    private void fillDisk() throws Exception {
        setMinFreeBytes(Long.toString(Long.MAX_VALUE));
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_SECONDS);
        while (true) {
            try {
                create(topic + "-" + System.nanoTime());
            } catch (ExecutionException rejected) {
                equal(true, rejected.getCause() instanceof RetriableException);
                equal(true, rejected.getCause().getMessage().startsWith("the disk is nearly full: "));
                return;
            }
            if (System.nanoTime() > deadline) {
                throw new AssertionError("topics can still be created");
            }
            Thread.sleep(50);
        }
    }

    private void freeSpace() throws Exception {
        setMinFreeBytes("0");
    }

    private void setMinFreeBytes(String bytes) throws Exception {
        ConfigResource broker = new ConfigResource(ConfigResource.Type.BROKER, "1");
        ConfigEntry entry = new ConfigEntry("disk.free.min.bytes", bytes);
        admin.incrementalAlterConfigs(Map.of(broker, List.of(new AlterConfigOp(entry, AlterConfigOp.OpType.SET))))
            .all()
            .get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
    }

    /** Retries topic creation until it succeeds. The admin client reports the rejection at once instead of retrying. */
    private void createWithRetries(String name) throws Exception {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_SECONDS);
        while (true) {
            try {
                create(name);
                return;
            } catch (ExecutionException rejected) {
                if (System.nanoTime() > deadline) {
                    throw rejected;
                }
            }
        }
    }

    private void create(String name) throws Exception {
        admin.createTopics(List.of(new NewTopic(name, 1, (short) 1))).all().get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
    }

    private KafkaProducer<String, String> producer(Map<String, Object> overrides) {
        Map<String, Object> settings = new HashMap<>(Map.of(
            "bootstrap.servers", bootstrap,
            "key.serializer", StringSerializer.class,
            "value.serializer", StringSerializer.class));
        settings.putAll(overrides);
        return new KafkaProducer<>(settings);
    }

    private KafkaConsumer<String, String> consumer(String protocol) {
        return new KafkaConsumer<>(Map.of(
            "bootstrap.servers", bootstrap,
            "group.id", topic + "-" + protocol,
            "group.protocol", protocol,
            "enable.auto.commit", false,
            "key.deserializer", StringDeserializer.class,
            "value.deserializer", StringDeserializer.class));
    }
}
