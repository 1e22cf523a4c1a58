package streamkeeper;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.Map;

/**
 * An application that runs as a process. {@link #stop}, {@link #kill} and {@link #start} throw an
 * {@link IllegalStateException} if it has exited with an error that {@link #waitForExit} has not returned.
 */
public final class ApplicationProcess implements AutoCloseable {
    private final Streamkeeper server;
    private final Process supervisor;
    private final String path;

    ApplicationProcess(Streamkeeper server, String binary, String token, ApplicationCommand command) {
        this.server = server;
        try {
            ProcessBuilder builder = BrokerProcess.command(binary, command.supervisorArguments(server.http()));
            builder.environment().putAll(command.environment);
            builder.environment().put("STREAMKEEPER_HTTP_TOKEN", token == null ? "" : token);
            supervisor = builder.start();
            String line = new BufferedReader(new InputStreamReader(supervisor.getInputStream(), UTF_8)).readLine();
            if (line == null) {
                throw new IllegalStateException(new String(supervisor.getErrorStream().readAllBytes(), UTF_8).strip());
            }
            path = "/test/v1/applications/" + Json.parseObject(line).get("id");
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /**
     * Sends SIGTERM, and waits for the exit.
     *
     * @return the exit code
     */
    public int stop() {
        return exitCode("POST", "/stop");
    }

    /** Sends SIGKILL, and waits for the exit. */
    public void kill() {
        exitCode("POST", "/kill");
    }

    /** Starts the application again. */
    public void start() {
        server.request("POST", path + "/start", Map.of());
    }

    /**
     * Waits until the application exits by itself.
     *
     * @param timeout how long to wait
     * @return the exit code
     */
    public int waitForExit(Duration timeout) {
        return exitCode("GET", "/wait?timeout_ms=" + timeout.toMillis());
    }

    /** Kills the application for good. {@link StreamkeeperExtension} calls this after the test. */
    @Override
    public void close() {
        try {
            supervisor.getOutputStream().close();
        } catch (IOException alreadyExited) {
            // The pipe is closed either way.
        }
        supervisor.onExit().join();
    }

    private int exitCode(String method, String operation) {
        return ((Long) server.request(method, path + operation, Map.of()).get("exit_code")).intValue();
    }
}
