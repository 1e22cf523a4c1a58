package streamkeeper.admin;

import java.util.Arrays;
import java.util.List;
import java.util.Set;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.acl.AclOperation;

/** The properties that groups of all types have in common. Instances are immutable, and compare by value. */
public final class GroupDescription {
    private final String id;
    private final GroupType type;
    private final GroupState state;
    private final Node coordinator;
    private final Set<AclOperation> operations;

    /**
     * Creates a description.
     *
     * @param id the group id
     * @param type the group type
     * @param state the group state
     * @param coordinator the coordinating broker, or null
     * @param operations the caller's permissions on the group, or null
     */
    public GroupDescription(
            String id, GroupType type, GroupState state, Node coordinator, Set<AclOperation> operations) {
        this.id = id;
        this.type = type;
        this.state = state;
        this.coordinator = coordinator;
        this.operations = operations == null ? null : Set.copyOf(operations);
    }

    /**
     * Returns the id that was requested.
     *
     * @return the group id
     */
    public String groupId() {
        return id;
    }

    /**
     * Returns the group type. Kafka Connect groups and groups with only committed offsets are classic groups.
     *
     * @return {@code CLASSIC}, {@code CONSUMER}, {@code SHARE} or {@code STREAMS}
     */
    public GroupType type() {
        return type;
    }

    /**
     * Returns the state at the time of the request.
     *
     * @return the state, which is {@code UNKNOWN} if the client library has no constant for it
     */
    public GroupState groupState() {
        return state;
    }

    /**
     * Returns the broker that answered for the group.
     *
     * @return the coordinator
     */
    public Node coordinator() {
        return coordinator;
    }

    /**
     * Returns what the caller may do with the group.
     *
     * @return the operations, or null unless they were requested and the broker reported them
     */
    public Set<AclOperation> authorizedOperations() {
        return operations;
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof GroupDescription && fields().equals(((GroupDescription) other).fields());
    }

    @Override
    public int hashCode() {
        return fields().hashCode();
    }

    @Override
    public String toString() {
        return "GroupDescription" + fields();
    }

    private List<Object> fields() {
        return Arrays.asList(id, type, state, coordinator, operations);
    }
}
