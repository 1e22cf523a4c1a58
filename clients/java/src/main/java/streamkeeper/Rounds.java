package streamkeeper;

import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import org.junit.platform.launcher.Launcher;
import org.junit.platform.launcher.LauncherSession;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * Repeats the tests of a launcher session. A round is one execution of the tests, and the build's own is round 1.
 *
 * <p>The protocol consists of empty files in the chaos directory. {@code runner-ID} offers repetition, and {@code
 * streamkeeper chaos} requests it with {@code repeat}. Round N ends with {@code passed-N} or {@code failed-N}. Then
 * {@code next-N} starts another round, or the removal of {@code repeat} lets the build end.
 */
final class Rounds {
    private static final int POLL_MS = 10;

    private final Path directory;
    private final RecordedTests tests = new RecordedTests();
    private final RoundState state = new RoundState();
    private final ClassLoader libraries = Thread.currentThread().getContextClassLoader();

    Rounds(Path directory, Launcher launcher) {
        this.directory = directory;
        launcher.registerTestExecutionListeners(tests, new OtherFailures(directory));
    }

    /** Call this after round 1. */
    void repeat() throws IOException, InterruptedException {
        if (!tests.isRepeatable() || RoundState.usesTestcontainers()) {
            return;
        }
        Files.createFile(directory.resolve("runner-" + UUID.randomUUID()));
        if (!exists("repeat")) {
            return;
        }
        PrintStream captured = System.err;
        captured.flush();
        // Gradle hides what it captures, and it does not report the failures of later rounds.
        System.setErr(new PrintStream(new FileOutputStream(FileDescriptor.err), true));
        try {
            boolean hasPassed = succeeds(() -> {
                state.reset();
                return tests.hasPassed();
            });
            for (int round = 1; reportAndWait(round, hasPassed); round++) {
                hasPassed = succeeds(this::runRound);
            }
        } finally {
            System.setErr(captured);
        }
    }

    /** Returns whether another round follows. */
    private boolean reportAndWait(int round, boolean hasPassed) throws IOException, InterruptedException {
        System.out.flush();
        System.err.flush();
        Files.createFile(directory.resolve((hasPassed ? "passed-" : "failed-") + round));
        while (exists("repeat")) {
            if (exists("next-" + round)) {
                return true;
            }
            Thread.sleep(POLL_MS);
        }
        return false;
    }

    private boolean runRound() throws IOException, ReflectiveOperationException, InterruptedException {
        state.checkIsClean();
        try (ProjectLoader loader = ProjectLoader.create(libraries)) {
            Thread.currentThread().setContextClassLoader(loader);
            try (LauncherSession session = LauncherFactory.openSession()) {
                session.getLauncher().registerTestExecutionListeners(new OtherFailures(directory));
                return tests.runAgain(session.getLauncher(), new SelectedTests(directory));
            } finally {
                state.reset();
            }
        }
    }

    /** Runs the step on a new thread, which has no thread-local values of earlier rounds. */
    private static boolean succeeds(Callable<Boolean> step) throws InterruptedException {
        FutureTask<Boolean> task = new FutureTask<>(step);
        new Thread(null, task, Thread.currentThread().getName(), 0, false).start();
        try {
            return task.get();
        } catch (ExecutionException error) {
            System.err.print("Streamkeeper: cannot repeat the tests: ");
            error.getCause().printStackTrace();
            return false;
        }
    }

    private boolean exists(String file) {
        return Files.exists(directory.resolve(file));
    }
}
