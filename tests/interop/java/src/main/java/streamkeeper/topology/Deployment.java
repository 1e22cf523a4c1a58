package streamkeeper.topology;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import streamkeeper.topology.Model.Batch;
import streamkeeper.topology.Pipeline.Routing;

/** Deploys one seed's edit halfway through the input, and checks the broker's verdict against the output. */
final class Deployment {
    private static final String UNSAFE = "The changed topology may lose or mix data.";
    private static final Pattern OVERRIDE = Pattern.compile("(streams\\.topology\\.override)=(\\p{XDigit}+)");

    private final GeneratedChanges.Server server;
    private final Broker broker;
    private final Scenario scenario;
    private final Path dir;
    private final List<Object> trace;
    private final Set<String> sources = new TreeSet<>();
    private Namespace namespace;
    private Instance instance;

    Deployment(GeneratedChanges.Server server, Broker broker, long seed, Path dir, List<Object> trace) {
        this.server = server;
        this.broker = broker;
        this.dir = dir;
        this.trace = trace;
        scenario = Generator.generate(seed);
        namespace = new Namespace(seed);
        sources.addAll(scenario.before().sourceTopics());
        sources.addAll(scenario.after().sourceTopics());
        trace.add(scenario);
    }

    /** Returns the outcome for the tally, or throws if the broker broke a promise. */
    String run() throws Exception {
        try {
            runOldRelease();
            return deploy();
        } finally {
            if (instance != null) {
                instance.stop();
            }
        }
    }

    private void runOldRelease() throws Exception {
        broker.createTopics(sources.stream().map(namespace::source).toList());
        createOutputs();
        produce(Batch.FIRST);
        start(scenario.before(), true);
        if (scenario.leavesBacklog()) {
            List<String> topics = oldRepartitionTopics();
            instance.drain();
            Backlog.HIDDEN_TOPICS.addAll(topics);
            produce(Batch.BACKLOG);
            instance.awaitSources();
            instance.stop();
            Backlog.HIDDEN_TOPICS.removeAll(topics);
            check(topics.isEmpty() || broker.hasUnread(group(), topics), "the old release left no backlog");
        } else {
            produce(Batch.BACKLOG);
            instance.drain();
            instance.stop();
        }
        check(instance.failure().isEmpty(), "the old release failed: " + instance.failure());
    }

    private String deploy() throws Exception {
        Change change = changeTo(scenario.after());
        boolean isHarmless = scenario.edit().onlyAdds() && change.keepsNames() && !change.addsAmbiguousName();
        var oldTopology = Set.copyOf(broker.describe(group()).subtopologies());
        if (!scenario.startsDisabled()) {
            broker.setGroupConfig(group(), "streams.topology.updates", "when-empty");
        }
        offer(scenario.after());
        if (scenario.startsDisabled() && instance.failure().contains("Topology updates are not supported yet.")) {
            rejection();
            offer(scenario.after());
        }
        if (isRejected()) {
            Diagnosis rejection = rejection();
            check(!isHarmless, "a harmless edit was rejected");
            return react(rejection);
        }

        Diagnosis diagnosis = explain("topology_accepted");
        check(diagnosis.stateChanges().isEmpty(), "an unsafe edit was accepted without an override");
        boolean isRight = finish(change).isEmpty();
        boolean isVisible = !oldTopology.equals(Set.copyOf(broker.describe(group()).subtopologies()));
        check(isRight || !isHarmless, "the output is wrong after a harmless edit");
        check(isRight || !isVisible, "a visible edit was accepted, and the output is wrong");
        if (!isVisible) {
            return isRight ? "invisible and right" : "invisible and wrong";
        }
        return isHarmless ? "accepted (harmless)" : "accepted";
    }

    private String react(Diagnosis rejection) throws Exception {
        return switch (scenario.reaction()) {
            case FOLLOW_STEPS -> followSteps(rejection);
            case OVERRIDE -> override(rejection);
            case NEW_APPLICATION_ID -> useNewApplicationId(rejection, "new application.id");
            case ROLL_BACK -> {
                offer(scenario.before());
                yield finishExactly(changeTo(scenario.before()), "rollback");
            }
        };
    }

    private String followSteps(Diagnosis rejection) throws Exception {
        Remedies remedies = new Remedies(scenario, namespace);
        if (rejection.hasStep("Drain")) {
            remedies.used.add("drain");
            start(scenario.before(), true);
            instance.drain();
            instance.stop();
            check(instance.failure().isEmpty(), "the old release cannot drain: " + instance.failure());
        }
        Optional<Release> corrected = remedies.apply(scenario.after(), rejection);
        if (corrected.isEmpty()) {
            return useNewApplicationId(rejection, "new application.id as the last resort");
        }
        trace.add(corrected.get());
        offer(corrected.get());
        if (isRejected()) {
            // Only the developer knows whether the remaining effects are harmless.
            Diagnosis repeated = rejection();
            boolean isAllDone = !repeated.hasStep("Drain") && remedies.apply(corrected.get(), repeated).equals(corrected);
            check(isAllDone && repeated.suggestsOverride(), "the change was rejected again after the printed steps");
            if (!remedies.keepsState(corrected.get())) {
                return useNewApplicationId(repeated, "new application.id as the last resort");
            }
            remedies.used.add("override");
            offerWithOverride(corrected.get(), repeated);
        }
        return finishExactly(changeTo(corrected.get()), String.join(", ", remedies.used));
    }

