package streamkeeper;

import java.io.StringReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.stream.LongStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.PartitionInfo;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Produced;

/**
 * A word count application that uses the streams group protocol. Tests run it while they kill and restart the broker.
 *
 * <p>Prints {@code STARTED} once the application is running, {@code HALFWAY} once half of the lines are acknowledged, and
 * finally {@code COUNTS word=count …} as read from the output topic. Exits with 0 if every acknowledged word was counted at
 * least once and no count is missing. With {@code exactly_once_v2}, each word's counts must be exactly 1, 2, 3 … n.
 *
 * <p>If LINES is 0, it produces slowly until stdin is closed. The property {@code instances} sets the number of application
 * instances. An uncaught exception shuts down its instance, unless its message contains the value of the property
 * {@code replace.thread.after}, in which case only the thread is replaced.
 *
 * <p>If LINES is -1, it only runs the application until stdin is closed. The test creates the topics and checks the counts.
 */
public final class WordCount {
    private static final String[] WORDS = {"tea", "milk", "sugar", "lemon", "honey", "mint", "ice"};
    private static final int PARTITIONS = 4;
    private static final Duration TIMEOUT = Duration.ofSeconds(120);

    private final String bootstrap;
    private final String application;
    private final String guarantee;
    private final Path stateDir;
    private final String input;
    private final String output;

    private WordCount(String bootstrap, String application, String guarantee, Path stateDir) {
        this.bootstrap = bootstrap;
        this.application = application;
        this.guarantee = guarantee;
        this.stateDir = stateDir;
        this.input = "in-" + application;
        this.output = "out-" + application;
    }

    public static void main(String[] args) throws Exception {
        if (args.length != 4 && args.length != 5) {
            System.err.println("usage: WordCount BOOTSTRAP APPLICATION_ID at_least_once|exactly_once_v2 LINES [APPLICATION.properties]");
            System.exit(2);
        }
        Path stateDir = Files.createTempDirectory("word-count");
        boolean ok = false;
        try {
            Properties overrides = new Properties();
            overrides.load(new StringReader(args.length == 5 ? Files.readString(Path.of(args[4])) : ""));
            ok = new WordCount(args[0], args[1], args[2], stateDir).run(Integer.parseInt(args[3]), overrides);
        } catch (Exception error) {
            error.printStackTrace();
        }
        // Halt instead of returning, because the application would never exit if the broker does not respond.
        Runtime.getRuntime().halt(ok ? 0 : 1);
    }

    private boolean run(int lines, Properties overrides) throws Exception {
        if (lines >= 0) {
            createTopics();
        }
        Map<String, Long> expected = new TreeMap<>();
        List<KafkaStreams> instances = new ArrayList<>();
        while (instances.size() < Integer.parseInt(overrides.getProperty("instances", "1"))) {
            instances.add(new KafkaStreams(topology(), settings(instances.size(), overrides)));
        }
        String tolerated = overrides.getProperty("replace.thread.after");
        for (KafkaStreams streams : instances) {
            streams.setUncaughtExceptionHandler(error -> tolerated != null && messageContains(error, tolerated)
                ? StreamThreadExceptionResponse.REPLACE_THREAD
                : StreamThreadExceptionResponse.SHUTDOWN_CLIENT);
            streams.start();
        }
        for (KafkaStreams streams : instances) {
            awaitRunning(streams);
        }
        System.out.println("STARTED");
        if (lines < 0) {
            System.in.readAllBytes();
            return instances.stream().allMatch(streams -> streams.close(TIMEOUT));
        }
        produce(lines, expected);
        readCounts(expected);
        for (KafkaStreams streams : instances) {
            awaitRunning(streams);
        }
        instances.forEach(streams -> streams.close(TIMEOUT));
        // Read again after shutdown, to check that no wrong counts followed the correct ones.
        Map<String, List<Long>> counts = readCounts(expected);
        Map<String, Long> last = new TreeMap<>();
        counts.forEach((word, all) -> last.put(word, Collections.max(all)));
        System.out.println("COUNTS " + last);
        if (!last.equals(expected)) {
            System.out.println("EXPECTED " + expected);
        }
        return guarantee.equals("exactly_once_v2") ? areExact(counts, expected) : hasAll(counts, expected);
    }

    private static boolean messageContains(Throwable error, String text) {
        return error != null && (String.valueOf(error.getMessage()).contains(text) || messageContains(error.getCause(), text));
    }

