package streamkeeper;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;

/** Describes a test's exception for the report of {@code streamkeeper chaos}. */
final class Failure {
    private static final int TEXT_CHARS_MAX = 8000;
    /** Leaves space for the frames and causes. */
    private static final int MESSAGE_CHARS_MAX = 2000;

    private static final int CAUSES_MAX = 20;

    private final Class<?> testClass;
    /** The exception, and then its causes. */
    private final List<Throwable> chain = new ArrayList<>();
    /** The names of the top-level classes that contain the test's code, which may be inherited. */
    private final Set<String> owners = new HashSet<>();

    Failure(TestCase test, Throwable thrown) {
        testClass = test.testClass;
        for (Throwable next = thrown; next != null && chain.size() <= CAUSES_MAX; next = next.getCause()) {
            chain.add(next);
        }
        owners.add(topLevel(testClass.getName()));
        owners.add(topLevel(test.method.getDeclaringClass().getName()));
    }

    /** Returns the stack trace, with only the frames of the test's class. */
    String text() {
        StringBuilder text = new StringBuilder();
        for (Throwable error : chain) {
            text.append(text.length() == 0 ? "" : "\nCaused by: ").append(cut(error.toString(), MESSAGE_CHARS_MAX));
            frames(error).forEach(frame -> text.append("\n  at ").append(frame));
        }
        return cut(text.toString(), TEXT_CHARS_MAX);
    }

    /** Returns one line that identifies where the test failed. Users store it, so it has no run-time values. */
    String check() {
        String place = chain.stream()
                .flatMap(this::frames)
                .findFirst()
                .map(Failure::source)
                .orElse(testClass.getSimpleName());
        return chain.get(0).getClass().getSimpleName() + " at " + place;
    }

    /** Omits generated classes, such as mocks, which have no line numbers. */
    private Stream<StackTraceElement> frames(Throwable error) {
        return Arrays.stream(error.getStackTrace())
                .filter(frame -> frame.getLineNumber() > 0 && owners.contains(topLevel(frame.getClassName())));
    }

    private static String source(StackTraceElement frame) {
        String file = frame.getClassName().replaceFirst("[^.]*$", "").replace('.', '/') + frame.getFileName();
        for (String root : List.of("src/test/java", "src/test/kotlin")) {
            try {
                List<String> lines = Files.readAllLines(Path.of(root, file));
                if (frame.getLineNumber() <= lines.size()) {
                    return unwrap(lines.subList(frame.getLineNumber() - 1, lines.size()));
                }
            } catch (IOException | InvalidPathException unreadable) {
                // The source is elsewhere.
            }
        }
        return frame.getFileName() + ":" + frame.getLineNumber();
    }

    /** Returns the first line with its wrapped arguments, because {@code assertEquals(} alone identifies nothing. */
    private static String unwrap(List<String> lines) {
        String code = "";
        for (String line : lines) {
            code += (code.endsWith(",") ? " " : "") + line.strip();
            if (!code.endsWith("(") && !code.endsWith(",")) {
                break;
            }
        }
        return code;
    }

    private static String topLevel(String className) {
        return className.replaceFirst("\\$.*", "");
    }

    private static String cut(String text, int charsMax) {
        return text.length() <= charsMax ? text : text.substring(0, charsMax - 3) + "...";
    }
}