    private String override(Diagnosis rejection) throws Exception {
        offerWithOverride(scenario.after(), rejection);
        Diagnosis accepted = explain("topology_accepted");
        Change change = changeTo(scenario.after());
        List<Pipeline> wrong = finish(change);
        checkWarned(change, wrong, rejection);
        checkWarned(change, wrong, accepted);
        return wrong.isEmpty() ? "overridden and right" : "overridden and wrong";
    }

    private String useNewApplicationId(Diagnosis rejection, String remedy) throws Exception {
        check(rejection.hasStep("If the change cannot be made safe"), "no step suggests a new application.id");
        namespace = namespace.withNewApplicationId();
        createOutputs();
        offer(scenario.after());
        return finishExactly(new Change(scenario.after(), scenario.after(), namespace), remedy);
    }

    private String finishExactly(Change change, String remedy) throws Exception {
        explain("topology_accepted");
        check(finish(change).isEmpty(), "the output is wrong after the remedy: " + remedy);
        return "rejected (" + remedy + ")";
    }

    /** Processes the rest of the input, and returns the pipelines with wrong output: all of them, if the instance fails. */
    private List<Pipeline> finish(Change change) throws Exception {
        produce(Batch.LAST);
        instance.drain();
        instance.stop();
        if (!instance.failure().isEmpty()) {
            trace.add("the instance failed: " + instance.failure());
            return change.pipelines();
        }
        List<Pipeline> wrong = new ArrayList<>();
        for (Pipeline pipeline : change.pipelines()) {
            Map<String, Long> found = broker.lastValues(namespace.topic(pipeline.outputTopic()));
            if (!change.isRight(pipeline, found)) {
                trace.add(pipeline.outputTopic() + " is wrong: " + found);
                wrong.add(pipeline);
            }
        }
        return wrong;
    }

    private void checkWarned(Change change, List<Pipeline> wrong, Diagnosis diagnosis) {
        if (instance.failure().isEmpty()) {
            wrong.stream().map(change::topics).forEach(topics -> check(diagnosis.warnsAbout(topics), "no warning names any of " + topics));
        } else {
            // One broken store stops the other outputs too.
            boolean isWarned = wrong.stream().filter(change::touches).map(change::topics).anyMatch(diagnosis::warnsAbout);
            check(isWarned, "the instance failed without a warning about an edited pipeline");
        }
    }

    /** Stops the rejected instance, and returns the explanation. */
    private Diagnosis rejection() throws Exception {
        instance.stop();
        Diagnosis rejection = explain("topology_rejected");
        check(!rejection.steps().isEmpty(), "the rejection has no steps");
        check(!rejection.hasStep("Drain") || broker.hasUnread(group(), oldRepartitionTopics()), "a drained topic is reported as lagging");
        return rejection;
    }

    /** Fetches a diagnosis and runs its commands. */
    private Diagnosis explain(String kind) throws Exception {
        Diagnosis diagnosis = Diagnosis.fetch(server.http(), group(), kind);
        trace.add(diagnosis);
        diagnosis.runCommands(server.binary());
        return diagnosis;
    }

    private void offer(Release release) throws Exception {
        start(release, scenario.keepsLocalState());
    }

    private void offerWithOverride(Release release, Diagnosis rejection) throws Exception {
        Matcher setting = OVERRIDE.matcher(instance.failure());
        check(setting.find() && rejection.summary().contains(setting.group()), "the error and the summary lack a common override");
        broker.setGroupConfig(group(), setting.group(1), setting.group(2));
        offer(release);
        check(!isRejected(), "the override was not accepted: " + instance.failure());
    }

    private void start(Release release, boolean usesOldState) throws Exception {
        instance = new Instance(broker, namespace, release, scenario.isExactlyOnce(), dir.resolve(usesOldState ? "old" : "new"));
        instance.start();
    }

    private void produce(Batch batch) throws Exception {
        List<Pipeline> pipelines = changeTo(scenario.after()).pipelines();
        for (String topic : sources) {
            // The right side of a join must be partitioned like the left side's repartition topic.
            boolean needsJavaPartitioner = pipelines.stream()
                .anyMatch(pipeline -> pipeline.sideTopic().equals(topic) && pipeline.routing() != Routing.DIRECT);
            broker.produce(namespace.source(topic), Model.events(topic, List.of(batch)), scenario.usesCrc32() && !needsJavaPartitioner);
        }
    }

    private void createOutputs() throws Exception {
        broker.createTopics(IntStream.rangeClosed(0, Generator.ADDED_ID).mapToObj(id -> namespace.topic("output" + id)).toList());
    }

    private Change changeTo(Release release) {
        return new Change(scenario.before(), release, namespace);
    }

    private List<String> oldRepartitionTopics() {
        return new Layout(scenario.before(), namespace).repartitionTopics();
    }

    private boolean isRejected() {
        return instance.failure().contains(UNSAFE);
    }

    private String group() {
        return namespace.applicationId();
    }

    private static void check(boolean condition, String problem) {
        if (!condition) {
            throw new AssertionError(problem);
        }
    }
}
