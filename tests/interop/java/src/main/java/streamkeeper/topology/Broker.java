package streamkeeper.topology;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import java.util.zip.CRC32;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.StreamsGroupDescription;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The clients with which one seed writes its input and observes its application. */
final class Broker implements AutoCloseable {
    static final Duration TIMEOUT = Duration.ofSeconds(180);
    private static final int PARTITION_COUNT = 2;

    final String bootstrap;
    private final Admin admin;
    private final KafkaProducer<String, Long> producer;
    private final KafkaConsumer<String, Long> consumer;

    Broker(String bootstrap) {
        this.bootstrap = bootstrap;
        admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        producer = new KafkaProducer<>(Map.of("bootstrap.servers", bootstrap), new StringSerializer(), new LongSerializer());
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", bootstrap,
            "isolation.level", "read_committed",
            "auto.offset.reset", "earliest",
            "fetch.max.wait.ms", 20);
        consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new LongDeserializer());
    }

    static void await(String description, Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + TIMEOUT.toNanos();
        while (!condition.call()) {
            if (System.nanoTime() > deadline) {
                throw new AssertionError("timed out waiting until " + description);
            }
            Thread.sleep(100);
        }
    }

    void createTopics(List<String> names) throws Exception {
        admin.createTopics(names.stream().map(name -> new NewTopic(name, PARTITION_COUNT, (short) -1)).toList()).all().get();
    }

    void setGroupConfig(String group, String key, String value) throws Exception {
        AlterConfigOp set = new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, group), List.of(set))).all().get();
    }

    StreamsGroupDescription describe(String group) throws Exception {
        return admin.describeStreamsGroups(List.of(group)).all().get().get(group);
    }

    void produce(String topic, List<Model.Event> events, boolean usesCrc32) throws Exception {
        List<Future<?>> sent = new ArrayList<>();
        for (Model.Event event : events) {
            Integer partition = usesCrc32 ? crc32Partition(event.key()) : null;
            sent.add(producer.send(new ProducerRecord<>(topic, partition, event.timestampMs(), event.key(), event.value())));
        }
        for (Future<?> future : sent) {
            future.get();
        }
    }

    /** Whether records follow the committed offsets. Comparing offsets would count transaction markers too. */
    boolean hasUnread(String group, Collection<String> topics) throws Exception {
        return !topics.isEmpty() && !read(topics, admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get()).isEmpty();
    }

    Map<String, Long> lastValues(String topic) throws Exception {
        Map<String, Long> values = new TreeMap<>();
        read(List.of(topic), Map.of()).forEach(record -> values.put(record.key(), record.value()));
        return values;
    }

    @Override
    public void close() {
        consumer.close();
        producer.close();
        admin.close();
    }

    /** Reads up to the high watermarks, and therefore waits for open transactions. */
    private List<ConsumerRecord<String, Long>> read(Collection<String> topics, Map<TopicPartition, OffsetAndMetadata> starts)
        throws Exception {
        Map<TopicPartition, OffsetSpec> partitions = new HashMap<>();
        for (String topic : topics) {
            for (int index = 0; index < PARTITION_COUNT; index++) {
                partitions.put(new TopicPartition(topic, index), OffsetSpec.latest());
            }
        }
        var ends = admin.listOffsets(partitions).all().get();
        consumer.assign(ends.keySet());
        for (TopicPartition partition : ends.keySet()) {
            OffsetAndMetadata start = starts.get(partition);
            consumer.seek(partition, start == null ? 0 : start.offset());
        }
        List<ConsumerRecord<String, Long>> records = new ArrayList<>();
        await(topics + " are read", () -> {
            consumer.poll(Duration.ofMillis(50)).forEach(records::add);
            return ends.entrySet().stream().allMatch(end -> consumer.position(end.getKey()) >= end.getValue().offset());
        });
        return records;
    }

    private static int crc32Partition(String key) {
        CRC32 checksum = new CRC32();
        checksum.update(key.getBytes(UTF_8));
        return (int) (checksum.getValue() % PARTITION_COUNT);
    }
}
