package streamkeeper.topology;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.consumer.ConsumerInterceptor;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;

/** Hides fetched records from an instance, so that it stops with unread records regardless of timing. */
public final class Backlog implements ConsumerInterceptor<byte[], byte[]> {
    static final Set<String> HIDDEN_TOPICS = ConcurrentHashMap.newKeySet();

    @Override
    public ConsumerRecords<byte[], byte[]> onConsume(ConsumerRecords<byte[], byte[]> fetched) {
        Map<TopicPartition, List<ConsumerRecord<byte[], byte[]>>> records = new HashMap<>();
        fetched.partitions().forEach(partition -> records.put(partition, fetched.records(partition)));
        Map<TopicPartition, OffsetAndMetadata> nextOffsets = new HashMap<>(fetched.nextOffsets());
        records.keySet().removeIf(partition -> HIDDEN_TOPICS.contains(partition.topic()));
        nextOffsets.keySet().removeIf(partition -> HIDDEN_TOPICS.contains(partition.topic()));
        return new ConsumerRecords<>(records, nextOffsets);
    }

    @Override
    public void onCommit(Map<TopicPartition, OffsetAndMetadata> offsets) {}

    @Override
    public void configure(Map<String, ?> settings) {}

    @Override
    public void close() {}
}
