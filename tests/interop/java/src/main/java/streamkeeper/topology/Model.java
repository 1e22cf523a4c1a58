package streamkeeper.topology;

import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import streamkeeper.topology.Pipeline.Operation;

/** The input, and the output that it must produce, computed without Kafka Streams. */
final class Model {
    /** The parts of the input. The edit is deployed before the last one. */
    enum Batch { FIRST, BACKLOG, LAST }

    record Event(String key, long value, long timestampMs) {}

    static final List<Batch> ALL = List.of(Batch.values());

    private static final int KEY_COUNT = 8;
    private static final long START_MS = Instant.now().truncatedTo(ChronoUnit.MINUTES).minusSeconds(60).toEpochMilli();

    private Model() {}

    static Long pair(Long left, Long right) {
        return left * 1_000_000 + right;
    }

    /** A topic's records. Values and counts differ between topics, so that mixed state shows. */
    static List<Event> events(String topic, List<Batch> batches) {
        boolean isSide = topic.startsWith("side");
        int salt = Math.floorMod(topic.hashCode(), 997);
        List<Event> events = new ArrayList<>();
        for (Batch batch : batches) {
            // The right side of a join precedes all other input, so later matches depend on the stored state.
            if (isSide && batch != Batch.FIRST) {
                continue;
            }
            int count = isSide ? KEY_COUNT : KEY_COUNT + salt % KEY_COUNT;
            for (int index = 0; index < count; index++) {
                long timestampMs = isSide ? START_MS : START_MS + 3_000 + batch.ordinal() * 1_000 + index;
                events.add(new Event(Integer.toString(index % KEY_COUNT), salt * 1_000 + batch.ordinal() * 100 + index, timestampMs));
            }
        }
        return events;
    }

    /** The last value of each output key after an uninterrupted run on these batches. */
    static Map<String, Long> output(Release release, Pipeline pipeline, List<Batch> batches) {
        List<Event> events = events(pipeline.inputTopic(), batches);
        if (release.mergedInputs().contains(pipeline.input())) {
            events.addAll(events(Release.EXTRA_TOPIC, batches));
        }
        Map<String, Long> side = new TreeMap<>();
        events(pipeline.sideTopic(), ALL).forEach(event -> side.put(event.key(), event.value()));

        Operation operation = pipeline.operation();
        Map<String, Long> output = new TreeMap<>();
        for (Event event : events) {
            String key = pipeline.routing().changesKeys() ? Pipeline.rekey(event.key()) : event.key();
            Long joined = pair(event.value(), side.get(key));
            switch (operation) {
                case COUNT -> output.merge(key, 1L, Long::sum);
                case SUM -> output.merge(key, event.value(), Long::sum);
                case REDUCE -> output.merge(key, event.value(), Math::min);
                case SHORT_WINDOW, LONG_WINDOW -> {
                    long startMs = event.timestampMs() - event.timestampMs() % operation.windowMs();
                    output.merge(key + "@" + startMs, 1L, Long::sum);
                }
                case TABLE_TABLE -> output.put(key, joined);
                case STREAM_TABLE, STREAM_STREAM -> output.put(joined.toString(), joined);
            }
        }
        return output;
    }
}
