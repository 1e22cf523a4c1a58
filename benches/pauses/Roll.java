import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.processor.StandbyUpdateListener;
import org.apache.kafka.streams.processor.StateRestoreListener;
import org.apache.kafka.streams.processor.TaskId;

/**
 * Replaces the three instances of a Kafka Streams application one by one, as Kubernetes does, and prints one line of
 * figures. Arguments: KIND BOOTSTRAP DIRECTORY, and BINARY HTTP to follow docs/kubernetes.md.
 */
public final class Roll {
    private static final int TASKS = 9;
    private static final int STATE_RECORDS = 40_000;
    /** An instance restores a task in two seconds, however fast the host is. */
    private static final long RESTORE_NANOS_PER_RECORD = 50_000;
    private static final long POD_START_MS = 3_000;
    private static final long PAUSE_MS_MIN = 500;
    private static final long QUIET_MS = 15_000;

    private final String kind;
    private final String bootstrap;
    private final String directory;
    private final List<String> recipe;
    private final String group;
    private final Map<String, KafkaStreams> instances = new HashMap<>();

    private final long[] lastProcessed = new long[TASKS];
    private final String[] owners = new String[TASKS];
    private final List<long[]> pauses = new ArrayList<>();
    private long moves;
    private long restored;
    private long lastChange;

    private Roll(String[] arguments) {
        kind = arguments[0];
        bootstrap = arguments[1];
        directory = arguments[2];
        recipe = Arrays.asList(arguments).subList(3, arguments.length);
        group = kind + (recipe.isEmpty() ? "" : "-recipe");
    }

    public static void main(String[] arguments) throws Exception {
        new Roll(arguments).run();
        Runtime.getRuntime().halt(0);
    }

    private void run() throws Exception {
        prepare();
        List<String> names = List.of("a", "b", "c");
        for (String name : names) {
            launch(name, name);
        }
        for (String name : names) {
            await(() -> instances.get(name).state() == KafkaStreams.State.RUNNING);
        }
        var producer = producer();
        Executors.newSingleThreadScheduledExecutor().scheduleAtFixedRate(() -> {
            for (int partition = 0; partition < TASKS; partition++) {
                producer.send(new ProducerRecord<>(group + "-in", partition, Integer.toString(partition), "v"));
            }
        }, 0, 50, TimeUnit.MILLISECONDS);
        awaitQuiet();
        synchronized (this) {
            pauses.clear();
            moves = 0;
            restored = 0;
        }

        var stops = Executors.newCachedThreadPool();
        List<Future<?>> stopping = new ArrayList<>();
        for (String name : names) {
            if (kind.equals("new-first")) {
                start(name + "2", name + "2");
                // Kubernetes starts the next pod while this one terminates.
                stopping.add(stops.submit(() -> stop(name)));
            } else {
                stop(name);
                start(name, kind.equals("disk") ? name : name + "2");
            }
        }
        for (Future<?> stop : stopping) {
            stop.get();
        }
        awaitQuiet();
        report();
    }

    private void prepare() throws Exception {
        String changelog = group + "-state-changelog";
        try (var admin = Admin.create(Map.of("bootstrap.servers", bootstrap)); var producer = producer()) {
            var state = new NewTopic(changelog, TASKS, (short) 1).configs(Map.of("cleanup.policy", "compact"));
            admin.createTopics(List.of(new NewTopic(group + "-in", TASKS, (short) 1), state)).all().get();
            var changes = Map.of("streams.num.standby.replicas", "1", "streams.acceptable.recovery.lag", "2000")
                .entrySet().stream()
                .map(it -> new AlterConfigOp(new ConfigEntry(it.getKey(), it.getValue()), AlterConfigOp.OpType.SET));
            var resource = new ConfigResource(ConfigResource.Type.GROUP, group);
            admin.incrementalAlterConfigs(Map.of(resource, changes.toList())).all().get();
            for (int index = 0; index < TASKS * STATE_RECORDS; index++) {
                producer.send(new ProducerRecord<>(changelog, index % TASKS, "key-" + index, "v"));
            }
        }
    }

    private KafkaProducer<String, String> producer() {
        return new KafkaProducer<>(Map.of("bootstrap.servers", bootstrap), new StringSerializer(), new StringSerializer());
    }

