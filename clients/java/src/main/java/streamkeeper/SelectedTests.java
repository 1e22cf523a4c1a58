package streamkeeper;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.junit.platform.engine.FilterResult;
import org.junit.platform.engine.TestDescriptor;
import org.junit.platform.engine.TestSource;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.PostDiscoveryFilter;

/**
 * Leaves out the test methods that a run of {@code streamkeeper chaos} does not need. JUnit loads this class; tests do
 * not use it.
 */
public final class SelectedTests implements PostDiscoveryFilter {
    private final Set<String> methods = new HashSet<>();
    private boolean runsOnlyThese;

    /** Creates the filter, which does nothing unless {@code STREAMKEEPER_CHAOS_DIR} is set. */
    public SelectedTests() {
        String directory = System.getenv("STREAMKEEPER_CHAOS_DIR");
        // The first of several rounds must record all tests. The later ones add their own filter.
        if (directory != null && !directory.isEmpty() && !Files.exists(Path.of(directory, "repeat"))) {
            read(Path.of(directory));
        }
    }

    SelectedTests(Path directory) {
        read(directory);
    }

    @Override
    public FilterResult apply(TestDescriptor test) {
        TestSource source = test.getSource().orElse(null);
        if (!(source instanceof MethodSource)) {
            return FilterResult.included(null);
        }
        MethodSource method = (MethodSource) source;
        boolean isNamed = methods.contains(method.getClassName() + "#" + method.getMethodName());
        return FilterResult.includedIf(isNamed == runsOnlyThese);
    }

    /** The file has {@code only} or {@code except}, and then the name of one {@link TestCase} per line. */
    private void read(Path directory) {
        Path file = directory.resolve("selection");
        if (!Files.exists(file)) {
            return;
        }
        try {
            List<String> lines = Files.readAllLines(file);
            runsOnlyThese = lines.indexOf("only") == 0;
            lines.stream().skip(1).forEach(name -> methods.add(name.split("[(\\[]", 2)[0]));
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }
}
