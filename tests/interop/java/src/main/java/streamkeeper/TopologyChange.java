package streamkeeper;

import static streamkeeper.CountingApplication.TIMEOUT;
import static streamkeeper.CountingApplication.await;
import static streamkeeper.CountingApplication.count;

import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.KStream;

/**
 * Deploys a second release of an exactly-once application, with one more source topic and one more store, without a reset.
 *
 * <p>Prints {@code REJECTED reason} when the group rejects the release by default, and then allows topology changes. Prints
 * {@code ACCEPTED} as soon as the group has the new topology, and {@code EXACT} if no record was lost or counted twice.
 */
public final class TopologyChange {
    private static final Map<String, String> EXACTLY_ONCE = Map.of("processing.guarantee", "exactly_once_v2");

    private final CountingApplication application;

    private TopologyChange(String bootstrap) {
        this.application = new CountingApplication(bootstrap, "shop", 2, 20);
    }

    public static void main(String[] args) {
        if (args.length != 1) {
            System.err.println("usage: TopologyChange BOOTSTRAP");
            System.exit(2);
        }
        boolean ok = false;
        try {
            new TopologyChange(args[0]).run();
            ok = true;
        } catch (Exception | AssertionError error) {
            error.printStackTrace();
        }
        Runtime.getRuntime().halt(ok ? 0 : 1);
    }

    private void run() throws Exception {
        application.createTopics("orders", "phone-orders", "counts", "new-counts");
        KafkaStreams first = application.instance(firstRelease(), EXACTLY_ONCE);
        first.start();
        application.produce("orders", 5);
        application.awaitCounts("counts", 5);
        stop(first);
        application.produce("orders", 3);
        application.produce("phone-orders", 2);

        System.out.println("REJECTED " + failureOf(application.instance(secondRelease(), EXACTLY_ONCE)));
        allowTopologyChanges();
        KafkaStreams second = application.instance(secondRelease(), EXACTLY_ONCE);
        second.start();
        await("the group has the new topology", this::readsPhoneOrders);
        System.out.println("ACCEPTED");

        application.produce("orders", 1);
        application.awaitCounts("counts", 11);
        stop(second);
        application.awaitCounts("counts", 11);
        // The new store has seen only the records after the first release's committed offsets.
        application.awaitCounts("new-counts", 6);
        System.out.println("EXACT");
    }

    private static Topology firstRelease() {
        StreamsBuilder builder = new StreamsBuilder();
        count(builder.stream("orders"), "counts");
        return builder.build();
    }

    private static Topology secondRelease() {
        StreamsBuilder builder = new StreamsBuilder();
        KStream<String, String> orders = builder.<String, String>stream("orders").merge(builder.stream("phone-orders"));
        count(orders, "counts");
        count(orders, "new-counts");
        return builder.build();
    }

    private void stop(KafkaStreams streams) throws Exception {
        Checks.equal(true, streams.close(TIMEOUT));
        await("the group is empty", () -> application.describe().members().isEmpty());
    }

    /** Starts an instance that must fail, and returns the message of the root cause. */
    private static String failureOf(KafkaStreams streams) throws Exception {
        CompletableFuture<Throwable> failure = new CompletableFuture<>();
        streams.setUncaughtExceptionHandler(error -> {
            failure.complete(error);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        streams.start();
        Throwable cause = failure.get(TIMEOUT.toSeconds(), TimeUnit.SECONDS);
        await("the rejected instance has shut down", () -> streams.state() == KafkaStreams.State.ERROR);
        while (cause.getCause() != null) {
            cause = cause.getCause();
        }
        return cause.getMessage();
    }

    private void allowTopologyChanges() throws Exception {
        ConfigResource group = new ConfigResource(ConfigResource.Type.GROUP, application.id);
        AlterConfigOp set = new AlterConfigOp(new ConfigEntry("streams.topology.updates", "when-empty"), AlterConfigOp.OpType.SET);
        application.admin.incrementalAlterConfigs(Map.of(group, List.of(set))).all().get();
    }

    private boolean readsPhoneOrders() throws Exception {
        return application.describe().subtopologies().stream().anyMatch(part -> part.sourceTopics().contains("phone-orders"));
    }
}
