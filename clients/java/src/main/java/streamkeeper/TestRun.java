package streamkeeper;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Lock;

/**
 * One run of a test on a broker. It prints the failure report, and tells {@code streamkeeper chaos} when the test
 * begins and how it ends. It never resets the broker.
 *
 * <p>The JUnit extension and the Spring integration use this class. To support another framework, create a run before
 * each test, and call {@link #end} on the same thread afterwards.
 */
public final class TestRun {
    static final AtomicInteger SKIPPED_DYNAMIC_TESTS = new AtomicInteger();
    /** The id of a test whose beginning the broker does not know. */
    static final Long UNANNOUNCED = 0L;

    private static final String ABORTED = "org.opentest4j.TestAbortedException";
    /** What JUnit 5, JUnit 4 and TestNG throw to skip a test. */
    private static final List<String> SKIPS =
            List.of(ABORTED, "org.junit.internal.AssumptionViolatedException", "org.testng.SkipException");

    private static final Set<Throwable> KNOWN_FAILURES =
            Collections.synchronizedSet(Collections.newSetFromMap(new WeakHashMap<>()));

    private final Streamkeeper kafka;
    private final TestCase test;
    private final int earlierSkips = SKIPPED_DYNAMIC_TESTS.get();
    private Lock heldLock;
    /** The broker's id for this run, or null if the broker does not track it. */
    private Long id;

    /** Whether the broker accepts the description of a failure. */
    private boolean isExplored;

    private boolean isReported;

    /**
     * Begins the run, unless the broker is not running. Faults affect all clients of a broker, so in chaos mode this
     * waits until the broker's other tests have ended.
     *
     * @param kafka the broker
     * @param test the test
     */
    public TestRun(Streamkeeper kafka, TestCase test) {
        this.kafka = kafka;
        this.test = test;
        if (!kafka.isRunning()) {
            return;
        }
        ReplayChaos replay = test.method.getAnnotation(ReplayChaos.class);
        if (kafka.hasChaos() || replay != null || System.getenv("STREAMKEEPER_CHAOS_DIR") != null) {
            heldLock = kafka.testLock();
            heldLock.lock();
        }
        try {
            // A seed must give a test the same faults, whichever tests ran before it.
            kafka.restartChaos();
            announce();
            if (replay != null) {
                kafka.replayChaos(replay.value());
            }
        } catch (RuntimeException error) {
            end(error);
            throw error;
        }
    }

    /**
     * Prints the failure report if the test has failed, at most once. Call this before the test closes its clients.
     *
     * @param thrown what the test has thrown, or null
     * @throws InterruptedException if interrupted while {@code STREAMKEEPER_KEEP} keeps the broker up
     */
    public void report(Throwable thrown) throws InterruptedException {
        if (!isReported && outcome(thrown).equals("failed")) {
            isReported = true;
            kafka.explainFailure(test.name);
        }
    }

    /**
     * Ends the run, and prints the failure report if that is still due.
     *
     * @param thrown what the test, its setup or its teardown has thrown, or null
     */
    public void end(Throwable thrown) {
        try {
            report(thrown);
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
        } finally {
            finish(thrown);
        }
    }

    /**
     * Returns the exception that skips a test on the JUnit Platform. Other frameworks fail the test, because
     * {@link SkipGuard} does not see their runs.
     */
    static RuntimeException skip(String reason) {
        try {
            Object aborted = Class.forName(ABORTED).getConstructor(String.class).newInstance(reason);
            // JUnit 5 reports only the number of aborted tests to some build tools.
            System.err.println("Streamkeeper: skipped: " + reason);
            return (RuntimeException) aborted;
        } catch (ReflectiveOperationException absent) {
            return new IllegalStateException(reason);
        }
    }

    /** Whether a run has reported that its test failed with this. */
    static boolean isKnown(Throwable thrown) {
        return KNOWN_FAILURES.contains(thrown);
    }

    /** Names a test whose failure no broker knows, in the directory of {@code streamkeeper chaos}. */
    static void addOtherFailure(Path directory, String name) {
        Path file = directory.resolve("other-failures");
        try {
            Files.writeString(file, name + "\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /** Reports the test as passed so far. Without an outcome, it would take that of the whole command. */
    void beforeStop() {
        kafka.exploredRuns.remove(this);
        try {
            kafka.request("POST", "/test/v1/tests/" + id + "/end", result(null));
        } catch (UncheckedIOException | IllegalStateException exited) {
            // The fixture must close even if its broker is gone.
        }
    }

    private void announce() {
        // An attached broker would keep the test of a killed JVM forever.
        if (kafka.isAttached()) {
            id = kafka.isShared() ? null : UNANNOUNCED;
            return;
        }
        var response = kafka.request("POST", "/test/v1/tests", Map.of("name", test.name, "language", "java"));
        id = (Long) response.get("id");
        isExplored = Boolean.TRUE.equals(response.get("explored"));
        if (isExplored) {
            kafka.exploredRuns.add(this);
        }
    }

    private void finish(Throwable thrown) {
        try {
            boolean hasStopped = isExplored && !kafka.exploredRuns.remove(this);
            if (id != null && !hasStopped && kafka.isRunning()) {
                kafka.request("POST", "/test/v1/tests/" + id + "/end", result(thrown));
                KNOWN_FAILURES.add(thrown);
            } else if (id != null && hasStopped && outcome(thrown).equals("failed")) {
                addOtherFailure(Path.of(System.getenv("STREAMKEEPER_CHAOS_DIR")), test.name);
                KNOWN_FAILURES.add(thrown);
            }
        } finally {
            id = null;
            if (heldLock != null) {
                heldLock.unlock();
                heldLock = null;
            }
        }
    }

    private Map<String, Object> result(Throwable thrown) {
        String outcome = outcome(thrown);
        if (!isExplored) {
            return Map.of("outcome", outcome);
        }
        if (!outcome.equals("failed")) {
            return Map.of("outcome", outcome, "skipped_subtests", SKIPPED_DYNAMIC_TESTS.get() - earlierSkips);
        }
        Failure failure = new Failure(test, thrown);
        return Map.of("outcome", outcome, "failure", failure.text(), "check", failure.check());
    }

    private static String outcome(Throwable thrown) {
        if (thrown == null) {
            return "passed";
        }
        for (Class<?> type = thrown.getClass(); type != null; type = type.getSuperclass()) {
            if (SKIPS.contains(type.getName())) {
                return "skipped";
            }
        }
        return "failed";
    }
}
