package streamkeeper;

import java.lang.reflect.Method;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.extension.ExtensionContext;

/** Identifies the test of a {@link TestRun}. */
public final class TestCase {
    /** The index of a repeated or parameterized test in JUnit's unique id. */
    private static final Pattern INVOCATION = Pattern.compile("-invocation:#(\\d+)]");

    final String name;
    final Method method;

    private TestCase(String name, Method method) {
        this.name = name;
        this.method = method;
    }

    /**
     * Identifies a test of any framework.
     *
     * @param testClass the test's class, which may inherit the method
     * @param method the test method
     * @return the test
     */
    public static TestCase of(Class<?> testClass, Method method) {
        return new TestCase(testClass.getName() + "#" + method.getName(), method);
    }

    /**
     * Identifies a JUnit test, including the index of a repeated or parameterized one.
     *
     * @param context the test's context
     * @return the test
     */
    public static TestCase of(ExtensionContext context) {
        Method method = context.getRequiredTestMethod();
        StringBuilder name = new StringBuilder(of(context.getRequiredTestClass(), method).name);
        Matcher invocation = INVOCATION.matcher(context.getUniqueId());
        while (invocation.find()) {
            name.append('[').append(invocation.group(1)).append(']');
        }
        return new TestCase(name.toString(), method);
    }
}
