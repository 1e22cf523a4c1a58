package streamkeeper.spring;

import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import org.springframework.context.ApplicationContext;
import org.springframework.test.context.TestContext;
import org.springframework.test.context.support.AbstractTestExecutionListener;
import org.springframework.util.ReflectionUtils;
import streamkeeper.Streamkeeper;
import streamkeeper.TestCase;
import streamkeeper.TestRun;

/**
 * Makes each Spring test a {@link TestRun} on the brokers in its context and in its static fields. Registered in
 * {@code spring.factories}.
 */
final class TestRunListener extends AbstractTestExecutionListener {
    private static final String RUNS = TestRunListener.class.getName();
    /** Above that of {@code @DirtiesContext}, so that a run ends before its context closes. */
    private static final int ORDER = 3100;

    @Override
    public int getOrder() {
        return ORDER;
    }

    @Override
    public void beforeTestMethod(TestContext test) {
        List<TestRun> runs = new ArrayList<>();
        test.setAttribute(RUNS, runs);
        Set<Streamkeeper> fixtures = inStaticFields(test.getTestClass());
        if (Libraries.HAS_ANNOTATION_SEARCH && test.hasApplicationContext()) {
            addBeans(test.getApplicationContext(), fixtures);
        }
        fixtures.removeIf(TestRunListener::isExtension);
        if (fixtures.isEmpty()) {
            return;
        }
        TestCase testCase = TestCase.next(test.getTestClass(), test.getTestMethod());
        for (Streamkeeper fixture : fixtures) {
            runs.add(new TestRun(fixture, testCase));
        }
    }

    @Override
    public void afterTestExecution(TestContext test) throws InterruptedException {
        for (TestRun run : runs(test.getAttribute(RUNS))) {
            run.report(test.getTestException());
        }
    }

    @Override
    public void afterTestMethod(TestContext test) {
        end(runs(test.removeAttribute(RUNS)), test.getTestException());
    }

    /** Ends every run even if one fails, because a run can hold a lock. */
    private static void end(List<TestRun> runs, Throwable thrown) {
        if (runs.isEmpty()) {
            return;
        }
        try {
            runs.get(0).end(thrown);
        } finally {
            end(runs.subList(1, runs.size()), thrown);
        }
    }

    @SuppressWarnings("unchecked")
    private static List<TestRun> runs(Object attribute) {
        return attribute == null ? List.of() : (List<TestRun>) attribute;
    }

    private static Set<Streamkeeper> inStaticFields(Class<?> testClass) {
        Set<Streamkeeper> fixtures = new LinkedHashSet<>();
        for (Class<?> type = testClass; type != null; type = type.getEnclosingClass()) {
            ReflectionUtils.doWithFields(type, field -> fixtures.add(read(field)), TestRunListener::isStaticFixture);
        }
        fixtures.remove(null);
        return fixtures;
    }

    private static boolean isStaticFixture(Field field) {
        return Modifier.isStatic(field.getModifiers()) && Streamkeeper.class.isAssignableFrom(field.getType());
    }

    private static Streamkeeper read(Field field) throws IllegalAccessException {
        field.setAccessible(true);
        return (Streamkeeper) field.get(null);
    }

    private static void addBeans(ApplicationContext context, Set<Streamkeeper> fixtures) {
        fixtures.addAll(context.getBeansOfType(Streamkeeper.class, false, false).values());
        if (!Libraries.HAS_KAFKA_TEST) {
            return;
        }
        for (var broker : context.getBeansOfType(StreamkeeperKafkaBroker.class, false, false).values()) {
            if (broker.isRunning()) {
                // Another context's broker may have started since this context was cached.
                broker.setSystemProperties();
                fixtures.add(broker.fixture());
            }
        }
    }

    /** The JUnit extension has its own runs. This goes by name, because a project may lack JUnit 5. */
    private static boolean isExtension(Streamkeeper fixture) {
        for (Class<?> type = fixture.getClass(); type != null; type = type.getSuperclass()) {
            if (type.getName().equals("streamkeeper.StreamkeeperExtension")) {
                return true;
            }
        }
        return false;
    }
}
