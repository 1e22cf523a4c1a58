package wordcount;

import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.List;
import java.util.Locale;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KafkaStreams.State;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.TaskMetadata;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.processor.TaskId;
import org.apache.kafka.streams.state.Stores;

/** Reads text from the topic {@code lines}, and writes each word's running total to the topic {@code counts}. */
public final class WordCount {
    private static final Pattern WORD = Pattern.compile("[\\p{L}\\p{M}\\p{N}]+");

    private WordCount() {}

    public static void main(String[] args) throws IOException, InterruptedException {
        // A new directory lets several instances share a machine, and never holds the state of another broker.
        // Each instance restores its counts from the changelog topic.
        Path stateDir = Files.createTempDirectory("word-count-");
        String bootstrap = System.getProperty("bootstrap.servers", "127.0.0.1:9092");
        var streams = new KafkaStreams(topology(), settings(bootstrap, stateDir));

        // On Ctrl-C, Maven dismantles System.out while the application closes. Printing to it can then abort close().
        var out = new PrintStream(new FileOutputStream(FileDescriptor.out), true);
        var failed = new CountDownLatch(1);
        streams.setStateListener((state, previous) -> {
            out.println(state == State.RUNNING ? "RUNNING with tasks " + activeTasks(streams) : state);
            if (state == State.ERROR) {
                failed.countDown();
            }
        });
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            streams.close();
            deleteRecursively(stateDir);
        }));

        out.println("Connecting to " + bootstrap);
        streams.start();
        failed.await();
        System.exit(1);
    }

    static Topology topology() {
        var builder = new StreamsBuilder();
        // The internal topics take their names from "words" and "totals". Generated names change with the topology.
        builder.stream("lines", Consumed.with(Serdes.ByteArray(), Serdes.String()))
                .flatMapValues(WordCount::words)
                .groupBy((key, word) -> word, Grouped.with("words", Serdes.String(), Serdes.String()))
                .count(Materialized.as(Stores.inMemoryKeyValueStore("totals")))
                .toStream()
                .mapValues(total -> Long.toString(total))
                .to("counts", Produced.with(Serdes.String(), Serdes.String()));
        return builder.build();
    }

    static Properties settings(String bootstrap, Path stateDir) {
        var settings = new Properties();
        settings.put(StreamsConfig.APPLICATION_ID_CONFIG, "word-count");
        settings.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, bootstrap);
        settings.put(StreamsConfig.STATE_DIR_CONFIG, stateDir.toString());
        // The broker's group coordinator assigns the tasks (KIP-1071).
        settings.put(StreamsConfig.GROUP_PROTOCOL_CONFIG, "streams");
        // Counts and offsets are committed in one transaction, every 100 ms, so a crash counts no word twice.
        settings.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        // The cache would merge consecutive updates of a word.
        settings.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0);
        return settings;
    }

    private static List<String> words(String line) {
        if (line == null) {
            return List.of();
        }
        return WORD.matcher(line.toLowerCase(Locale.ROOT)).results().map(MatchResult::group).toList();
    }

    private static List<TaskId> activeTasks(KafkaStreams streams) {
        return streams.metadataForLocalThreads().stream()
                .flatMap(thread -> thread.activeTasks().stream())
                .map(TaskMetadata::taskId)
                .sorted()
                .toList();
    }

    private static void deleteRecursively(Path directory) {
        try (var paths = Files.walk(directory)) {
            for (Path path : paths.sorted(Comparator.reverseOrder()).toList()) {
                Files.delete(path);
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
