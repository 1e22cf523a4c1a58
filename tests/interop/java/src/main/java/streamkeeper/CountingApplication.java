package streamkeeper;

import java.nio.file.Files;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.StreamsGroupDescription;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

/** The parts that tests share whose Streams application counts records by key: its instances, its input and its output. */
final class CountingApplication {
    static final Duration TIMEOUT = Duration.ofSeconds(180);

    final Admin admin;
    final String id;
    private final String bootstrap;
    private final int partitions;
    private final int keys;

    CountingApplication(String bootstrap, String id, int partitions, int keys) {
        this.admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        this.bootstrap = bootstrap;
        this.id = id;
        this.partitions = partitions;
        this.keys = keys;
    }

    /** Counts the stream's records in a store, and writes every count to the topic with the store's name. */
    static void count(KStream<String, String> stream, String store) {
        stream.groupByKey().count(Materialized.as(store)).toStream().to(store, Produced.with(Serdes.String(), Serdes.Long()));
    }

    static void await(String description, Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + TIMEOUT.toNanos();
        while (!condition.call()) {
            if (System.nanoTime() > deadline) {
                throw new IllegalStateException("timed out after " + TIMEOUT + " waiting until " + description);
            }
            TimeUnit.MILLISECONDS.sleep(100);
        }
    }

    void createTopics(String... names) throws Exception {
        List<NewTopic> topics = new ArrayList<>();
        for (String name : names) {
            topics.add(new NewTopic(name, partitions, (short) -1));
        }
        admin.createTopics(topics).all().get();
    }

    StreamsGroupDescription describe() throws Exception {
        return admin.describeStreamsGroups(List.of(id)).all().get().get(id);
    }

    /** Creates an instance without local state. */
    KafkaStreams instance(Topology topology, Map<String, String> overrides) throws Exception {
        Properties settings = new Properties();
        settings.put("application.id", id);
        settings.put("bootstrap.servers", bootstrap);
        settings.put("group.protocol", "streams");
        // Disable the cache, so that every input record produces one count.
        settings.put("statestore.cache.max.bytes", "0");
        settings.put("state.dir", Files.createTempDirectory(id).toString());
        settings.put("commit.interval.ms", "100");
        settings.put("default.key.serde", Serdes.StringSerde.class.getName());
        settings.put("default.value.serde", Serdes.StringSerde.class.getName());
        settings.putAll(overrides);
        return new KafkaStreams(topology, settings);
    }

    /** Produces each key this many times. */
    void produce(String topic, int times) throws Exception {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", bootstrap,
            "key.serializer", StringSerializer.class,
            "value.serializer", StringSerializer.class);
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings)) {
            List<Future<RecordMetadata>> sent = new ArrayList<>();
            for (int record = 0; record < times * keys; record++) {
                sent.add(producer.send(new ProducerRecord<>(topic, "key-" + record % keys, "value")));
            }
            for (Future<RecordMetadata> future : sent) {
                future.get();
            }
        }
    }

    /** Reads the topic to its end, and waits if necessary. Each key's counts must be exactly 1, 2, 3 and so on up to {@code last}. */
    void awaitCounts(String topic, long last) throws Exception {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", bootstrap,
            "isolation.level", "read_committed",
            "auto.offset.reset", "earliest",
            "key.deserializer", StringDeserializer.class,
            "value.deserializer", LongDeserializer.class);
        try (KafkaConsumer<String, Long> consumer = new KafkaConsumer<>(settings)) {
            List<TopicPartition> all = new ArrayList<>();
            for (int partition = 0; partition < partitions; partition++) {
                all.add(new TopicPartition(topic, partition));
            }
            consumer.assign(all);
            Map<String, Long> counts = new HashMap<>();
            await("every count in " + topic + " is " + last, () -> {
                readCounts(consumer, counts, last);
                boolean isComplete = counts.size() == keys && counts.values().stream().allMatch(count -> count == last);
                return isComplete && isAtEnd(consumer);
            });
        }
    }

    private static void readCounts(KafkaConsumer<String, Long> consumer, Map<String, Long> counts, long last) {
        for (ConsumerRecord<String, Long> record : consumer.poll(Duration.ofMillis(100))) {
            long expected = counts.merge(record.key(), 1L, Long::sum);
            if (record.value() != expected || expected > last) {
                throw new AssertionError("count " + expected + " of " + last + " is " + record);
            }
        }
    }

    private static boolean isAtEnd(KafkaConsumer<String, Long> consumer) {
        Map<TopicPartition, Long> ends = consumer.endOffsets(consumer.assignment());
        return ends.entrySet().stream().allMatch(end -> consumer.position(end.getKey()) >= end.getValue());
    }
}
