package streamkeeper;

import java.lang.reflect.Field;
import java.util.Arrays;
import java.util.Collections;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * What a round leaves in the JVM outside the project's classes. A test could pass on such old data, so after an
 * incomplete reset, every round fails. {@code streamkeeper chaos} then uses separate processes.
 */
final class RoundState {
    static final boolean HAS_SPRING = find("org.springframework.test.context.cache.ContextCache") != null;

    private static final Map<String, String> CLIENT_ID_COUNTERS = Map.of(
            "org.apache.kafka.clients.producer.ProducerConfig", "PRODUCER_CLIENT_ID_SEQUENCE",
            "org.apache.kafka.clients.consumer.ConsumerConfig", "CONSUMER_CLIENT_ID_SEQUENCE",
            "org.apache.kafka.clients.admin.KafkaAdminClient", "ADMIN_CLIENT_ID_SEQUENCE");

    private final Properties properties = (Properties) System.getProperties().clone();
    /** The previous round's broker addresses, if that round has left a Kafka client running. */
    private Set<String> leakedAddresses = Set.of();

    private boolean isReset;

    /** Each round would start the containers in static fields again, and they stop only with the JVM. */
    static boolean usesTestcontainers() {
        return Thread.getAllStackTraces().keySet().stream()
                .anyMatch(thread -> thread.getName().startsWith("testcontainers"));
    }

    void reset() throws ReflectiveOperationException, InterruptedException {
        isReset = false;
        Set<String> addresses;
        try {
            if (HAS_SPRING) {
                SpringRounds.closeContexts();
            }
        } finally {
            addresses = Brokers.stopAll();
        }
        TestCase.resetInvocations();
        resetClientIds();
        dropH2Databases();
        System.getProperties().keySet().retainAll(properties.keySet());
        System.getProperties().putAll(properties);
        if (!Collections.disjoint(addresses, leakedAddresses)) {
            throw new IllegalStateException("a broker has a fixed port, and a Kafka client was not closed");
        }
        leakedAddresses = isKafkaClientRunning() ? addresses : Set.of();
        isReset = true;
    }

    void checkIsClean() {
        if (!isReset) {
            throw new IllegalStateException("an earlier round did not stop completely");
        }
    }

    static Object readField(Class<?> type, String name, Object instance) throws ReflectiveOperationException {
        Field field = type.getDeclaredField(name);
        field.setAccessible(true);
        return field.get(instance);
    }

    /** Users and reports name a client by its generated id, such as {@code producer-1}. */
    private static void resetClientIds() throws ReflectiveOperationException {
        for (var counter : CLIENT_ID_COUNTERS.entrySet()) {
            Class<?> owner = find(counter.getKey());
            if (owner != null) {
                ((AtomicInteger) readField(owner, counter.getValue(), null)).set(1);
            }
        }
    }

    /** With {@code DB_CLOSE_DELAY=-1}, an in-memory database outlives its connections. */
    private static void dropH2Databases() throws ReflectiveOperationException {
        Class<?> engine = find("org.h2.engine.Engine");
        if (engine != null) {
            var databases = (Map<?, ?>) readField(engine, "DATABASES", null);
            synchronized (databases) {
                databases.keySet().removeIf(name -> name.toString().startsWith("mem:"));
            }
        }
    }

    private static boolean isKafkaClientRunning() {
        return Thread.getAllStackTraces().values().stream()
                .flatMap(Arrays::stream)
                .anyMatch(frame -> frame.getClassName().startsWith("org.apache.kafka."));
    }

    private static Class<?> find(String name) {
        try {
            return Class.forName(name, false, RoundState.class.getClassLoader());
        } catch (ClassNotFoundException | LinkageError absent) {
            return null;
        }
    }
}
