import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Measures Kafka's Java clients with default settings. It has the modes `consume` and `latency` of
 * librdkafka_client.c, which describes them.
 */
public final class JavaClient {
    private static final int LATENCY_RECORD_BYTES = 100;
    private static final int WARM_UP_RECORDS = 1_000;
    private static final long RECORD_INTERVAL_NANOS = 1_000_000;
    private static final Duration TIMEOUT = Duration.ofMinutes(2);

    private JavaClient() {}

    public static void main(String[] args) {
        if (args.length != 4 || !List.of("consume", "latency").contains(args[0])) {
            System.err.println("usage: JavaClient consume|latency BROKER TOPIC RECORDS");
            System.exit(2);
        }
        Map<String, Object> settings = Map.of("bootstrap.servers", args[1]);
        String topic = args[2];
        int records = Integer.parseInt(args[3]);
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            List<TopicPartition> partitions =
                consumer.partitionsFor(topic).stream().map(info -> new TopicPartition(topic, info.partition())).toList();
            consumer.assign(partitions);
            partitions.forEach(partition -> consumer.seek(partition, 1));
            boolean isConsume = args[0].equals("consume");
            System.out.println(isConsume ? consume(consumer, records) : latency(consumer, settings, topic, records));
        }
    }

    private static double consume(KafkaConsumer<byte[], byte[]> consumer, int records) {
        int first = poll(consumer).count();
        long started = System.nanoTime();
        int received = first;
        while (received < records) {
            received += poll(consumer).count();
        }
        return (received - first) * 1e9 / (System.nanoTime() - started);
    }

    private static double latency(
            KafkaConsumer<byte[], byte[]> consumer, Map<String, Object> settings, String topic, int records) {
        int total = WARM_UP_RECORDS + records;
        Thread sender = new Thread(() -> sendOnSchedule(settings, topic, total));
        sender.setDaemon(true);
        sender.start();
        long[] latencies = new long[total];
        int received = 0;
        while (received < total) {
            for (ConsumerRecord<byte[], byte[]> record : poll(consumer)) {
                latencies[received++] = System.nanoTime() - ByteBuffer.wrap(record.value()).getLong();
            }
        }
        Arrays.sort(latencies, WARM_UP_RECORDS, total);
        return latencies[WARM_UP_RECORDS + records * 99 / 100] / 1e6;
    }

    /** Sends one record per millisecond. Each value starts with the time at which the record was due. */
    private static void sendOnSchedule(Map<String, Object> settings, String topic, int records) {
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.partitionsFor(topic);
            long due = System.nanoTime();
            for (int sent = 0; sent < records; sent++, due += RECORD_INTERVAL_NANOS) {
                while (System.nanoTime() < due) {
                    LockSupport.parkNanos(due - System.nanoTime());
                }
                byte[] value = ByteBuffer.allocate(LATENCY_RECORD_BYTES).putLong(due).array();
                producer.send(new ProducerRecord<>(topic, value));
            }
        }
    }

    private static ConsumerRecords<byte[], byte[]> poll(KafkaConsumer<byte[], byte[]> consumer) {
        ConsumerRecords<byte[], byte[]> records = consumer.poll(TIMEOUT);
        if (records.isEmpty()) {
            throw new IllegalStateException("no record arrived within " + TIMEOUT);
        }
        return records;
    }
}
