package streamkeeper.topology;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KGroupedStream;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Repartitioned;
import org.apache.kafka.streams.kstream.StreamJoined;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.processor.StateStore;
import org.apache.kafka.streams.state.Stores;
import org.apache.kafka.streams.state.WindowBytesStoreSupplier;
import streamkeeper.topology.Pipeline.Routing;

/** Builds a release with the Kafka Streams DSL. */
final class Dsl {
    /** Longer than the input's time span, so that no result depends on the order of processing. */
    private static final Duration SPAN = Duration.ofHours(12);

    private final StreamsBuilder builder = new StreamsBuilder();
    private final Map<Integer, KStream<String, Long>> sources = new HashMap<>();
    private final Map<Integer, KStream<String, Long>> rekeyedSources = new HashMap<>();
    private final Release release;
    private final Namespace namespace;

    private Dsl(Release release, Namespace namespace) {
        this.release = release;
        this.namespace = namespace;
    }

    static Topology build(Release release, Namespace namespace) {
        Dsl dsl = new Dsl(release, namespace);
        for (Pipeline pipeline : release.pipelines()) {
            dsl.results(pipeline).to(namespace.topic(pipeline.outputTopic()));
        }
        Properties settings = new Properties();
        settings.put("topology.optimization", release.isOptimized() ? "all" : "none");
        return dsl.builder.build(settings);
    }

    private KStream<String, Long> results(Pipeline pipeline) {
        String name = pipeline.names().store(0);
        return switch (pipeline.operation()) {
            case COUNT -> grouped(pipeline).count(store(name)).toStream();
            case SUM -> grouped(pipeline).aggregate(() -> 0L, (key, value, sum) -> sum + value, store(name)).toStream();
            case REDUCE -> grouped(pipeline).reduce(Math::min, store(name)).toStream();
            case SHORT_WINDOW, LONG_WINDOW -> grouped(pipeline)
                .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofMillis(pipeline.operation().windowMs()), SPAN))
                .count(store(name))
                .toStream((key, count) -> key.key() + "@" + key.window().start());
            case STREAM_TABLE -> keyedByValue(routed(pipeline).join(table(pipeline.sideTopic(), name), Model::pair));
            case TABLE_TABLE -> table(pipeline.inputTopic(), name)
                .join(table(pipeline.sideTopic(), pipeline.names().store(1)), Model::pair)
                .toStream();
            case STREAM_STREAM -> keyedByValue(joinStreams(pipeline));
        };
    }

    private KStream<String, Long> joinStreams(Pipeline pipeline) {
        StreamJoined<String, Long, Long> stores = pipeline.names().stores().isEmpty()
            ? StreamJoined.with(Serdes.String(), Serdes.Long(), Serdes.Long())
            : StreamJoined.with(joinStore(pipeline.names().store(0)), joinStore(pipeline.names().store(1)));
        KStream<String, Long> left = routed(pipeline);
        KStream<String, Long> right = builder.stream(namespace.source(pipeline.sideTopic()));
        return left.join(right, Model::pair, JoinWindows.ofTimeDifferenceWithNoGrace(SPAN), stores);
    }

    private KGroupedStream<String, Long> grouped(Pipeline pipeline) {
        return routed(pipeline).groupByKey(Grouped.as(pipeline.names().repartition()));
    }

    private KStream<String, Long> routed(Pipeline pipeline) {
        KStream<String, Long> source = sources.computeIfAbsent(pipeline.input(), input -> source(pipeline));
        KStream<String, Long> stream = switch (pipeline.routing()) {
            case DIRECT, REPARTITIONED -> source;
            case REKEYED -> rekeyed(source);
            case REKEYED_TOGETHER -> rekeyedSources.computeIfAbsent(pipeline.input(), input -> rekeyed(source));
        };
        for (int filter = 0; filter < pipeline.filterCount(); filter++) {
            stream = stream.filter((key, value) -> value != null);
        }
        // A join adds a suffix to the name of an implicit repartition topic, which could then not keep a generated name.
        boolean isRekeyedJoin = pipeline.operation().isJoin() && pipeline.routing().changesKeys();
        boolean isExplicit = isRekeyedJoin || pipeline.routing() == Routing.REPARTITIONED;
        return isExplicit ? stream.repartition(Repartitioned.as(pipeline.names().repartition())) : stream;
    }

    private KStream<String, Long> source(Pipeline pipeline) {
        KStream<String, Long> stream = builder.stream(namespace.source(pipeline.inputTopic()));
        boolean isMerged = release.mergedInputs().contains(pipeline.input());
        return isMerged ? stream.merge(builder.stream(namespace.source(Release.EXTRA_TOPIC))) : stream;
    }

    private KTable<String, Long> table(String topic, String storeName) {
        return builder.table(namespace.source(topic), store(storeName));
    }

    private static KStream<String, Long> rekeyed(KStream<String, Long> stream) {
        return stream.selectKey((key, value) -> Pipeline.rekey(key));
    }

    private static KStream<String, Long> keyedByValue(KStream<String, Long> stream) {
        return stream.selectKey((key, value) -> value.toString());
    }

    private static <S extends StateStore> Materialized<String, Long, S> store(String name) {
        return name == null ? Materialized.with(Serdes.String(), Serdes.Long()) : Materialized.as(name);
    }

    private static WindowBytesStoreSupplier joinStore(String name) {
        return Stores.persistentWindowStore(name, SPAN.multipliedBy(2), SPAN.multipliedBy(2), true);
    }
}
