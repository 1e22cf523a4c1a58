package streamkeeper;

import java.time.Duration;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** The brokers that this JVM has started, which {@link Rounds} must stop after each round. */
final class Brokers {
    /** The default of {@code fetch.max.wait.ms}. */
    private static final Duration FETCH_WAIT = Duration.ofMillis(500);
    /** Their sum stays below the shortest session timeout, 6 s. */
    private static final int ADVANCES_MAX = 6;

    private static final int FIRST_PAUSE_MS = 10;
    private static final Set<Streamkeeper> RUNNING = ConcurrentHashMap.newKeySet();
    private static final Set<String> ADDRESSES = ConcurrentHashMap.newKeySet();

    private Brokers() {}

    static void add(Streamkeeper broker) {
        RUNNING.add(broker);
        ADDRESSES.add(String.valueOf(broker.bootstrap()));
    }

    static void remove(Streamkeeper broker) {
        RUNNING.remove(broker);
    }

    /** Stops every broker, and returns the Kafka addresses of all that have started since the previous call. */
    static Set<String> stopAll() {
        RUNNING.forEach(Streamkeeper::close);
        Set<String> addresses = Set.copyOf(ADDRESSES);
        ADDRESSES.clear();
        return addresses;
    }

    /** Ends long polls until the thread is interrupted, because a closing consumer waits for its last fetch. */
    static void expireFetches() {
        for (int advance = 0; advance < ADVANCES_MAX; advance++) {
            try {
                Thread.sleep(FIRST_PAUSE_MS << advance);
                RUNNING.forEach(broker -> broker.advance(FETCH_WAIT));
            } catch (RuntimeException stopped) {
                // The broker has stopped with its context.
            } catch (InterruptedException done) {
                return;
            }
        }
    }
}
