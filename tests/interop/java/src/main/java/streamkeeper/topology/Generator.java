package streamkeeper.topology;

import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.SplittableRandom;
import streamkeeper.topology.Pipeline.Names;
import streamkeeper.topology.Pipeline.Operation;
import streamkeeper.topology.Pipeline.Routing;
import streamkeeper.topology.Scenario.Edit;
import streamkeeper.topology.Scenario.Reaction;

/** Generates an application and an edit from a seed. Consecutive seeds cycle through the kinds of edits. */
final class Generator {
    /** The id of the pipeline that an edit or a remedy adds. All others are lower. */
    static final int ADDED_ID = 3;

    private static final List<Operation> OPERATIONS = List.of(Operation.values());
    private static final List<Operation> AGGREGATIONS = OPERATIONS.stream().filter(operation -> !operation.isJoin()).toList();

    private final SplittableRandom random;
    private final int namedPercent;

    private Generator(long seed) {
        random = new SplittableRandom(seed);
        namedPercent = pick(List.of(0, 50, 100));
    }

    static Scenario generate(long seed) {
        return new Generator(seed).scenario(Edit.values()[Math.floorMod(seed, Edit.values().length)]);
    }

    private Scenario scenario(Edit edit) {
        while (true) {
            Release before = release();
            Pipeline target = pick(before.pipelines());
            if (isApplicable(edit, before, target)) {
                Release after = apply(edit, before, target);
                return new Scenario(edit, before, after, chance(50), chance(50), chance(50), chance(50), chance(20), reaction());
            }
        }
    }

    private Reaction reaction() {
        if (chance(55)) {
            return Reaction.FOLLOW_STEPS;
        }
        return chance(65) ? Reaction.OVERRIDE : pick(List.of(Reaction.NEW_APPLICATION_ID, Reaction.ROLL_BACK));
    }

    private Release release() {
        List<Pipeline> pipelines = new ArrayList<>();
        int count = pick(List.of(1, 2, 2, 3));
        for (int id = 0; id < count; id++) {
            Pipeline previous = id == 0 ? null : pipelines.get(id - 1);
            if (previous == null || previous.operation() == Operation.TABLE_TABLE || chance(50)) {
                pipelines.add(pipeline(id, id, OPERATIONS));
            } else if (!previous.operation().isJoin() && previous.routing().changesKeys()) {
                pipelines.set(id - 1, previous.with(Routing.REKEYED_TOGETHER));
                pipelines.add(pipeline(id, previous.input(), AGGREGATIONS).with(Routing.REKEYED_TOGETHER));
            } else {
                pipelines.add(pipeline(id, previous.input(), AGGREGATIONS));
            }
        }
        return new Release(pipelines, chance(50), Set.of());
    }

    private Pipeline pipeline(int id, int input, List<Operation> operations) {
        Operation operation = pick(operations);
        boolean isDirect = operation == Operation.TABLE_TABLE || chance(50);
        Routing routing = isDirect ? Routing.DIRECT : pick(List.of(Routing.REPARTITIONED, Routing.REKEYED, Routing.REKEYED));
        return new Pipeline(id, input, operation, routing, 0, chance(namedPercent) ? Names.of("named" + id) : Names.GENERATED);
    }

    private static boolean isApplicable(Edit edit, Release release, Pipeline target) {
        Operation operation = target.operation();
        return switch (edit) {
            case ADD_SOURCE, RENAME_STORE -> true;
            case ADD_FILTERS, ADD_STORE_FIRST, ADD_STORE_LAST, MERGE_SOURCE -> operation != Operation.TABLE_TABLE;
            case REMOVE_STORE -> release.pipelines().size() > 1;
            case REORDER -> target.id() > 0;
            case RENAME_REPARTITION -> target.routing() != Routing.DIRECT;
            // Rerouting one side of a join could break it even in a new application.
            case ADD_REPARTITION -> !operation.isJoin() && target.routing() == Routing.DIRECT;
            case REMOVE_REPARTITION -> !operation.isJoin() && target.routing() == Routing.REPARTITIONED;
            case ADD_WINDOW -> operation == Operation.COUNT;
            case RESIZE_WINDOW -> operation == Operation.SHORT_WINDOW;
            case TOGGLE_OPTIMIZATION ->
                operation == Operation.STREAM_TABLE || operation == Operation.TABLE_TABLE || target.routing().changesKeys();
        };
    }

    private Release apply(Edit edit, Release release, Pipeline target) {
        Names names = target.names();
        return switch (edit) {
            case ADD_FILTERS -> release.replace(target.withMoreFilters(random.nextInt(1, 5)));
            case ADD_STORE_FIRST -> release.prepend(pipeline(ADDED_ID, target.input(), AGGREGATIONS));
            case ADD_STORE_LAST -> release.append(pipeline(ADDED_ID, target.input(), AGGREGATIONS));
            case ADD_SOURCE -> {
                Pipeline added = pipeline(ADDED_ID, ADDED_ID, OPERATIONS);
                yield chance(50) ? release.prepend(added) : release.append(added);
            }
            case MERGE_SOURCE -> new Release(release.pipelines(), release.isOptimized(), Set.of(target.input()));
            case REMOVE_STORE -> release.remove(target);
            case RENAME_STORE -> release.replace(target.with(new Names(Names.of("renamed").stores(), names.repartition())));
            case REORDER -> release.remove(target).prepend(target);
            case RENAME_REPARTITION -> release.replace(target.with(new Names(names.stores(), "renamed")));
            case ADD_REPARTITION -> release.replace(target.with(Routing.REPARTITIONED));
            case REMOVE_REPARTITION -> release.replace(target.with(Routing.DIRECT));
            case ADD_WINDOW, RESIZE_WINDOW -> release.replace(target.with(Operation.LONG_WINDOW));
            case TOGGLE_OPTIMIZATION -> release.withOptimization(!release.isOptimized());
        };
    }

    private boolean chance(int percent) {
        return random.nextInt(100) < percent;
    }

    private <T> T pick(List<T> choices) {
        return choices.get(random.nextInt(choices.size()));
    }
}
