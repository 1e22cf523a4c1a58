package streamkeeper;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.processor.StateRestoreListener;

/**
 * One process of a Streams application that counts the records of the topic {@code orders}. It runs until its stdin is closed.
 *
 * <p>{@code run} is an instance with two threads. For each active task that it restores from the start of a changelog that has
 * records, it creates the file {@code from-start-NAME-PARTITION} in DIRECTORY.
 *
 * <p>{@code feed} builds up the state, prints {@code FED} when it has been counted, and then keeps sending a few records.
 */
public final class CountingInstance {
    private static final String APPLICATION = "counter";
    private static final int PARTITIONS = 12;
    private static final int KEYS = 120_000;
    private static final int TRICKLE_KEYS = 48;

    private CountingInstance() {}

    public static void main(String[] args) throws Exception {
        if (args.length == 2 && args[0].equals("feed")) {
            feed(args[1]);
        } else if (args.length == 4 && args[0].equals("run")) {
            run(args[1], args[2], Path.of(args[3]));
        } else {
            System.err.println("usage: CountingInstance feed BOOTSTRAP | run BOOTSTRAP NAME DIRECTORY");
            System.exit(2);
        }
        Runtime.getRuntime().halt(0);
    }

    private static void feed(String bootstrap) throws Exception {
        CountingApplication application = new CountingApplication(bootstrap, APPLICATION, PARTITIONS, KEYS);
        application.produce("orders", 1);
        application.awaitCounts("counts", 1);
        System.out.println("FED");
        Thread trickle = new Thread(() -> trickle(new CountingApplication(bootstrap, APPLICATION, PARTITIONS, TRICKLE_KEYS)));
        trickle.start();
        System.in.readAllBytes();
    }

    private static void trickle(CountingApplication application) {
        try {
            while (true) {
                application.produce("orders", 1);
                TimeUnit.MILLISECONDS.sleep(500);
            }
        } catch (Exception error) {
            throw new IllegalStateException("cannot send records", error);
        }
    }

    private static void run(String bootstrap, String name, Path directory) throws Exception {
        StreamsBuilder builder = new StreamsBuilder();
        CountingApplication.count(builder.stream("orders"), "counts");
        Map<String, String> settings =
            Map.of("client.id", name, "num.stream.threads", "2", "state.dir", directory.resolve(name).toString());
        KafkaStreams streams = new CountingApplication(bootstrap, APPLICATION, PARTITIONS, KEYS).instance(builder.build(), settings);
        streams.setGlobalStateRestoreListener(new FullRestoreRecorder(name, directory));
        streams.start();
        System.in.readAllBytes();
        streams.close();
    }

    /** Kafka Streams calls this listener only for active tasks. */
    private record FullRestoreRecorder(String name, Path directory) implements StateRestoreListener {
        @Override
        public void onRestoreStart(TopicPartition partition, String store, long start, long end) {
            if (start > 0 || end == 0) {
                return;
            }
            try {
                Files.writeString(directory.resolve("from-start-" + name + "-" + partition.partition()), "");
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
        }

        @Override
        public void onBatchRestored(TopicPartition partition, String store, long end, long count) {}

        @Override
        public void onRestoreEnd(TopicPartition partition, String store, long total) {}
    }
}
