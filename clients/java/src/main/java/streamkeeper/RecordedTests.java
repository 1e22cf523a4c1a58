package streamkeeper;

import java.io.PrintWriter;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.junit.platform.engine.ConfigurationParameters;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.TestSource;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.ClassSource;
import org.junit.platform.launcher.Launcher;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.TestPlan;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;

/** Records the test plans that a build executes, and runs them again. */
final class RecordedTests implements TestExecutionListener {
    /** The unique ids of each plan's tests, in order, with the plan's configuration. */
    private final Map<List<String>, ConfigurationParameters> plans = new LinkedHashMap<>();

    private volatile boolean hasFailed;
    private volatile boolean hasLibraryClass;

    @Override
    public void testPlanExecutionStarted(TestPlan plan) {
        List<String> ids = leaves(plan);
        // Surefire retries failed tests in a plan of their own.
        plans.keySet().forEach(ids::removeAll);
        if (!ids.isEmpty()) {
            plans.put(ids, plan.getConfigurationParameters());
        }
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        if (result.getStatus() == TestExecutionResult.Status.FAILED) {
            hasFailed = true;
        }
        TestSource source = test.getSource().orElse(null);
        if (source instanceof ClassSource && !ProjectLoader.reloads(((ClassSource) source).getJavaClass())) {
            hasLibraryClass = true;
        }
    }

    /** A test class that is not loaded again would keep its static fields. */
    boolean isRepeatable() {
        return !plans.isEmpty() && !hasLibraryClass && ProjectLoader.hasClasses();
    }

    boolean hasPassed() {
        return !hasFailed;
    }

    /** Loads the tests with the context class loader, runs the selected ones, and returns whether they passed. */
    boolean runAgain(Launcher launcher, SelectedTests selection) {
        long failures = 0;
        for (var recorded : plans.entrySet()) {
            var request = LauncherDiscoveryRequestBuilder.request().parentConfigurationParameters(recorded.getValue());
            recorded.getKey().forEach(id -> request.selectors(DiscoverySelectors.selectUniqueId(id)));
            TestPlan plan = launcher.discover(request.build());
            if (!leaves(plan).equals(recorded.getKey())) {
                throw new IllegalStateException("JUnit found other tests than in the first round, or reordered them");
            }
            var listener = new SummaryGeneratingListener();
            launcher.execute(request.filters(selection).build(), listener);
            listener.getSummary().printFailuresTo(new PrintWriter(System.err), Integer.MAX_VALUE);
            failures += listener.getSummary().getTotalFailureCount();
        }
        return failures == 0;
    }

    private static List<String> leaves(TestPlan plan) {
        List<String> ids = new ArrayList<>();
        plan.getRoots().forEach(engine -> addLeaves(plan, engine, ids));
        return ids;
    }

    private static void addLeaves(TestPlan plan, TestIdentifier parent, List<String> ids) {
        for (TestIdentifier child : plan.getChildren(parent)) {
            if (plan.getChildren(child).isEmpty()) {
                ids.add(child.getUniqueId());
            }
            addLeaves(plan, child, ids);
        }
    }
}
