package streamkeeper;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;

/** The result of running test classes with JUnit, as a user's build would. */
public record Suite(long passed, List<String> failures, String stderr) {
    private static final String PARALLEL = "junit.jupiter.execution.parallel.";

    public static Suite run(Class<?>... classes) {
        return run(Map.of(), classes);
    }

    public static Suite runConcurrently(Class<?>... classes) {
        return run(
                Map.of(
                        PARALLEL + "enabled", "true",
                        PARALLEL + "mode.default", "concurrent",
                        PARALLEL + "config.strategy", "fixed",
                        PARALLEL + "config.fixed.parallelism", "4"),
                classes);
    }

    /** Runs the classes with system properties, which stand in for environment variables. */
    public static Suite runWith(Map<String, String> variables, Class<?>... classes) {
        System.getProperties().putAll(variables);
        try {
            return run(classes);
        } finally {
            variables.keySet().forEach(System::clearProperty);
        }
    }

    private static Suite run(Map<String, String> configuration, Class<?>... classes) {
        var request = LauncherDiscoveryRequestBuilder.request()
                .selectors(Arrays.stream(classes).map(DiscoverySelectors::selectClass).toList())
                .configurationParameters(configuration)
                .build();
        var listener = new SummaryGeneratingListener();
        var output = new ByteArrayOutputStream();
        PrintStream original = System.err;
        System.setErr(new PrintStream(output, true));
        try {
            LauncherFactory.create().execute(request, listener);
        } finally {
            System.setErr(original);
        }
        List<String> failures = listener.getSummary().getFailures().stream()
                .map(failure -> withCauses(failure.getException()))
                .toList();
        return new Suite(listener.getSummary().getTestsSucceededCount(), failures, output.toString());
    }

    private static String withCauses(Throwable error) {
        return error.getCause() == null ? error.toString() : error + ": " + withCauses(error.getCause());
    }

    public Suite assertPassed(long tests) {
        assertEquals(List.of(), failures, stderr);
        assertEquals(tests, passed);
        return this;
    }

    public Suite assertFailedWith(String message) {
        assertEquals(1, failures.size(), failures.toString());
        assertTrue(failures.get(0).contains(message), failures.get(0));
        return this;
    }

    public Suite assertPrinted(String... texts) {
        for (String text : texts) {
            assertTrue(stderr.contains(text), stderr);
        }
        return this;
    }
}
