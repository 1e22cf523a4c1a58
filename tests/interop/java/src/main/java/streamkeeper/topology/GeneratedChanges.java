package streamkeeper.topology;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.stream.LongStream;
import java.util.stream.Stream;
import org.apache.kafka.common.utils.Utils;

/**
 * Deploys edits to generated Kafka Streams applications, and checks the broker's verdicts against their output.
 *
 * <p>Prints each seed's outcome, and then {@code TALLY} with the count of each outcome. An edit is "invisible" if the broker
 * receives the same topology as before. Failed seeds are printed in detail, and with {@code -Dverbose=true} all are.
 */
public final class GeneratedChanges {
    /** A broker or gateway, and the executable for the commands that it prints. */
    record Server(String binary, String bootstrap, String http) {}

    private static final int CONCURRENT_SEEDS = 5;
    private static final String FAILED = "FAILED";

    private GeneratedChanges() {}

    public static void main(String[] args) {
        if (args.length != 4) {
            System.err.println("usage: GeneratedChanges BINARY BOOTSTRAP HTTP (COUNT | START..END | SEED,SEED,...)");
            System.exit(2);
        }
        // Many instances are meant to fail, and their stack traces would bury the results.
        System.getProperties().putIfAbsent("org.slf4j.simpleLogger.defaultLogLevel", "off");
        boolean ok = false;
        try {
            Map<String, Integer> tally = runAll(new Server(args[0], args[1], args[2]), seeds(args[3]));
            System.out.println("TALLY " + tally);
            ok = !tally.isEmpty() && !tally.containsKey(FAILED);
        } catch (Exception error) {
            error.printStackTrace();
        }
        Runtime.getRuntime().halt(ok ? 0 : 1);
    }

    private static LongStream seeds(String text) {
        if (text.contains(",")) {
            return Stream.of(text.split(",")).mapToLong(Long::parseLong);
        }
        String[] bounds = (text.contains("..") ? text : "0.." + text).split("\\.\\.");
        return LongStream.range(Long.parseLong(bounds[0]), Long.parseLong(bounds[1]));
    }

    private static Map<String, Integer> runAll(Server server, LongStream seeds) throws Exception {
        ExecutorService pool = Executors.newFixedThreadPool(CONCURRENT_SEEDS);
        Map<String, Integer> tally = new TreeMap<>();
        for (Future<String> outcome : seeds.mapToObj(seed -> pool.submit(() -> run(server, seed))).toList()) {
            tally.merge(outcome.get(), 1, Integer::sum);
        }
        return tally;
    }

    private static String run(Server server, long seed) throws IOException {
        List<Object> trace = new ArrayList<>();
        Path dir = Files.createTempDirectory("seed" + seed + "-");
        String outcome = FAILED;
        try (Broker broker = new Broker(server.bootstrap())) {
            outcome = new Deployment(server, broker, seed, dir, trace).run();
        } catch (Exception | AssertionError error) {
            trace.add(error);
        }
        StringBuilder report = new StringBuilder("seed " + seed + ", " + Generator.generate(seed).edit() + ": " + outcome);
        if (outcome.equals(FAILED) || Boolean.getBoolean("verbose")) {
            trace.forEach(entry -> report.append("\n  ").append(entry));
        }
        System.out.println(report);
        Utils.delete(dir.toFile());
        return outcome;
    }
}
