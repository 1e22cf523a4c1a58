package streamkeeper;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;

/** Names the failed tests that no broker knows. An accepted failure would otherwise account for the exit code. */
final class OtherFailures implements TestExecutionListener {
    private final Path file;

    OtherFailures(Path directory) {
        file = directory.resolve("other-failures");
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        boolean isKnown = result.getThrowable().filter(TestRun::isKnownToBroker).isPresent();
        if (result.getStatus() != TestExecutionResult.Status.FAILED || isKnown) {
            return;
        }
        try {
            Files.writeString(file, test.getUniqueId() + "\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }
}
