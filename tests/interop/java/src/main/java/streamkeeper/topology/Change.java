package streamkeeper.topology;

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import streamkeeper.topology.Model.Batch;
import streamkeeper.topology.Pipeline.Names;

/** The truth about replacing one release with another: what it touches, and what each output must be afterwards. */
final class Change {
    private final Release before;
    private final Release after;
    private final Layout oldLayout;
    private final Layout newLayout;

    Change(Release before, Release after, Namespace namespace) {
        this.before = before;
        this.after = after;
        oldLayout = new Layout(before, namespace);
        newLayout = new Layout(after, namespace);
    }

    /** The pipelines of both releases. */
    List<Pipeline> pipelines() {
        List<Pipeline> pipelines = new ArrayList<>(after.pipelines());
        before.pipelines().stream().filter(old -> after.find(old.id()).isEmpty()).forEach(pipelines::add);
        return pipelines;
    }

    /** The topics of which a warning about this output must name one. */
    Set<String> topics(Pipeline pipeline) {
        Set<String> topics = new TreeSet<>(oldLayout.topics(pipeline));
        topics.addAll(newLayout.topics(pipeline));
        return topics;
    }

    boolean keepsNames() {
        return before.pipelines().stream().allMatch(old -> oldLayout.names(old).equals(newLayout.names(old)));
    }

    /** Whether an unnamed store is added among unnamed ones. Added last, it looks like one that takes another's name. */
    boolean addsAmbiguousName() {
        return after.find(Generator.ADDED_ID)
            .filter(added -> added.names().equals(Names.GENERATED) && before.sourceTopics().contains(added.inputTopic()))
            .isPresent() && before.pipelines().stream().anyMatch(old -> old.names().equals(Names.GENERATED));
    }

    boolean touches(Pipeline pipeline) {
        return !before.find(pipeline.id()).equals(after.find(pipeline.id()))
            || !oldLayout.topics(pipeline).equals(newLayout.topics(pipeline));
    }

    /** Whether these are the right last values of a pipeline's output. */
    boolean isRight(Pipeline pipeline, Map<String, Long> found) {
        Optional<Pipeline> old = before.find(pipeline.id());
        if (after.find(pipeline.id()).isEmpty()) {
            // A removed pipeline misses the backlog of a repartition topic that others go on reading.
            boolean isTopicKept = !Collections.disjoint(oldLayout.repartitionTopics(pipeline), newLayout.repartitionTopics());
            return found.equals(Model.output(before, pipeline, List.of(Batch.FIRST, Batch.BACKLOG)))
                || isTopicKept && found.equals(Model.output(before, pipeline, List.of(Batch.FIRST)));
        }
        // A new store on an old source starts at the committed offsets.
        boolean startsLate = old.isEmpty() && before.sourceTopics().contains(pipeline.inputTopic());
        Map<String, Long> expected = Model.output(after, pipeline, startsLate ? List.of(Batch.LAST) : Model.ALL);
        boolean hasOldKeys = old.isPresent() && old.get().operation() != pipeline.operation();
        return hasOldKeys ? found.entrySet().containsAll(expected.entrySet()) : found.equals(expected);
    }
}
