package streamkeeper;

import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * An at-least-once application for the chaos tests: {@code Processor BOOTSTRAP}.
 *
 * <p>It writes the records of "input" to "output" in upper case, and exits on any error that is not expected.
 */
public final class Processor {
    private Processor() {}

    public static void main(String[] args) throws Exception {
        Map<String, Object> producerSettings = Map.of("bootstrap.servers", args[0]);
        Map<String, Object> consumerSettings = Map.of(
                "bootstrap.servers", args[0],
                "group.id", "processor",
                "auto.offset.reset", "earliest",
                "enable.auto.commit", false);
        var deserializer = new StringDeserializer();
        try (var producer = new KafkaProducer<>(producerSettings, new StringSerializer(), new StringSerializer());
                var consumer = new KafkaConsumer<>(consumerSettings, deserializer, deserializer)) {
            consumer.subscribe(List.of("input"));
            while (true) {
                var records = consumer.poll(Duration.ofSeconds(1));
                for (var record : records) {
                    producer.send(new ProducerRecord<>("output", record.value().toUpperCase(Locale.ROOT))).get();
                }
                if (!records.isEmpty()) {
                    commit(consumer);
                }
            }
        }
    }

    private static void commit(KafkaConsumer<String, String> consumer) {
        try {
            consumer.commitSync();
        } catch (CommitFailedException | RebalanceInProgressException error) {
            System.err.println("the group has rebalanced, so the records are delivered again: " + error);
        }
    }
}
