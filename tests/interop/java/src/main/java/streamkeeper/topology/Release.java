package streamkeeper.topology;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;

/**
 * One version of a generated application.
 *
 * @param mergedInputs the inputs into which {@link #EXTRA_TOPIC} is merged
 */
record Release(List<Pipeline> pipelines, boolean isOptimized, Set<Integer> mergedInputs) {
    static final String EXTRA_TOPIC = "extra";

    Optional<Pipeline> find(int id) {
        return pipelines.stream().filter(pipeline -> pipeline.id() == id).findFirst();
    }

    Set<String> sourceTopics() {
        Set<String> topics = new TreeSet<>();
        for (Pipeline pipeline : pipelines) {
            topics.add(pipeline.inputTopic());
            if (pipeline.operation().isJoin()) {
                topics.add(pipeline.sideTopic());
            }
        }
        if (!mergedInputs.isEmpty()) {
            topics.add(EXTRA_TOPIC);
        }
        return topics;
    }

    Release replace(Pipeline changed) {
        return with(pipelines.stream().map(pipeline -> pipeline.id() == changed.id() ? changed : pipeline).toList());
    }

    Release remove(Pipeline removed) {
        return with(pipelines.stream().filter(pipeline -> pipeline.id() != removed.id()).toList());
    }

    Release prepend(Pipeline added) {
        return insert(0, added);
    }

    Release append(Pipeline added) {
        return insert(pipelines.size(), added);
    }

    Release withOptimization(boolean isOn) {
        return new Release(pipelines, isOn, mergedInputs);
    }

    private Release insert(int index, Pipeline added) {
        List<Pipeline> changed = new ArrayList<>(pipelines);
        changed.add(index, added);
        return with(changed);
    }

    private Release with(List<Pipeline> changed) {
        return new Release(changed, isOptimized, mergedInputs);
    }
}