    private void createTopics() throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            List<NewTopic> topics = List.of(new NewTopic(input, PARTITIONS, (short) -1), new NewTopic(output, PARTITIONS, (short) -1));
            admin.createTopics(topics).all().get(60, TimeUnit.SECONDS);
        }
    }

    private org.apache.kafka.streams.Topology topology() {
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream(input)
            .flatMapValues(line -> Arrays.asList(line.split(" ")))
            .groupBy((key, word) -> word, Grouped.with(Serdes.String(), Serdes.String()))
            .count()
            .toStream()
            .to(output, Produced.with(Serdes.String(), Serdes.Long()));
        return builder.build();
    }

    private Properties settings(int instance, Properties overrides) {
        Properties settings = new Properties();
        settings.put("application.id", application);
        settings.put("bootstrap.servers", bootstrap);
        settings.put("group.protocol", "streams");
        settings.put("processing.guarantee", guarantee);
        // Disable the cache, so that every input word produces one output count.
        settings.put("statestore.cache.max.bytes", "0");
        settings.put("state.dir", stateDir.resolve("instance-" + instance).toString());
        settings.put("num.stream.threads", "2");
        settings.put("commit.interval.ms", "100");
        settings.put("default.key.serde", Serdes.StringSerde.class.getName());
        settings.put("default.value.serde", Serdes.StringSerde.class.getName());
        settings.putAll(overrides);
        return settings;
    }

    private static void awaitRunning(KafkaStreams streams) throws InterruptedException {
        long deadline = System.nanoTime() + TIMEOUT.toNanos();
        while (streams.state() != KafkaStreams.State.RUNNING) {
            if (System.nanoTime() > deadline) {
                throw new IllegalStateException("not RUNNING after " + TIMEOUT + ", the state is " + streams.state());
            }
            Thread.sleep(50);
        }
    }

    private void produce(int lines, Map<String, Long> expected) throws Exception {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", bootstrap,
            "key.serializer", StringSerializer.class,
            "value.serializer", StringSerializer.class,
            "linger.ms", 5,
            "delivery.timeout.ms", 120_000);
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings)) {
            List<Future<RecordMetadata>> sent = new ArrayList<>();
            Future<Integer> end = lines > 0 ? null : Executors.newSingleThreadExecutor().submit(() -> System.in.read());
            for (int line = 0; end == null ? line < lines : !end.isDone(); line++) {
                String first = WORDS[line % WORDS.length];
                String second = WORDS[(line * 5 + 3) % WORDS.length];
                sent.add(producer.send(new ProducerRecord<>(input, Integer.toString(line), first + " " + second)));
                expected.merge(first, 1L, Long::sum);
                expected.merge(second, 1L, Long::sum);
                if (line == lines / 2) {
                    producer.flush();
                    System.out.println("HALFWAY");
                }
                Thread.sleep(end == null ? 2 : 100);
            }
            for (Future<RecordMetadata> future : sent) {
                future.get(120, TimeUnit.SECONDS);
            }
        }
    }

    /** Returns each word's counts from the output topic, consuming until they reach the expected totals and the topic's end. */
    private Map<String, List<Long>> readCounts(Map<String, Long> expected) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", bootstrap,
            "isolation.level", "read_committed",
            "key.deserializer", StringDeserializer.class,
            "value.deserializer", LongDeserializer.class,
            "auto.offset.reset", "earliest");
        Map<String, List<Long>> counts = new TreeMap<>();
        try (KafkaConsumer<String, Long> consumer = new KafkaConsumer<>(settings)) {
            List<TopicPartition> partitions = new ArrayList<>();
            for (PartitionInfo partition : consumer.partitionsFor(output)) {
                partitions.add(new TopicPartition(output, partition.partition()));
            }
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            long deadline = System.nanoTime() + TIMEOUT.toNanos();
            while (!(hasAll(counts, expected) && isAtEnd(consumer)) && System.nanoTime() < deadline) {
                ConsumerRecords<String, Long> records = consumer.poll(Duration.ofMillis(200));
                records.forEach(record -> counts.computeIfAbsent(record.key(), word -> new ArrayList<>()).add(record.value()));
            }
        }
        return counts;
    }

    private static boolean isAtEnd(KafkaConsumer<String, Long> consumer) {
        Map<TopicPartition, Long> ends = consumer.endOffsets(consumer.assignment());
        return ends.entrySet().stream().allMatch(end -> consumer.position(end.getKey()) >= end.getValue());
    }

    private static boolean hasAll(Map<String, List<Long>> counts, Map<String, Long> expected) {
        return expected.entrySet().stream()
            .allMatch(word -> counts.containsKey(word.getKey()) && Collections.max(counts.get(word.getKey())) >= word.getValue());
    }

    private static boolean areExact(Map<String, List<Long>> counts, Map<String, Long> expected) {
        boolean areExact = counts.keySet().equals(expected.keySet());
        for (Map.Entry<String, List<Long>> word : counts.entrySet()) {
            List<Long> exact = LongStream.rangeClosed(1, expected.getOrDefault(word.getKey(), 0L)).boxed().toList();
            if (!word.getValue().equals(exact)) {
                System.out.println("NOT EXACT " + word);
                areExact = false;
            }
        }
        return areExact;
    }
}
