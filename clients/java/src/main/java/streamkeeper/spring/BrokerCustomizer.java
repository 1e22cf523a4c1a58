package streamkeeper.spring;

import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.DefaultSingletonBeanRegistry;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.MutablePropertySources;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.MergedContextConfiguration;

/** Starts the broker of a Spring context. Test classes with equal annotations can share a cached context. */
final class BrokerCustomizer implements ContextCustomizer {
    private final EmbeddedKafka annotation;

    BrokerCustomizer(EmbeddedKafka annotation) {
        this.annotation = annotation;
    }

    @Override
    public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
        StreamkeeperKafkaBroker broker = AnnotatedBroker.start(annotation, context.getEnvironment());
        ConfigurableListableBeanFactory beans = context.getBeanFactory();
        beans.registerSingleton(EmbeddedKafkaBroker.BEAN_NAME, broker);
        beans.registerSingleton("embeddedStreamkeeper", broker.fixture());
        // Registered first, the broker stops after its clients, and also if the context fails to start.
        ((DefaultSingletonBeanRegistry) beans).registerDisposableBean(EmbeddedKafkaBroker.BEAN_NAME, broker);

        // The system properties name the newest broker of the JVM. Each context keeps its own, at the same precedence.
        MapPropertySource addresses = new MapPropertySource("embeddedStreamkeeper", broker.addressProperties());
        MutablePropertySources sources = context.getEnvironment().getPropertySources();
        if (sources.contains(StandardEnvironment.SYSTEM_PROPERTIES_PROPERTY_SOURCE_NAME)) {
            sources.addBefore(StandardEnvironment.SYSTEM_PROPERTIES_PROPERTY_SOURCE_NAME, addresses);
        } else {
            sources.addFirst(addresses);
        }
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof BrokerCustomizer && annotation.equals(((BrokerCustomizer) other).annotation);
    }

    @Override
    public int hashCode() {
        return annotation.hashCode();
    }
}
