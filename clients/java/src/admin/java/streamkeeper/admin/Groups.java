package streamkeeper.admin;

import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ConsumerGroupDescription;
import org.apache.kafka.clients.admin.DescribeClassicGroupsOptions;
import org.apache.kafka.clients.admin.DescribeConsumerGroupsOptions;
import org.apache.kafka.clients.admin.DescribeShareGroupsOptions;
import org.apache.kafka.clients.admin.DescribeStreamsGroupsOptions;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.errors.GroupIdNotFoundException;
import org.apache.kafka.common.errors.UnsupportedVersionException;
import org.apache.kafka.common.internals.KafkaFutureImpl;

/**
 * Describes groups whose type the caller does not know, with the interface that KIP-1359 proposes.
 *
 * <p>It sends only the describe requests of the individual group types, so the broker needs no support for the KIP.
 * It requires {@code kafka-clients} 4.2 or newer.
 */
public final class Groups {
    private final Admin admin;
    private final boolean wantsOperations;
    private final Integer timeoutMs;
    private final long startNanos = System.nanoTime();

    private Groups(Admin admin, DescribeGroupsOptions options) {
        this.admin = admin;
        wantsOperations = options.includeAuthorizedOperations();
        timeoutMs = options.timeoutMs();
    }

    /**
     * Calls {@link #describeGroups(Admin, Collection, DescribeGroupsOptions)} with no option set.
     *
     * @param admin the client that sends the requests
     * @param groupIds the groups, of any types
     * @return a future for each distinct id
     */
    public static DescribeGroupsResult describeGroups(Admin admin, Collection<String> groupIds) {
        return describeGroups(admin, groupIds, new DescribeGroupsOptions());
    }

    /**
     * Looks up the type and state of each group, without blocking.
     *
     * <p>The future of a missing group fails with {@code GroupIdNotFoundException}. Without the Describe permission on
     * a group, it fails with {@code GroupAuthorizationException}, whether or not the group exists.
     *
     * @param admin the client that sends the requests, which the caller closes
     * @param groupIds the groups, of any types
     * @param options the timeout of the whole call, and whether to report authorized operations
     * @return a future for each distinct id
     * @throws NullPointerException if an id is null
     */
    public static DescribeGroupsResult describeGroups(
            Admin admin, Collection<String> groupIds, DescribeGroupsOptions options) {
        return new Groups(admin, options).describe(new LinkedHashSet<>(List.copyOf(groupIds)));
    }

    private DescribeGroupsResult describe(Set<String> ids) {
        var consumerOptions = new DescribeConsumerGroupsOptions().includeAuthorizedOperations(wantsOperations);
        var shareOptions = new DescribeShareGroupsOptions().includeAuthorizedOperations(wantsOperations);
        var streamsOptions = new DescribeStreamsGroupsOptions().includeAuthorizedOperations(wantsOperations);
        var consumers = admin.describeConsumerGroups(ids, consumerOptions.timeoutMs(timeoutMs)).describedGroups();
        var shares = admin.describeShareGroups(ids, shareOptions.timeoutMs(timeoutMs)).describedGroups();
        var streams = admin.describeStreamsGroups(ids, streamsOptions.timeoutMs(timeoutMs)).describedGroups();

        Map<String, KafkaFuture<GroupDescription>> groups = new LinkedHashMap<>();
        for (String id : ids) {
            var asShare = shares.get(id).toCompletionStage().thenApply(group -> new GroupDescription(
                    id, GroupType.SHARE, group.groupState(), group.coordinator(), group.authorizedOperations()));
            var asStreams = streams.get(id).toCompletionStage().thenApply(group -> new GroupDescription(
                    id, GroupType.STREAMS, group.groupState(), group.coordinator(), group.authorizedOperations()));
            var asConsumerOrClassic = recover(
                    consumers.get(id).toCompletionStage().thenApply(Groups::fromConsumerGroup),
                    // The client rejects a classic group of another protocol, such as Connect's, with this exception.
                    error -> error instanceof IllegalArgumentException ? describeClassic(id) : failed(error));
            groups.put(id, toKafkaFuture(either(either(asConsumerOrClassic, asShare), asStreams)));
        }
        return new DescribeGroupsResult(groups);
    }

    private static GroupDescription fromConsumerGroup(ConsumerGroupDescription group) {
        // Brokers before Kafka 4.0 report a missing group as a dead one.
        if (group.groupState() == GroupState.DEAD) {
            throw new GroupIdNotFoundException("Group " + group.groupId() + " does not exist.");
        }
        return new GroupDescription(
                group.groupId(), group.type(), group.groupState(), group.coordinator(), group.authorizedOperations());
    }

    /** This is not sent for every id, because the client logs an error for each group that is not classic. */
    private CompletionStage<GroupDescription> describeClassic(String id) {
        var options = new DescribeClassicGroupsOptions().includeAuthorizedOperations(wantsOperations);
        if (timeoutMs != null) {
            long elapsedMs = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - startNanos);
            options.timeoutMs((int) Math.max(0, timeoutMs - elapsedMs));
        }
        var described = admin.describeClassicGroups(List.of(id), options).describedGroups().get(id);
        return described.toCompletionStage().thenApply(group -> new GroupDescription(id, GroupType.CLASSIC,
                GroupState.parse(group.state().toString()), group.coordinator(), group.authorizedOperations()));
    }

    /** Yields the first description. If both fail, an error that leaves the type open outranks "not found". */
    private static CompletionStage<GroupDescription> either(
            CompletionStage<GroupDescription> first, CompletionStage<GroupDescription> second) {
        return recover(first, firstError -> recover(second, secondError ->
                failed(rulesOutType(firstError) && !rulesOutType(secondError) ? secondError : firstError)));
    }

    /** A broker that lacks the API of a group type serves no group of that type. */
    private static boolean rulesOutType(Throwable error) {
        return error instanceof GroupIdNotFoundException || error instanceof UnsupportedVersionException;
    }

    private static CompletionStage<GroupDescription> recover(
            CompletionStage<GroupDescription> stage, Function<Throwable, CompletionStage<GroupDescription>> fallback) {
        return stage.handle((group, error) -> error == null ? stage : fallback.apply(unwrap(error)))
                .thenCompose(Function.identity());
    }

    private static CompletionStage<GroupDescription> failed(Throwable error) {
        return CompletableFuture.failedStage(error);
    }

    private static KafkaFuture<GroupDescription> toKafkaFuture(CompletionStage<GroupDescription> stage) {
        // The public API has no KafkaFuture that can be completed later.
        KafkaFutureImpl<GroupDescription> future = new KafkaFutureImpl<>();
        stage.handle((group, error) -> error == null
                ? future.complete(group) : future.completeExceptionally(unwrap(error)));
        return future;
    }

    private static Throwable unwrap(Throwable error) {
        return error instanceof CompletionException ? error.getCause() : error;
    }
}
