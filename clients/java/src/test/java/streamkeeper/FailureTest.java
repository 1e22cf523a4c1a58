package streamkeeper;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInfo;

class FailureTest {
    private static final String CALLER =
            "AssertionFailedError at var failure = new Failure(test, assertThrows(AssertionError.class, () -> { > ";

    private TestCase test;

    @BeforeEach
    void identify(TestInfo info) {
        test = TestCase.next(getClass(), info.getTestMethod().orElseThrow());
    }

    @Test
    void theCheckIsTheSourceLineWithItsCallers() {
        int bills = 4;
        var failure = new Failure(test, assertThrows(AssertionError.class, () -> {
            assertEquals(3, bills);
        }));
        assertEquals(CALLER + "assertEquals(3, bills);", failure.check());
        assertTrue(failure.text().contains("but was: <4>\n  at streamkeeper.FailureTest."), failure.text());
        assertFalse(failure.text().contains("org.junit"), failure.text());
    }

    @Test
    void wrappedArgumentsAreJoined() {
        var failure = new Failure(test, assertThrows(AssertionError.class, () -> {
            assertEquals(
                    "a book",
                    "a pen");
        }));
        assertEquals(CALLER + "assertEquals(\"a book\", \"a pen\");", failure.check());
    }

    @Test
    void withoutTheSourceTheCheckNamesTheFileOrClass() {
        var error = new IllegalStateException("port 1234");
        error.setStackTrace(new StackTraceElement[] {new StackTraceElement(getClass().getName(), "a", "Gone.java", 7)});
        assertEquals("IllegalStateException at Gone.java:7", new Failure(test, error).check());
        error.setStackTrace(new StackTraceElement[0]);
        assertEquals("IllegalStateException at FailureTest", new Failure(test, error).check());
        error.addSuppressed(new Error());
        String teardown = "Error at error.addSuppressed(new Error());\n";
        assertEquals(teardown + "IllegalStateException at FailureTest", new Failure(test, error).check());
    }

    @Test
    void aCauseAtAnotherPlaceHasItsOwnLine() {
        var cause = new Error();
        var error = new Exception(cause);
        String lines = "Error at var cause = new Error();\nException at var error = new Exception(cause);";
        assertEquals(lines, new Failure(test, error).check());
    }

    @Test
    void nestedAndCircularSuppressedFailuresHaveTheirOwnLines() {
        var outer = new Exception();
        var inner = new Exception();
        outer.addSuppressed(inner);
        inner.addSuppressed(outer);
        inner.addSuppressed(new Error());
        assertEquals(3, new Failure(test, outer).check().lines().count());
    }

    @Test
    void longMessagesAndCircularCausesAreCut() {
        var error = new IllegalStateException("x".repeat(100_000));
        error.initCause(new IllegalArgumentException("the cause", error));
        String text = new Failure(test, error).text();
        assertEquals(8000, text.length());
        assertTrue(text.contains("\nCaused by: java.lang.IllegalArgumentException: the cause\n"), text);
    }
}
