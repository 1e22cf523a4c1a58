package streamkeeper;

import java.nio.file.Path;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;

/**
 * Names the failed tests that no broker knows. An accepted failure would otherwise account for the exit code. Also
 * counts the dynamic tests that are skipped.
 */
final class OtherFailures implements TestExecutionListener {
    private final Path directory;

    OtherFailures(Path directory) {
        this.directory = directory;
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        if (result.getStatus() == TestExecutionResult.Status.ABORTED && test.getUniqueId().contains("[dynamic-test:")) {
            TestRun.SKIPPED_DYNAMIC_TESTS.incrementAndGet();
        }
        boolean isKnown = result.getThrowable().filter(TestRun::isKnown).isPresent();
        if (result.getStatus() != TestExecutionResult.Status.FAILED || isKnown) {
            return;
        }
        TestRun.addOtherFailure(directory, test.getUniqueId());
    }
}
