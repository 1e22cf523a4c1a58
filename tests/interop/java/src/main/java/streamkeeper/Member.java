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
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** A member of a consumer group; {@code tests/interop/members.rs} says what it is given and what it prints. */
public final class Member {
    private static volatile boolean isAskedToLeave;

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
            "enable.auto.commit", false,
            "metadata.max.age.ms", 1000,
            "key.deserializer", ByteArrayDeserializer.class,
            "value.deserializer", ByteArrayDeserializer.class));
        if (protocol.equals("classic")) {
            settings.putAll(Map.of("session.timeout.ms", 15000, "heartbeat.interval.ms", 500));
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

    private static void awaitEndOfInput() {
        try {
            System.in.transferTo(java.io.OutputStream.nullOutputStream());
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
        isAskedToLeave = true;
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
        while (!isAskedToLeave) {
            ConsumerRecords<byte[], byte[]> records = consumer.poll(Duration.ofMillis(100));
            if (!consumer.assignment().equals(assigned)) {
                assigned = Set.copyOf(consumer.assignment());
                tell("has", assigned.stream().map(Member::text).collect(Collectors.joining(" ")));
            }
            for (TopicPartition partition : records.partitions()) {
                List<ConsumerRecord<byte[], byte[]>> some = records.records(partition);
                tell("read", text(partition) + " " + some.get(0).offset() + " " + some.size());
            }
            if (!records.isEmpty()) {
                commit();
            }
        }
    }

    private void commit() {
        try {
            consumer.commitSync();
            tell("committed", "");
        } catch (RebalanceInProgressException | CommitFailedException refused) {
            // The partitions go to somebody else, who reads on where the last commit was.
        }
    }

    private void tell(String what, String details) {
        System.out.println((name + " " + what + " " + details).strip());
    }

    private static String text(TopicPartition partition) {
        return partition.topic() + "/" + partition.partition();
    }
}
