package streamkeeper.spring;

import java.util.List;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.TestContextAnnotationUtils;

/** Gives the context of a test with {@link EmbeddedKafka} its broker. Registered in {@code spring.factories}. */
final class BrokerCustomizerFactory implements ContextCustomizerFactory {
    @Override
    public ContextCustomizer createContextCustomizer(Class<?> testClass, List<ContextConfigurationAttributes> unused) {
        if (!Libraries.HAS_ANNOTATION_SEARCH) {
            return null;
        }
        EmbeddedKafka annotation = TestContextAnnotationUtils.findMergedAnnotation(testClass, EmbeddedKafka.class);
        if (annotation == null) {
            return null;
        }
        Libraries.requireKafkaTest();
        AnnotatedBroker.checkIsOnlyBroker(testClass);
        return new BrokerCustomizer(annotation);
    }
}
