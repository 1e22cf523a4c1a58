import java.nio.file.Files;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/**
 * Writes the running total of {@code input} to {@code output} exactly once, with Kafka Streams.
 *
 * <p>The bug keeps the default guarantee, {@code at_least_once}. A task that is lost then adds records twice.
 *
 * <p>Usage: {@code RunningTotal [--bug] [--group-protocol classic|streams] HOST:PORT ...}. Each address starts a
 * separate application with the options before it, so that one JVM can run against many brokers.
 */
public final class RunningTotal {
    private RunningTotal() {}

    public static void main(String[] arguments) throws Exception {
        var settings = new Properties();
        settings.put("application.id", "example");
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        // Spread the few records of a test over many commits.
        settings.put("commit.interval.ms", 0);
        settings.put("max.poll.records", 4);
        for (int i = 0; i < arguments.length; i++) {
            switch (arguments[i]) {
                case "--bug" -> settings.remove("processing.guarantee");
                case "--group-protocol" -> settings.put("group.protocol", arguments[++i]);
                default -> {
                    settings.put("bootstrap.servers", arguments[i]);
                    settings.put("state.dir", Files.createTempDirectory("running-total").toString());
                    var streams = new KafkaStreams(topology(), (Properties) settings.clone());
                    // With group.protocol=streams, a thread can die if its member is fenced. See docs/faults.md.
                    streams.setUncaughtExceptionHandler(error -> StreamThreadExceptionResponse.REPLACE_THREAD);
                    streams.start();
                }
            }
        }
    }

    private static Topology topology() {
        var builder = new StreamsBuilder();
        builder.<String, String>stream("input")
                .groupBy((key, value) -> "total")
                .reduce(
                        (total, value) -> String.valueOf(Long.parseLong(total) + Long.parseLong(value)),
                        Materialized.<String, String>as(Stores.inMemoryKeyValueStore("totals")).withCachingDisabled())
                .toStream()
                .to("output");
        return builder.build();
    }
}
