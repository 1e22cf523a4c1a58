package streamkeeper.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.core.annotation.AliasFor;
import org.springframework.test.context.aot.DisabledInAotMode;

/**
 * Replaces the annotation of the same name in {@code spring-kafka-test}, and has the same attributes. Change the
 * import, and the test runs on Streamkeeper.
 *
 * <p>With a Spring context, the broker lives as long as the context, which has an {@code EmbeddedKafkaBroker} bean and
 * a {@link streamkeeper.Streamkeeper} bean. Without one, it lives as long as the test class, whose constructor and
 * methods can take both as parameters. The broker is not reset between tests.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
@ExtendWith(StandaloneExtension.class)
@DisabledInAotMode
public @interface EmbeddedKafka {
    /**
     * An alias of {@link #count}.
     *
     * @return the number of brokers
     */
    @AliasFor("count")
    int value() default 1;

    /**
     * One broker runs in any case, and accepts every replication factor. A larger number prints a warning.
     *
     * @return the number of brokers
     */
    @AliasFor("value")
    int count() default 1;

    /**
     * The topics to create at startup. The names can have placeholders.
     *
     * @return the topic names
     */
    String[] topics() default {};

    /**
     * The number of partitions of {@link #topics}, and the default of {@code num.partitions}.
     *
     * @return the number of partitions
     */
    int partitions() default 2;

    /**
     * The broker listens on the first port, unless {@code listeners} is set. 0 selects a free port.
     *
     * @return a port for each broker
     */
    int[] ports() default {0};

    /**
     * Broker settings, which can have placeholders.
     *
     * @return lines of a properties file, such as {@code auto.create.topics.enable=false}
     */
    String[] brokerProperties() default {};

    /**
     * A properties file with broker settings, which {@link #brokerProperties} overrides. The location and the values
     * can have placeholders.
     *
     * @return a Spring resource, such as {@code classpath:broker.properties}
     */
    String brokerPropertiesLocation() default "";

    /**
     * The property that receives the broker's address, in addition to {@code spring.embedded.kafka.brokers}.
     *
     * @return the property name
     */
    String bootstrapServersProperty() default StreamkeeperKafkaBroker.BOOT_PROPERTY;

    /**
     * The timeout of {@code EmbeddedKafkaBroker.addTopics}.
     *
     * @return seconds
     */
    int adminTimeout() default 10;

    /**
     * The broker always shuts down gracefully, so both values are met.
     *
     * @return whether a graceful shutdown is required
     */
    boolean controlledShutdown() default false;

    /**
     * No ZooKeeper runs, so {@code false} prints a warning.
     *
     * @return whether to run without ZooKeeper
     */
    boolean kraft() default true;

    /**
     * No ZooKeeper runs, so setting this prints a warning.
     *
     * @return ZooKeeper's port
     */
    int zookeeperPort() default 0;

    /**
     * No ZooKeeper runs, so setting this prints a warning.
     *
     * @return milliseconds
     */
    int zkConnectionTimeout() default 0;

    /**
     * No ZooKeeper runs, so setting this prints a warning.
     *
     * @return milliseconds
     */
    int zkSessionTimeout() default 0;
}
