package streamkeeper;

import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;

/** A broker that runs as a child process. */
final class BrokerProcess {
    private static final int STOP_SECONDS = 10;

    final Map<String, Object> readyLine;
    private final Process process;

    /** Starts the broker and waits until it is ready. */
    BrokerProcess(String binary, List<String> arguments) {
        try {
            process = launch(binary, arguments);
            BufferedReader output =
                    new BufferedReader(new InputStreamReader(process.getInputStream(), StandardCharsets.UTF_8));
            StringBuilder startupLog = new StringBuilder();
            String line = output.readLine();
            while (line != null && !line.startsWith("{\"ready\":true")) {
                startupLog.append(line).append('\n');
                line = output.readLine();
            }
            if (line == null) {
                int code = process.onExit().join().exitValue();
                throw new IllegalStateException("streamkeeper exited with code " + code + " before it was ready: "
                        + startupLog.toString().strip());
            }
            readyLine = Json.parseObject(line);
            System.err.print(startupLog);
            Thread log = new Thread(() -> output.lines().forEach(System.err::println), "streamkeeper log");
            log.setDaemon(true);
            log.start();
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    void stop() {
        try {
            process.getOutputStream().close();
        } catch (IOException alreadyExited) {
            // The pipe is closed either way.
        }
        // On Windows, this would kill the broker before it deletes its data. There, the end of its input stops it.
        if (process.supportsNormalTermination()) {
            process.toHandle().destroy();
        }
        process.onExit().completeOnTimeout(process, STOP_SECONDS, TimeUnit.SECONDS).join();
        process.destroyForcibly();
    }

    /** By default, Java on Windows does not escape the quotes in an argument, so the broker would not receive them. */
    private static String escapeQuotes(String argument) {
        boolean isEscapedByJava = File.separatorChar == '/'
                || "false".equalsIgnoreCase(System.getProperty("jdk.lang.Process.allowAmbiguousCommands"));
        return isEscapedByJava ? argument : argument.replaceAll("(\\\\*)\"", "$1$1\\\\\"");
    }

    /** Without {@code binary}, the command runs the bundled or installed one. */
    static ProcessBuilder command(String binary, List<String> arguments) throws IOException {
        String path = binary == null || binary.isEmpty() ? BundledBinary.command() : binary;
        List<String> command = new ArrayList<>(List.of(path));
        arguments.forEach(argument -> command.add(escapeQuotes(argument)));
        return new ProcessBuilder(command);
    }

    private static Process launch(String binary, List<String> arguments) throws IOException {
        ProcessBuilder builder = command(binary, arguments).redirectErrorStream(true);
        builder.environment().putIfAbsent("STREAMKEEPER_LOG", "warn");
        try {
            return builder.start();
        } catch (IOException error) {
            String advice = ": `cargo install --locked --path .` in a Streamkeeper checkout installs the binary; "
                    + "to use one that is not on the PATH, set STREAMKEEPER_BINARY";
            throw new IllegalStateException(error.getMessage() + advice, error);
        }
    }
}
