package streamkeeper;

import static streamkeeper.CountingApplication.await;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.LagInfo;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.ThreadMetadata;
import org.apache.kafka.streams.processor.StateRestoreListener;

/**
 * Stops all instances of a Streams application in one zone, and measures how much state the others have to restore.
 *
 * <p>ZONES lists the zone of each instance, as in {@code a,a,b,b,c,c}. The first zone is stopped once every task has a standby
 * that has caught up. Prints {@code OUTAGE from_start=… restored=…}: the number of active tasks that were restored from the
 * start of their changelog, and the number of records restored.
 */
public final class ZoneOutage {
    private static final int TASKS_PER_INSTANCE = 2;
    private static final int KEYS = 5_000;

    private final List<String> zones;
    private final int tasks;
    private final CountingApplication application;
    private final AtomicLong fromStart = new AtomicLong();
    private final AtomicLong restored = new AtomicLong();

    private ZoneOutage(String bootstrap, List<String> zones) {
        this.zones = zones;
        this.tasks = TASKS_PER_INSTANCE * zones.size();
        this.application = new CountingApplication(bootstrap, "zones", tasks, KEYS);
    }

    public static void main(String[] args) {
        if (args.length != 2) {
            System.err.println("usage: ZoneOutage BOOTSTRAP ZONES");
            System.exit(2);
        }
        boolean ok = false;
        try {
            new ZoneOutage(args[0], List.of(args[1].split(","))).run();
            ok = true;
        } catch (Exception | AssertionError error) {
            error.printStackTrace();
        }
        Runtime.getRuntime().halt(ok ? 0 : 1);
    }

    private void run() throws Exception {
        application.createTopics("orders", "counts");
        List<KafkaStreams> all = new ArrayList<>();
        List<KafkaStreams> stopped = new ArrayList<>();
        List<KafkaStreams> surviving = new ArrayList<>();
        for (String zone : zones) {
            StreamsBuilder builder = new StreamsBuilder();
            CountingApplication.count(builder.stream("orders"), "counts");
            KafkaStreams streams = application.instance(
                builder.build(), Map.of("client.tag.zone", zone, "rack.aware.assignment.tags", "zone"));
            all.add(streams);
            if (zone.equals(zones.get(0))) {
                stopped.add(streams);
            } else {
                streams.setGlobalStateRestoreListener(new RestoreCounter());
                surviving.add(streams);
            }
        }
        all.forEach(KafkaStreams::start);
        await("the tasks are balanced and have standbys", () -> isSettled(all));
        application.produce("orders", 1);
        application.awaitCounts("counts", 1);
        await("the standbys have caught up", () -> isSettled(all) && all.stream().allMatch(ZoneOutage::hasNoLag));

        fromStart.set(0);
        restored.set(0);
        // Without a timeout, the instances close in the background and at the same time.
        stopped.forEach(streams -> streams.close(Duration.ZERO));
        await("the other zones run all tasks", () -> surviving.stream().mapToInt(ZoneOutage::activeCount).sum() == tasks);
        application.produce("orders", 1);
        application.awaitCounts("counts", 2);
        System.out.printf("OUTAGE from_start=%d restored=%d%n", fromStart.get(), restored.get());
    }

    private boolean isSettled(List<KafkaStreams> instances) throws Exception {
        boolean isBalanced = instances.stream().allMatch(streams -> activeCount(streams) == TASKS_PER_INSTANCE);
        boolean hasStandbys = instances.stream().mapToInt(ZoneOutage::replicaCount).sum() == 2 * tasks;
        return isBalanced && hasStandbys && application.describe().groupState() == GroupState.STABLE;
    }

    private static int activeCount(KafkaStreams streams) {
        int count = 0;
        for (ThreadMetadata thread : streams.metadataForLocalThreads()) {
            count += thread.activeTasks().size();
        }
        return count;
    }

    private static int replicaCount(KafkaStreams streams) {
        return lags(streams).size();
    }

    private static boolean hasNoLag(KafkaStreams streams) {
        return lags(streams).values().stream().allMatch(lag -> lag.offsetLag() == 0);
    }

    /** Returns the lag of each active and standby task, by partition. */
    private static Map<Integer, LagInfo> lags(KafkaStreams streams) {
        return streams.allLocalStorePartitionLags().getOrDefault("counts", Map.of());
    }

    /** Kafka Streams calls this listener only for active tasks. */
    private final class RestoreCounter implements StateRestoreListener {
        @Override
        public void onRestoreStart(TopicPartition partition, String store, long start, long end) {
            if (start == 0 && end > 0) {
                fromStart.incrementAndGet();
            }
        }

        @Override
        public void onBatchRestored(TopicPartition partition, String store, long end, long count) {
            restored.addAndGet(count);
        }

        @Override
        public void onRestoreEnd(TopicPartition partition, String store, long total) {}
    }
}
