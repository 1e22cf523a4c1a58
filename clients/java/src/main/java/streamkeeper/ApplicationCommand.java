package streamkeeper;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** Describes an application for {@link Streamkeeper#run}. */
public final class ApplicationCommand {
    final Map<String, String> environment = new HashMap<>();
    private final List<String> words;
    private Path directory;
    private boolean restartsOnFailure;

    /**
     * Describes an application.
     *
     * @param words the program and its arguments
     */
    public ApplicationCommand(String... words) {
        this.words = List.of(words);
    }

    /**
     * Adds a variable to the environment that the application inherits.
     *
     * @param name the variable's name
     * @param value the variable's value
     * @return this command
     */
    public ApplicationCommand env(String name, String value) {
        environment.put(name, value);
        return this;
    }

    /**
     * Sets the working directory.
     *
     * @param path the directory
     * @return this command
     */
    public ApplicationCommand directory(Path path) {
        directory = path;
        return this;
    }

    /**
     * Starts the application again if it exits with an error.
     *
     * @return this command
     */
    public ApplicationCommand restartOnFailure() {
        restartsOnFailure = true;
        return this;
    }

    List<String> supervisorArguments(String http) {
        List<String> arguments = new ArrayList<>(List.of("supervise", "--http=" + http));
        if (directory != null) {
            arguments.add("--dir=" + directory.toAbsolutePath());
        }
        if (restartsOnFailure) {
            arguments.add("--restart-on-failure");
        }
        arguments.add("--");
        arguments.addAll(words);
        return arguments;
    }
}