    private void launch(String name, String disk) {
        var builder = new StreamsBuilder();
        builder.stream(group + "-in", Consumed.with(Serdes.String(), Serdes.String()))
            .peek((key, value) -> onProcessed(Integer.parseInt(key), name))
            .toTable(Materialized.as("state"));
        var properties = new Properties();
        properties.putAll(Map.of("application.id", group, "bootstrap.servers", bootstrap, "group.protocol", "streams",
            "client.id", name, "state.dir", directory + "/" + group + "-" + disk,
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class));
        var streams = new KafkaStreams(builder.build(), properties);
        var throttle = new Throttle();
        streams.setGlobalStateRestoreListener(throttle);
        streams.setStandbyUpdateListener(throttle);
        streams.start();
        instances.put(name, streams);
    }

    private void start(String name, String disk) throws Exception {
        Thread.sleep(POD_START_MS);
        if (recipe.isEmpty()) {
            launch(name, disk);
            await(() -> instances.get(name).state() == KafkaStreams.State.RUNNING);
            return;
        }
        command("undrain", name);
        launch(name, disk);
        var probe = HttpRequest.newBuilder(URI.create("http://" + recipe.get(1) + "/groups/" + group + "/ready?instance=" + name));
        var client = HttpClient.newHttpClient();
        await(() -> client.send(probe.build(), HttpResponse.BodyHandlers.discarding()).statusCode() == 200);
    }

    private Void stop(String name) throws Exception {
        if (!recipe.isEmpty() && command("drain", name, "--for", "10m") != 0) {
            throw new IllegalStateException("the drain of " + name + " has failed");
        }
        instances.get(name).close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
        return null;
    }

    private int command(String verb, String... words) throws IOException, InterruptedException {
        List<String> line = new ArrayList<>(List.of(recipe.get(0), "groups", verb, "-b", bootstrap, group));
        line.addAll(List.of(words));
        return new ProcessBuilder(line).redirectError(ProcessBuilder.Redirect.INHERIT).start().waitFor();
    }

    private static void await(Callable<Boolean> condition) throws Exception {
        long deadline = System.currentTimeMillis() + TimeUnit.MINUTES.toMillis(2);
        while (!condition.call()) {
            if (System.currentTimeMillis() > deadline) {
                System.err.println("timed out");
                Runtime.getRuntime().halt(1);
            }
            Thread.sleep(200);
        }
    }

    private void awaitQuiet() throws Exception {
        await(() -> {
            synchronized (this) {
                long now = System.currentTimeMillis();
                return now - lastChange > QUIET_MS && Arrays.stream(lastProcessed).allMatch(at -> now - at < PAUSE_MS_MIN);
            }
        });
    }

    private synchronized void onProcessed(int task, String instance) {
        long now = System.currentTimeMillis();
        if (now - lastProcessed[task] > PAUSE_MS_MIN) {
            pauses.add(new long[] {lastProcessed[task], now});
            System.err.printf("%d task %d resumes on %s after %d ms%n", now, task, instance, now - lastProcessed[task]);
        }
        lastProcessed[task] = now;
        if (!instance.equals(owners[task])) {
            owners[task] = instance;
            moves++;
            lastChange = now;
        }
    }

    private void onRestored(long count) {
        synchronized (this) {
            restored += count;
            // A standby that only follows its task gets a few records at a time.
            lastChange = count > 200 ? System.currentTimeMillis() : lastChange;
        }
        LockSupport.parkNanos(count * RESTORE_NANOS_PER_RECORD);
    }

    private synchronized void report() {
        double total = pauses.stream().mapToLong(pause -> pause[1] - pause[0]).sum() / 1000.0;
        double longest = pauses.stream().mapToLong(pause -> pause[1] - pause[0]).max().orElse(0) / 1000.0;
        System.out.printf("%-17s %6.1f task-seconds without progress, longest pause %4.1f s, %2d moves, %4.1f tasks restored%n",
            group, total, longest, moves, (double) restored / STATE_RECORDS);
    }

    private final class Throttle implements StateRestoreListener, StandbyUpdateListener {
        @Override
        public void onBatchRestored(TopicPartition partition, String store, long offset, long count) {
            onRestored(count);
        }

        @Override
        public void onBatchLoaded(TopicPartition partition, String store, TaskId task, long offset, long count, long end) {
            onRestored(count);
        }

        @Override
        public void onRestoreStart(TopicPartition partition, String store, long start, long end) { }

        @Override
        public void onRestoreEnd(TopicPartition partition, String store, long count) { }

        @Override
        public void onUpdateStart(TopicPartition partition, String store, long start) { }

        @Override
        public void onUpdateSuspended(TopicPartition partition, String store, long offset, long end, SuspendReason reason) { }
    }
}
