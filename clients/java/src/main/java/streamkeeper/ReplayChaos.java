package streamkeeper;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Calls {@link Streamkeeper#replayChaos} when a test begins, before its {@code @BeforeEach} methods. It applies to the
 * brokers of {@link StreamkeeperExtension}, of Spring tests and of other {@link TestRun}s.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.METHOD)
public @interface ReplayChaos {
    /**
     * Returns the faults, as {@code streamkeeper chaos} prints them.
     *
     * @return such as {@code Produce#2:lost_response OffsetCommit#1:fence}
     */
    String value();
}
