package streamkeeper.topology;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Stream;
import org.apache.kafka.streams.TopologyDescription;
import org.apache.kafka.streams.TopologyDescription.Node;
import streamkeeper.topology.Pipeline.Names;
import streamkeeper.topology.Pipeline.Operation;

/** The stores and topics behind each output of a release, according to Kafka Streams. */
final class Layout {
    private static final String REPARTITION = "-repartition";

    private final List<Node> nodes = new ArrayList<>();
    private final Release release;
    private final Namespace namespace;

    Layout(Release release, Namespace namespace) {
        this.release = release;
        this.namespace = namespace;
        Dsl.build(release, namespace).describe().subtopologies().forEach(subtopology -> nodes.addAll(subtopology.nodes()));
    }

    /** The names in use, whether given or generated. There are none if the release lacks this output. */
    Names names(Pipeline pipeline) {
        String output = namespace.topic(pipeline.outputTopic());
        List<Node> path = nodes.stream()
            .filter(node -> node instanceof TopologyDescription.Sink sink && output.equals(sink.topic()))
            .flatMap(Layout::withAncestors)
            .toList();
        Set<String> stores = new TreeSet<>(Comparator.comparing(Layout::fromGeneratedIndex));
        String repartition = null;
        for (Node node : path) {
            if (node instanceof TopologyDescription.Processor processor) {
                stores.addAll(processor.stores());
            } else if (node instanceof TopologyDescription.Source source) {
                String topic = source.topicSet().iterator().next();
                if (topic.endsWith(REPARTITION)) {
                    repartition = topic.substring(0, topic.length() - REPARTITION.length());
                }
            }
        }
        return new Names(List.copyOf(stores), repartition);
    }

    /** The topics that hold an output's state or its records in transit. */
    Set<String> topics(Pipeline pipeline) {
        Set<String> topics = new TreeSet<>(repartitionTopics(pipeline));
        names(pipeline).stores().forEach(store -> topics.add(namespace.topic(store + "-changelog")));
        if (release.isOptimized() && pipeline.operation() == Operation.STREAM_TABLE) {
            topics.add(namespace.source(pipeline.sideTopic()));
        } else if (release.isOptimized() && pipeline.operation() == Operation.TABLE_TABLE) {
            topics.addAll(List.of(namespace.source(pipeline.inputTopic()), namespace.source(pipeline.sideTopic())));
        }
        return topics;
    }

    List<String> repartitionTopics() {
        return release.pipelines().stream().flatMap(pipeline -> repartitionTopics(pipeline).stream()).distinct().toList();
    }

    List<String> repartitionTopics(Pipeline pipeline) {
        return Stream.ofNullable(names(pipeline).repartition()).map(name -> namespace.topic(name + REPARTITION)).toList();
    }

    private static Stream<Node> withAncestors(Node node) {
        return Stream.concat(Stream.of(node), node.predecessors().stream().flatMap(Layout::withAncestors));
    }

    /** A sort key that puts the left store of a join first. */
    private static String fromGeneratedIndex(String store) {
        return store.replaceFirst(".*-(?=\\d{10})", "");
    }
}
