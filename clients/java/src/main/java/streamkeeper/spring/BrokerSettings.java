package streamkeeper.spring;

import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import streamkeeper.Streamkeeper;

/** Translates the settings of Spring's embedded broker to those of a fixture. */
final class BrokerSettings {
    private static final int PORT_MAX = 65_535;

    private final Map<String, String> settings = new TreeMap<>();
    private int port;

    /** Reports an option that cannot have the effect that it has with Spring's broker. */
    static void warn(String message) {
        System.err.println("Streamkeeper: @EmbeddedKafka: " + message);
    }

    void put(String name, String value) {
        settings.put(name, value.strip());
    }

    void port(int number) {
        port = checkedPort("ports", String.valueOf(number));
    }

    /**
     * Configures the fixture.
     *
     * @param takenPorts the ports of this JVM's other embedded brokers
     */
    void applyTo(Streamkeeper fixture, int partitions, Set<Integer> takenPorts) {
        Map<String, String> all = new TreeMap<>(settings);
        all.putIfAbsent("num.partitions", String.valueOf(partitions));
        for (String name : List.of("log.dir", "log.dirs")) {
            if (all.remove(name) != null) {
                warn(name + " has no effect: the data is in a temporary directory, which is deleted afterwards");
            }
        }
        // Kafka has dropped the setting `port`, but many tests still have it.
        int settingPort = checkedPort("port", all.getOrDefault("port", "0"));
        all.remove("port");
        if (port != 0 && settingPort != 0 && port != settingPort) {
            warn("port=" + settingPort + " has no effect, because ports is set");
        }
        int wantedPort = port == 0 ? settingPort : port;
        if (all.containsKey("listeners")) {
            useListeners(all, wantedPort);
            // With another Kafka, the first setting is the reason for a skip. It must be one that the test has set.
            fixture.setting("listeners", all.remove("listeners"));
            fixture.listen("");
        } else {
            fixture.listen("127.0.0.1:" + availablePort(wantedPort, takenPorts));
        }
        all.forEach(fixture::setting);
    }

    private static void useListeners(Map<String, String> all, int wantedPort) {
        String listeners = all.get("listeners");
        if (wantedPort != 0 && !listeners.matches("(?s).*:" + wantedPort + "\\s*(,.*)?")) {
            warn("port " + wantedPort + " is not used, because listeners is set");
        }
        // Spring's KRaft broker predefines the listener names EXTERNAL and CONTROLLER.
        all.putIfAbsent("controller.listener.names", "CONTROLLER");
        all.putIfAbsent(
                "listener.security.protocol.map",
                "EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,"
                        + "SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL");
    }

    /** Spring's KRaft broker ignores the port, so in a passing suite, several cached contexts can name the same one. */
    private static int availablePort(int wantedPort, Set<Integer> takenPorts) {
        if (!takenPorts.contains(wantedPort)) {
            return wantedPort;
        }
        warn("another test's broker still listens on port " + wantedPort + ", so this one uses a free port; "
                + "to release the port, add @DirtiesContext to the other test");
        return 0;
    }

    private static int checkedPort(String option, String text) {
        if (!text.matches("\\d{1,5}") || Integer.parseInt(text) > PORT_MAX) {
            throw new IllegalArgumentException("invalid " + option + " '" + text + "': expected 0 to " + PORT_MAX);
        }
        return Integer.parseInt(text);
    }
}
