package streamkeeper.spring;

import java.time.Duration;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.InterruptException;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import streamkeeper.Streamkeeper;

/**
 * Spring's {@code EmbeddedKafkaBroker}, backed by Streamkeeper. {@link EmbeddedKafka} creates one. A test that creates
 * an {@code EmbeddedKafkaKraftBroker} itself, for example as a bean, can create this class instead.
 */
public final class StreamkeeperKafkaBroker implements EmbeddedKafkaBroker {
    static final String BOOT_PROPERTY = "spring.kafka.bootstrap-servers";

    private static final Duration ASSIGNMENT_TIMEOUT = Duration.ofSeconds(60);
    private static final Duration POLL_TIMEOUT = Duration.ofMillis(20);
    private static final Set<Integer> TAKEN_PORTS = ConcurrentHashMap.newKeySet();

    private final int count;
    private final int partitions;
    private final Set<String> topics = ConcurrentHashMap.newKeySet();
    private final BrokerSettings settings = new BrokerSettings();
    private String addressProperty = BOOT_PROPERTY;
    private int adminTimeoutSeconds = DEFAULT_ADMIN_TIMEOUT;
    private volatile Streamkeeper fixture;

    /**
     * Configures a broker. {@link #afterPropertiesSet} starts it, and {@link #destroy} stops it.
     *
     * @param count see {@link EmbeddedKafka#count}
     * @param partitions the number of partitions of each topic
     * @param topics the topics to create at startup
     */
    public StreamkeeperKafkaBroker(int count, int partitions, String... topics) {
        this.count = positive("count", count);
        this.partitions = positive("partitions", partitions);
        this.topics.addAll(List.of(topics));
    }

    /**
     * Returns the fixture, which can wait for groups, read records and inject faults.
     *
     * @return the running broker's fixture
     */
    public Streamkeeper fixture() {
        Streamkeeper running = fixture;
        if (running == null) {
            throw new IllegalStateException("the broker is not running; afterPropertiesSet() starts it");
        }
        return running;
    }

    @Override
    public StreamkeeperKafkaBroker kafkaPorts(int... ports) {
        checkIsStopped("kafkaPorts");
        if (ports.length != 1 && ports.length != count) {
            throw new IllegalArgumentException("ports has " + ports.length + " entries, but count is " + count);
        }
        settings.port(ports[0]);
        return this;
    }

    @Override
    public StreamkeeperKafkaBroker brokerProperties(Map<String, String> properties) {
        checkIsStopped("brokerProperties");
        properties.forEach(settings::put);
        return this;
    }

    /**
     * Sets one broker setting.
     *
     * @param name the setting's name
     * @param value the setting's value
     * @return this broker
     */
    public StreamkeeperKafkaBroker brokerProperty(String name, Object value) {
        return brokerProperties(Map.of(name, String.valueOf(value)));
    }

    @Override
    public StreamkeeperKafkaBroker brokerListProperty(String name) {
        checkIsStopped("brokerListProperty");
        addressProperty = name;
        return this;
    }

    @Override
    public StreamkeeperKafkaBroker adminTimeout(int seconds) {
        adminTimeoutSeconds = positive("adminTimeout", seconds);
        return this;
    }

    @Override
    public synchronized void afterPropertiesSet() {
        if (isRunning()) {
            return;
        }
        if (count > 1) {
            BrokerSettings.warn("count is " + count + ", but one broker runs; it accepts any replication factor");
        }
        String[] initialTopics = topics.stream().map(topic -> topic + ":" + partitions).toArray(String[]::new);
        // An embedded broker has its own settings, so STREAMKEEPER_URL does not apply.
        Streamkeeper configured = new Streamkeeper(initialTopics).url("");
        synchronized (TAKEN_PORTS) {
            settings.applyTo(configured, partitions, TAKEN_PORTS);
            fixture = start(configured);
            TAKEN_PORTS.add(port());
        }
        setSystemProperties();
    }

    @Override
    public synchronized void destroy() {
        if (!isRunning()) {
            return;
        }
        addressProperties().forEach(System.getProperties()::remove);
        fixture.close();
        TAKEN_PORTS.remove(port());
        fixture = null;
    }

    @Override
    public String getBrokersAsString() {
        return fixture().bootstrap();
    }

    @Override
    public Set<String> getTopics() {
        return new HashSet<>(topics);
    }

    @Override
    public int getPartitionsPerTopic() {
        return partitions;
    }

    @Override
    public void addTopics(String... names) {
        addTopics(newTopics(names));
    }

    @Override
    public void addTopics(NewTopic... newTopics) {
        for (NewTopic topic : newTopics) {
            if (topics.contains(topic.name())) {
                throw new IllegalArgumentException("topic already exists: " + topic.name());
            }
        }
        addTopicsWithResults(newTopics).forEach((name, error) -> {
            if (error != null) {
                throw new KafkaException("cannot create topic " + name + ": " + error.getMessage(), error);
            }
        });
    }

    @Override
    public Map<String, Exception> addTopicsWithResults(String... names) {
        return addTopicsWithResults(newTopics(names));
    }

