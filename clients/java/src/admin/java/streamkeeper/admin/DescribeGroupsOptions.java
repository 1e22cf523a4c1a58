package streamkeeper.admin;

import org.apache.kafka.clients.admin.AbstractOptions;

/** The options of {@link Groups#describeGroups}. Without a timeout, the client's default API timeout applies. */
public final class DescribeGroupsOptions extends AbstractOptions<DescribeGroupsOptions> {
    private boolean wantsOperations;

    /** Creates options with no timeout of their own and no request for authorized operations. */
    public DescribeGroupsOptions() {}

    /**
     * Sets whether the broker reports what the caller may do with each group.
     *
     * @param include true to fill {@link GroupDescription#authorizedOperations}
     * @return these options
     */
    public DescribeGroupsOptions includeAuthorizedOperations(boolean include) {
        wantsOperations = include;
        return this;
    }

    /**
     * Returns whether authorized operations are requested.
     *
     * @return false by default
     */
    public boolean includeAuthorizedOperations() {
        return wantsOperations;
    }
}
