package streamkeeper.spring;

import java.lang.reflect.Field;
import java.util.Arrays;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.jupiter.api.extension.TestInstanceFactoryContext;
import org.junit.jupiter.api.extension.TestInstancePreConstructCallback;
import org.junit.platform.commons.support.AnnotationSupport;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.condition.EmbeddedKafkaCondition;
import org.springframework.test.context.junit.jupiter.SpringExtension;
import streamkeeper.Streamkeeper;
import streamkeeper.TestCase;
import streamkeeper.TestRun;

/** Runs the broker of a JUnit class that has {@link EmbeddedKafka} but no Spring context. */
final class StandaloneExtension
        implements TestInstancePreConstructCallback, BeforeAllCallback, BeforeEachCallback, ParameterResolver,
                AfterTestExecutionCallback, AfterEachCallback, AfterAllCallback {
    private static final Namespace NAMESPACE = Namespace.create(StandaloneExtension.class);

    StandaloneExtension() {
        Libraries.requireKafkaTest();
    }

    @Override
    public void preConstructTestInstance(TestInstanceFactoryContext instance, ExtensionContext context) {
        activateBroker(context);
    }

    @Override
    public void beforeAll(ExtensionContext context) {
        activateBroker(context);
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        StreamkeeperKafkaBroker broker = activateBroker(context);
        if (broker != null) {
            context.getStore(NAMESPACE).put(TestRun.class, new TestRun(broker.fixture(), TestCase.of(context)));
        }
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        Class<?> type = parameter.getParameter().getType();
        boolean isBroker = type == EmbeddedKafkaBroker.class || type == StreamkeeperKafkaBroker.class;
        return (isBroker || type == Streamkeeper.class) && owner(context) != null;
    }

    @Override
    public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
        StreamkeeperKafkaBroker broker = activateBroker(context);
        return parameter.getParameter().getType() == Streamkeeper.class ? broker.fixture() : broker;
    }

    @Override
    public void afterTestExecution(ExtensionContext context) throws InterruptedException {
        TestRun run = context.getStore(NAMESPACE).get(TestRun.class, TestRun.class);
        if (run != null) {
            run.report(context.getExecutionException().orElse(null));
        }
    }

    @Override
    public void afterEach(ExtensionContext context) {
        TestRun run = context.getStore(NAMESPACE).remove(TestRun.class, TestRun.class);
        if (run != null) {
            run.end(context.getExecutionException().orElse(null));
        }
    }

    @Override
    public void afterAll(ExtensionContext context) {
        Object broker = context.getStore(NAMESPACE).remove(context.getUniqueId());
        if (broker != null) {
            ((StreamkeeperKafkaBroker) broker).destroy();
            setConditionBroker(null);
            // The enclosing class may have a broker too.
            context.getParent().ifPresent(StandaloneExtension::activateBroker);
        }
    }

    /** Starts the class's broker if necessary, and makes it the one that tests find. Returns null if it has none. */
    private static StreamkeeperKafkaBroker activateBroker(ExtensionContext context) {
        ExtensionContext owner = owner(context);
        if (owner == null) {
            return null;
        }
        ExtensionContext.Store store = owner.getStore(NAMESPACE);
        StreamkeeperKafkaBroker broker = store.get(owner.getUniqueId(), StreamkeeperKafkaBroker.class);
        if (broker == null) {
            AnnotatedBroker.checkIsOnlyBroker(owner.getRequiredTestClass());
            broker = AnnotatedBroker.start(annotation(owner), new StandardEnvironment());
            store.put(owner.getUniqueId(), broker);
        }
        broker.setSystemProperties();
        setConditionBroker(broker);
        return broker;
    }

    /** Returns the innermost class that has the annotation, or null if a Spring context provides the broker. */
    private static ExtensionContext owner(ExtensionContext context) {
        ExtensionContext owner = null;
        for (ExtensionContext next = context; next != null; next = next.getParent().orElse(null)) {
            if (!(next.getElement().orElse(null) instanceof Class)) {
                continue;
            }
            if (hasSpringExtension(next.getRequiredTestClass())) {
                return null;
            }
            if (owner == null && annotation(next) != null) {
                owner = next;
            }
        }
        return owner;
    }

    private static EmbeddedKafka annotation(ExtensionContext context) {
        return AnnotatedElementUtils.findMergedAnnotation(context.getRequiredTestClass(), EmbeddedKafka.class);
    }

    private static boolean hasSpringExtension(Class<?> testClass) {
        return AnnotationSupport.findRepeatableAnnotations(testClass, ExtendWith.class).stream()
                .flatMap(extendWith -> Arrays.stream(extendWith.value()))
                .anyMatch(SpringExtension.class::isAssignableFrom);
    }

    /** Tests call Spring's static {@code EmbeddedKafkaCondition.getBroker()}, whose value has no setter. */
    @SuppressWarnings("unchecked")
    private static void setConditionBroker(EmbeddedKafkaBroker broker) {
        try {
            Field brokers = EmbeddedKafkaCondition.class.getDeclaredField("BROKERS");
            brokers.setAccessible(true);
            ((ThreadLocal<EmbeddedKafkaBroker>) brokers.get(null)).set(broker);
        } catch (ReflectiveOperationException | RuntimeException error) {
            BrokerSettings.warn("EmbeddedKafkaCondition.getBroker() returns null with this version of Spring; "
                    + "declare an EmbeddedKafkaBroker parameter instead");
        }
    }
}
