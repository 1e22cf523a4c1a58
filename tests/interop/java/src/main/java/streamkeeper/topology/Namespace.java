package streamkeeper.topology;

/** Keeps the topics of different seeds apart. A new application id has the same sources, but its own outputs. */
record Namespace(long seed, String applicationId) {
    Namespace(long seed) {
        this(seed, "app" + seed);
    }

    Namespace withNewApplicationId() {
        return new Namespace(seed, "new" + seed);
    }

    String source(String name) {
        return "seed" + seed + "-" + name;
    }

    /** The full name of an internal topic or an output topic. */
    String topic(String name) {
        return applicationId + "-" + name;
    }
}
