package streamkeeper.topology;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.stream.Stream;

/** What the explain route says about a topology change. */
record Diagnosis(String summary, List<String> stateChanges, List<String> steps, List<String> commands) {
    private static final ObjectMapper JSON = new ObjectMapper();

    /** Returns the group's diagnosis of this kind, or an empty one. */
    static Diagnosis fetch(String http, String group, String kind) throws IOException {
        try (InputStream body = URI.create("http://" + http + "/groups/" + group + "/explain").toURL().openStream()) {
            for (JsonNode diagnosis : JSON.readTree(body).path("diagnoses")) {
                if (diagnosis.required("kind").asText().equals(kind)) {
                    return parse(diagnosis);
                }
            }
        }
        return new Diagnosis("", List.of(), List.of(), List.of());
    }

    boolean warnsAbout(Collection<String> topics) {
        return stateChanges.stream()
            .flatMap(line -> Stream.of(line.split("[^\\w-]+")))
            .anyMatch(topics::contains);
    }

    boolean hasStep(String prefix) {
        return steps.stream().anyMatch(step -> step.startsWith(prefix));
    }

    boolean suggestsOverride() {
        return steps.stream().anyMatch(step -> step.contains("override"));
    }

    /** Runs the printed commands in a shell, where {@code streamkeeper} stands for {@code binary}. */
    void runCommands(String binary) throws Exception {
        for (String command : commands) {
            if (command.contains("delete") || command.contains("topology.override")) {
                throw new AssertionError("a step prints a dangerous command: " + command);
            }
            String script = "streamkeeper() { \"$0\" \"$@\"; }; " + command;
            Process shell = new ProcessBuilder("sh", "-c", script, binary).redirectErrorStream(true).start();
            String output = new String(shell.getInputStream().readAllBytes(), UTF_8);
            if (shell.waitFor() != 0) {
                throw new AssertionError(command + " failed: " + output);
            }
        }
    }

    @Override
    public String toString() {
        return String.join("\n    ", Stream.of(List.of(summary), stateChanges, steps, commands).flatMap(List::stream).toList());
    }

    private static Diagnosis parse(JsonNode diagnosis) {
        List<String> stateChanges = new ArrayList<>();
        diagnosis.path("state_changes").forEach(line -> stateChanges.add(line.asText()));
        JsonNode steps = diagnosis.path("steps");
        List<String> commands = steps.findValues("command").stream().filter(JsonNode::isTextual).map(JsonNode::asText).toList();
        return new Diagnosis(diagnosis.required("summary").asText(), stateChanges, steps.findValuesAsText("text"), commands);
    }
}
