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
import java.util.TreeSet;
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

    /**
     * Identifies where the test failed. Users store it, so it has no run-time values. Each further failure, as of
     * {@code assertAll}, a teardown or another thread, has its own line, so that an accepted one cannot hide it.
     */
    String check() {
        Throwable thrown = chain.get(0);
        Throwable located = chain.stream()
                .filter(error -> frames(error).findAny().isPresent())
                .findFirst()
                .orElse(thrown);
        String mainPlace = place(located);
        Set<String> lines = new TreeSet<>();
        lines.add(thrown.getClass().getSimpleName() + " at " + mainPlace);
        for (Throwable error : chain) {
            if (frames(error).findAny().isPresent() && !place(error).equals(mainPlace)) {
                lines.add(error.getClass().getSimpleName() + " at " + place(error));
            }
            addSuppressed(error, lines, new HashSet<>());
        }
        return String.join("\n", lines);
    }

    /** Follows nested calls of {@code assertAll}. */
    private void addSuppressed(Throwable error, Set<String> lines, Set<Throwable> seen) {
        for (Throwable other : error.getSuppressed()) {
            if (seen.add(other)) {
                lines.add(other.getClass().getSimpleName() + " at " + place(other));
                addSuppressed(other, lines, seen);
            }
        }
    }

    /** The callers tell two uses of one helper apart. */
    private String place(Throwable error) {
        return frames(error)
                .map(Failure::source)
                .distinct()
                .reduce((inner, caller) -> caller + " > " + inner)
                .orElse(testClass.getSimpleName());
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
                    return statement(lines, frame.getLineNumber() - 1);
                }
            } catch (IOException | InvalidPathException unreadable) {
                // The source is elsewhere.
            }
        }
        return frame.getFileName() + ":" + frame.getLineNumber();
    }

    /** Returns a line with the start of its call chain and its wrapped arguments. */
    private static String statement(List<String> lines, int index) {
        String code = "";
        for (int start = index; start > 0 && lines.get(start).strip().startsWith("."); start--) {
            code = lines.get(start - 1).strip() + code;
        }
        for (String line : lines.subList(index, lines.size())) {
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
