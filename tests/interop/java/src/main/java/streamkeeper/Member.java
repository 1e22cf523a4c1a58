package streamkeeper;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.CooperativeStickyAssignor;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** A consumer group member. See {@code tests/interop/members.rs} for its arguments and output. */
public final class Member {
    static final boolean AUTO_COMMIT = System.getenv().containsKey("AUTO_COMMIT");

    private static volatile boolean shouldLeave;

    private final String name;
    private final KafkaConsumer<byte[], byte[]> consumer;

    private Member(String name, KafkaConsumer<byte[], byte[]> consumer) {
        this.name = name;
        this.consumer = consumer;
    }

    public static void main(String[] args) throws IOException {
        String protocol = args[1];
        Map<String, Object> settings = new HashMap<>(Map.of(
            "bootstrap.servers", args[0],
            "group.protocol", protocol,
            "group.id", args[2],
            "auto.offset.reset", "earliest",
            "enable.auto.commit", AUTO_COMMIT,
            "key.deserializer", ByteArrayDeserializer.class,
            "value.deserializer", ByteArrayDeserializer.class));
        if (!System.getenv().containsKey("DEFAULT_TIMEOUTS")) {
            settings.put("metadata.max.age.ms", 1000);
            if (protocol.equals("classic")) {
                settings.putAll(Map.of("session.timeout.ms", 15000, "heartbeat.interval.ms", 500));
            }
        }
        if (System.getenv().containsKey("COOPERATIVE") && protocol.equals("classic")) {
            settings.put("partition.assignment.strategy", CooperativeStickyAssignor.class.getName());
        }
        if (args.length > 5) {
            settings.put("group.instance.id", args[5]);
        }
        System.in.read();
        Thread watch = new Thread(Member::awaitEndOfInput);
        watch.setDaemon(true);
        watch.start();
        try (KafkaConsumer<byte[], byte[]> consumer = new KafkaConsumer<>(settings)) {
            subscribe(consumer, args[4], protocol);
            new Member(args[3], consumer).read();
        }
    }

    static void awaitEndOfInput() {
        try {
            System.in.transferTo(java.io.OutputStream.nullOutputStream());
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
        shouldLeave = true;
    }

    private static void subscribe(KafkaConsumer<byte[], byte[]> consumer, String topics, String protocol) {
        if (!topics.startsWith("^")) {
            consumer.subscribe(List.of(topics));
        } else if (protocol.equals("consumer")) {
            consumer.subscribe(new SubscriptionPattern(topics));
        } else {
            consumer.subscribe(Pattern.compile(topics));
        }
    }

    private void read() {
        Set<TopicPartition> assigned = Set.of();
        while (!shouldLeave) {
            ConsumerRecords<byte[], byte[]> records = consumer.poll(Duration.ofMillis(100));
            if (!consumer.assignment().equals(assigned)) {
                assigned = Set.copyOf(consumer.assignment());
                report("has", assigned.stream().map(Member::text).collect(Collectors.joining(" ")));
            }
            for (TopicPartition partition : records.partitions()) {
                List<ConsumerRecord<byte[], byte[]>> fetched = records.records(partition);
                report("read", text(partition) + " " + fetched.get(0).offset() + " " + fetched.size());
            }
            if (!records.isEmpty() && !AUTO_COMMIT) {
                commit();
            }
        }
    }

    private void commit() {
        try {
            consumer.commitSync();
            report("committed", "");
        } catch (RebalanceInProgressException | CommitFailedException rejected) {
            // The partitions are being reassigned. Their next owner resumes from the last commit.
        }
    }

    private void report(String event, String details) {
        System.out.println((name + " " + event + " " + details).strip());
    }

    private static String text(TopicPartition partition) {
        return partition.topic() + "/" + partition.partition();
    }
}