    @Override
    public Map<String, Exception> addTopicsWithResults(NewTopic... newTopics) {
        int timeoutMs = (int) Math.min(TimeUnit.SECONDS.toMillis(adminTimeoutSeconds), Integer.MAX_VALUE);
        Map<String, Object> config = Map.of(
                "bootstrap.servers", getBrokersAsString(),
                "default.api.timeout.ms", timeoutMs,
                "request.timeout.ms", timeoutMs);
        Map<String, Exception> errors = new HashMap<>();
        try (Admin admin = Admin.create(config)) {
            admin.createTopics(List.of(newTopics)).values().forEach((name, done) -> errors.put(name, errorOf(done)));
        }
        topics.addAll(errors.keySet());
        return errors;
    }

    @Override
    public void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer) {
        consumeFromAllEmbeddedTopics(consumer, false);
    }

    @Override
    public void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer, boolean seekToEnd) {
        consumeFromEmbeddedTopics(consumer, seekToEnd, topics.toArray(String[]::new));
    }

    @Override
    public void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, String topic) {
        consumeFromEmbeddedTopics(consumer, false, topic);
    }

    @Override
    public void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, boolean seekToEnd, String topic) {
        consumeFromEmbeddedTopics(consumer, seekToEnd, topic);
    }

    @Override
    public void consumeFromEmbeddedTopics(Consumer<?, ?> consumer, String... names) {
        consumeFromEmbeddedTopics(consumer, false, names);
    }

    @Override
    public void consumeFromEmbeddedTopics(Consumer<?, ?> consumer, boolean seekToEnd, String... names) {
        for (String name : names) {
            if (!topics.contains(name)) {
                throw new IllegalStateException("topic " + name + " is not among the embedded topics "
                        + new TreeSet<>(topics) + "; add it to the attribute topics, or call addTopics");
            }
        }
        subscribeAndWait(consumer, List.of(names));
        Set<TopicPartition> assigned = consumer.assignment();
        if (seekToEnd) {
            consumer.seekToEnd(assigned);
        } else {
            consumer.seekToBeginning(assigned);
        }
        // A seek is lazy. Without this, the consumer would also skip what the test sends before its next poll.
        assigned.forEach(consumer::position);
    }

    boolean isRunning() {
        return fixture != null;
    }

    /** Returns the properties through which tests and applications find the broker. */
    Map<String, Object> addressProperties() {
        Map<String, Object> properties = new HashMap<>();
        for (String name : Arrays.asList(
                SPRING_EMBEDDED_KAFKA_BROKERS, addressProperty, System.getProperty(BROKER_LIST_PROPERTY))) {
            if (name != null) {
                properties.put(name, getBrokersAsString());
            }
        }
        return properties;
    }

    void setSystemProperties() {
        System.getProperties().putAll(addressProperties());
    }

    private static Streamkeeper start(Streamkeeper configured) {
        try {
            return configured.start();
        } catch (IllegalStateException error) {
            boolean isPortTaken = error.getMessage().matches("(?s).*(in use|os error 10048).*");
            if (isPortTaken && !TAKEN_PORTS.isEmpty()) {
                throw new IllegalStateException(
                        error.getMessage() + ". Spring caches contexts together with their brokers, so add "
                                + "@DirtiesContext to each test that has a fixed port, or remove the port",
                        error);
            }
            throw error;
        }
    }

    private int port() {
        String address = getBrokersAsString();
        return Integer.parseInt(address.substring(address.lastIndexOf(':') + 1));
    }

    private void checkIsStopped(String method) {
        if (isRunning()) {
            throw new IllegalStateException(method + " must be called before the broker starts");
        }
    }

    private NewTopic[] newTopics(String... names) {
        return Arrays.stream(names)
                .distinct()
                .map(name -> new NewTopic(name, partitions, (short) 1))
                .toArray(NewTopic[]::new);
    }

    private static Exception errorOf(Future<?> result) {
        try {
            result.get();
            return null;
        } catch (ExecutionException error) {
            return error;
        } catch (InterruptedException interrupted) {
            throw new InterruptException(interrupted);
        }
    }

    private static void subscribeAndWait(Consumer<?, ?> consumer, List<String> names) {
        AtomicBoolean hasJoined = new AtomicBoolean();
        consumer.subscribe(names, new ConsumerRebalanceListener() {
            @Override
            public void onPartitionsAssigned(Collection<TopicPartition> assigned) {
                hasJoined.set(true);
            }

            @Override
            public void onPartitionsRevoked(Collection<TopicPartition> revoked) {}
        });
        long start = System.nanoTime();
        while (!hasJoined.get()) {
            if (System.nanoTime() - start > ASSIGNMENT_TIMEOUT.toNanos()) {
                throw new IllegalStateException("the consumer of " + names + " did not join its group within "
                        + ASSIGNMENT_TIMEOUT.toSeconds() + " s; close the group's other consumers");
            }
            consumer.poll(POLL_TIMEOUT);
        }
    }

    private static int positive(String option, int value) {
        if (value < 1) {
            throw new IllegalArgumentException("invalid " + option + " " + value + ": expected 1 or more");
        }
        return value;
    }
}
