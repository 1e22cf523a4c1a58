package streamkeeper;

import java.io.IOException;
import java.nio.file.Path;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.platform.launcher.LauncherSession;
import org.junit.platform.launcher.LauncherSessionListener;

/** Lets {@code streamkeeper chaos} repeat the tests in one JVM. JUnit loads this class; tests do not use it. */
public final class ChaosSessionListener implements LauncherSessionListener {
    /** Each round opens a nested session, and so may a test. */
    private static final AtomicReference<LauncherSession> OUTERMOST = new AtomicReference<>();

    private Rounds rounds;

    /** Creates the listener, which does nothing unless {@code STREAMKEEPER_CHAOS_DIR} is set. */
    public ChaosSessionListener() {}

    @Override
    public void launcherSessionOpened(LauncherSession session) {
        String directory = System.getenv("STREAMKEEPER_CHAOS_DIR");
        if (directory != null && !directory.isEmpty() && OUTERMOST.compareAndSet(null, session)) {
            rounds = new Rounds(Path.of(directory), session.getLauncher());
        }
    }

    @Override
    public void launcherSessionClosed(LauncherSession session) {
        if (OUTERMOST.get() != session) {
            return;
        }
        try {
            rounds.repeat();
        } catch (IOException error) {
            System.err.println("Streamkeeper: cannot repeat the tests: " + error);
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
        } finally {
            OUTERMOST.set(null);
        }
    }
}
