package streamkeeper;

import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.junit.jupiter.api.extension.ExtensionContext;

/** The test of a {@link TestRun}, with a name that is unique in its suite and the same in each run of the suite. */
public final class TestCase {
    /** The index of a repeated or parameterized test in JUnit's unique id. */
    private static final Pattern INVOCATION = Pattern.compile("-invocation:#(\\d+)]");

    private static final Map<String, Integer> INVOCATIONS = new ConcurrentHashMap<>();

    final String name;
    final Class<?> testClass;
    final Method method;

    private TestCase(String name, Class<?> testClass, Method method) {
        this.name = name;
        this.testClass = testClass;
        this.method = method;
    }

    /**
     * Identifies the next invocation of a test method, in any framework. Call this once per test.
     *
     * @param testClass the test's class, which may inherit the method
     * @param method the test method
     * @return the test
     */
    public static TestCase next(Class<?> testClass, Method method) {
        String name = nameOf(testClass, method);
        int invocation = INVOCATIONS.merge(name, 1, Integer::sum);
        return new TestCase(invocation == 1 ? name : name + "[" + invocation + "]", testClass, method);
    }

    /**
     * Identifies a JUnit test, including the index of a repeated or parameterized one.
     *
     * @param context the test's context
     * @return the test
     */
    public static TestCase of(ExtensionContext context) {
        Method method = context.getRequiredTestMethod();
        StringBuilder name = new StringBuilder(nameOf(context.getRequiredTestClass(), method));
        Matcher invocation = INVOCATION.matcher(context.getUniqueId());
        while (invocation.find()) {
            name.append('[').append(invocation.group(1)).append(']');
        }
        return new TestCase(name.toString(), context.getRequiredTestClass(), method);
    }

    /** Gives the tests of the next round the same names. */
    static void resetInvocations() {
        INVOCATIONS.clear();
    }

    private static String nameOf(Class<?> testClass, Method method) {
        String name = testClass.getName() + "#" + method.getName();
        boolean isOverloaded = Arrays.stream(method.getDeclaringClass().getDeclaredMethods())
                .anyMatch(other -> other.getName().equals(method.getName()) && !other.equals(method));
        if (!isOverloaded) {
            return name;
        }
        return Arrays.stream(method.getParameterTypes())
                .map(Class::getSimpleName)
                .collect(Collectors.joining(",", name + "(", ")"));
    }
}
