package streamkeeper.admin;

import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;
import org.apache.kafka.common.KafkaFuture;

/** The pending outcome of {@link Groups#describeGroups}. Its maps have each id once, in the order of the request. */
public final class DescribeGroupsResult {
    private final Map<String, KafkaFuture<GroupDescription>> groups;

    DescribeGroupsResult(Map<String, KafkaFuture<GroupDescription>> groups) {
        this.groups = Collections.unmodifiableMap(groups);
    }

    /**
     * Returns the outcome of each group. One group's failure does not affect the others.
     *
     * @return the futures by group id
     */
    public Map<String, KafkaFuture<GroupDescription>> describedGroups() {
        return groups;
    }

    /**
     * Combines the outcomes into one future, which fails if any group fails.
     *
     * @return a future of the descriptions by group id
     */
    public KafkaFuture<Map<String, GroupDescription>> all() {
        return KafkaFuture.allOf(groups.values().toArray(new KafkaFuture<?>[0])).thenApply(done -> {
            Map<String, GroupDescription> descriptions = new LinkedHashMap<>();
            groups.forEach((id, group) -> descriptions.put(id, group.toCompletionStage().toCompletableFuture().join()));
            return descriptions;
        });
    }
}
