package streamkeeper.spring;

/**
 * What the class path has. Spring loads this package into every test, also in projects that have an old Spring or lack
 * {@code spring-kafka-test}.
 */
final class Libraries {
    /** Spring 5.3 or newer. */
    static final boolean HAS_ANNOTATION_SEARCH =
            find("org.springframework.test.context.TestContextAnnotationUtils") != null;

    static final boolean HAS_KAFKA_TEST = hasBrokerInterface();

    private Libraries() {}

    static void requireKafkaTest() {
        if (!HAS_KAFKA_TEST) {
            throw new IllegalStateException("@EmbeddedKafka requires org.springframework.kafka:spring-kafka-test 3.1 "
                    + "or newer (Spring Boot 3.2); add it to the test dependencies");
        }
    }

    /** Before 3.1, the broker was a class. */
    private static boolean hasBrokerInterface() {
        Class<?> broker = find("org.springframework.kafka.test.EmbeddedKafkaBroker");
        return broker != null && broker.isInterface();
    }

    private static Class<?> find(String name) {
        try {
            return Class.forName(name, false, Libraries.class.getClassLoader());
        } catch (ClassNotFoundException | LinkageError absent) {
            return null;
        }
    }
}
