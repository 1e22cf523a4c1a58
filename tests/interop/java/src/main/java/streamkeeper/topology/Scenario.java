package streamkeeper.topology;

/**
 * Everything that a seed decides.
 *
 * @param usesCrc32 whether the input is partitioned as by librdkafka
 * @param leavesBacklog whether the old release stops with unread records in its repartition topics
 * @param startsDisabled whether the first attempt is made before the group allows topology changes
 */
record Scenario(
    Edit edit,
    Release before,
    Release after,
    boolean isExactlyOnce,
    boolean usesCrc32,
    boolean leavesBacklog,
    boolean keepsLocalState,
    boolean startsDisabled,
    Reaction reaction) {

    enum Edit {
        ADD_FILTERS, ADD_STORE_FIRST, ADD_STORE_LAST, ADD_SOURCE, MERGE_SOURCE, REMOVE_STORE, RENAME_STORE, REORDER,
        RENAME_REPARTITION, ADD_REPARTITION, REMOVE_REPARTITION, ADD_WINDOW, RESIZE_WINDOW, TOGGLE_OPTIMIZATION;

        boolean onlyAdds() {
            return switch (this) {
                case ADD_FILTERS, ADD_STORE_FIRST, ADD_STORE_LAST, ADD_SOURCE, MERGE_SOURCE -> true;
                default -> false;
            };
        }
    }

    /** What the user does after a rejection. */
    enum Reaction { FOLLOW_STEPS, OVERRIDE, NEW_APPLICATION_ID, ROLL_BACK }
}
