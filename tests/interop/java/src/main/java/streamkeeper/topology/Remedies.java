package streamkeeper.topology;

import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import org.apache.kafka.streams.errors.TopologyException;
import streamkeeper.topology.Pipeline.Names;
import streamkeeper.topology.Pipeline.Routing;

/** Changes a rejected release as the printed steps say, like a developer who knows the application and its producers. */
final class Remedies {
    private static final List<String> STEPS_WITHOUT_EDIT = List.of(
        "Drain", "Let the group accept", "Stop all instances", "Start the application",
        "If it is rejected again", "If the change cannot be made safe");

    /** The remedies used so far, for the tally. */
    final Set<String> used = new TreeSet<>();
    private final Scenario scenario;
    private final Namespace namespace;
    private final Layout oldLayout;

    Remedies(Scenario scenario, Namespace namespace) {
        this.scenario = scenario;
        this.namespace = namespace;
        oldLayout = new Layout(scenario.before(), namespace);
    }

    /** Returns the corrected release, or nothing if only a new application id helps. */
    Optional<Release> apply(Release rejected, Diagnosis diagnosis) {
        Release release = rejected;
        for (String step : diagnosis.steps()) {
            if (step.startsWith("Give every store and repartition topic the name that it has now")
                || step.startsWith("Keep the source and repartition topics")) {
                release = note("old optimization", release, release.withOptimization(scenario.before().isOptimized()));
                release = note("old names", release, keepNames(release));
            } else if (step.startsWith("Give a store whose type")) {
                release = note("second store", release, addStoreOfNewType(release));
            } else if (step.startsWith("Give each new store")) {
                release = note("new name", release, nameNewStore(release));
            } else if (STEPS_WITHOUT_EDIT.stream().noneMatch(step::startsWith)) {
                throw new AssertionError("unknown step: " + step);
            }
        }
        try {
            Dsl.build(release, namespace);
            return Optional.of(release);
        } catch (TopologyException error) {
            // Without optimization, two aggregations cannot both keep the name of a merged repartition topic.
            return Optional.empty();
        }
    }

    private Release note(String remedy, Release from, Release to) {
        if (!from.equals(to)) {
            used.add(remedy);
        }
        return to;
    }

    private Release keepNames(Release rejected) {
        // A generated name could collide with a kept one.
        Release release = nameNewStore(rejected);
        for (Pipeline pipeline : rejected.pipelines()) {
            if (pipeline.id() != Generator.ADDED_ID) {
                Names old = oldLayout.names(pipeline);
                String repartition = old.repartition() == null ? "added" + pipeline.id() : old.repartition();
                release = release.replace(pipeline.with(new Names(old.stores(), repartition)));
            }
        }
        return release;
    }

    private static Release nameNewStore(Release release) {
        return release.find(Generator.ADDED_ID).map(added -> release.replace(added.with(Names.of("added")))).orElse(release);
    }

    /** Keeps the old store for now, and adds the changed one with a new name and its own output. */
    private Release addStoreOfNewType(Release release) {
        for (Pipeline old : scenario.before().pipelines()) {
            Pipeline changed = release.find(old.id()).orElse(old);
            if (changed.operation() != old.operation()) {
                Routing routing = old.routing().changesKeys() ? Routing.REKEYED : old.routing();
                Pipeline added = new Pipeline(Generator.ADDED_ID, old.input(), changed.operation(), routing, 0, Names.of("added"));
                return release.replace(changed.with(old.operation())).append(added);
            }
        }
        return release;
    }

    /** Whether every remaining store keeps its name and the partitions of its keys, which only the developer knows. */
    boolean keepsState(Release release) {
        Layout layout = new Layout(release, namespace);
        for (Pipeline old : scenario.before().pipelines()) {
            Optional<Pipeline> kept = release.find(old.id());
            if (kept.isPresent()) {
                boolean movesKeys = scenario.usesCrc32() && kept.get().routing() != old.routing();
                if (movesKeys || !layout.names(old).stores().equals(oldLayout.names(old).stores())) {
                    return false;
                }
            }
        }
        return true;
    }
}
