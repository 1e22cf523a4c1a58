package streamkeeper.topology;

import java.util.List;

/**
 * The path from an input topic through one stateful operation to an output topic.
 *
 * @param id identifies the output across releases
 * @param input identifies the input topic, which pipelines may share
 * @param filterCount the number of filters, which pass every record but shift the generated names
 */
record Pipeline(int id, int input, Operation operation, Routing routing, int filterCount, Names names) {
    enum Operation {
        COUNT, SUM, REDUCE, SHORT_WINDOW, LONG_WINDOW, STREAM_TABLE, TABLE_TABLE, STREAM_STREAM;

        boolean isJoin() {
            return this == STREAM_TABLE || this == TABLE_TABLE || this == STREAM_STREAM;
        }

        long windowMs() {
            return this == SHORT_WINDOW ? 4_000 : 10_000;
        }
    }

    /** How records reach the operation. */
    enum Routing {
        DIRECT,
        /** Through a repartition topic, with the same keys. */
        REPARTITIONED,
        REKEYED,
        /** Rekeyed by a step that aggregations share, so that optimization merges their repartition topics. */
        REKEYED_TOGETHER;

        boolean changesKeys() {
            return this == REKEYED || this == REKEYED_TOGETHER;
        }
    }

    /** The names of the stores, left side first, and of the repartition topic. Kafka Streams generates missing ones. */
    record Names(List<String> stores, String repartition) {
        static final Names GENERATED = new Names(List.of(), null);

        static Names of(String prefix) {
            return new Names(List.of(prefix + "-a", prefix + "-b"), prefix + "-keys");
        }

        String store(int index) {
            return stores.isEmpty() ? null : stores.get(index);
        }
    }

    static String rekey(String key) {
        return Integer.toString(Integer.parseInt(key) / 2);
    }

    String inputTopic() {
        return "input" + input;
    }

    /** The right side of a join. */
    String sideTopic() {
        return "side" + id;
    }

    String outputTopic() {
        return "output" + id;
    }

    Pipeline with(Operation changed) {
        return new Pipeline(id, input, changed, routing, filterCount, names);
    }

    Pipeline with(Routing changed) {
        return new Pipeline(id, input, operation, changed, filterCount, names);
    }

    Pipeline with(Names changed) {
        return new Pipeline(id, input, operation, routing, filterCount, changed);
    }

    Pipeline withMoreFilters(int count) {
        return new Pipeline(id, input, operation, routing, filterCount + count, names);
    }
}
