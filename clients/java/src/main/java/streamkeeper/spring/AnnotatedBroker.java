package streamkeeper.spring;

import java.io.IOException;
import java.io.StringReader;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import org.springframework.core.env.PropertyResolver;
import org.springframework.core.io.DefaultResourceLoader;
import org.springframework.core.io.support.PropertiesLoaderUtils;
import org.springframework.test.context.TestContextAnnotationUtils;

/** Finds {@link EmbeddedKafka} on a test class, and starts the broker that it describes. */
final class AnnotatedBroker {
    private AnnotatedBroker() {}

    /** Rejects a class that also has Spring's annotation, for which a second broker would take over the properties. */
    static void checkIsOnlyBroker(Class<?> testClass) {
        var theirs = org.springframework.kafka.test.context.EmbeddedKafka.class;
        if (TestContextAnnotationUtils.hasAnnotation(testClass, theirs)) {
            throw new IllegalStateException(testClass.getName() + " has both " + EmbeddedKafka.class.getName()
                    + " and " + theirs.getName() + "; also change the import in its superclasses, enclosing classes "
                    + "and composed annotations");
        }
    }

    static StreamkeeperKafkaBroker start(EmbeddedKafka annotation, PropertyResolver placeholders) {
        boolean configuresZooKeeper = !annotation.kraft()
                || annotation.zookeeperPort() != 0
                || annotation.zkConnectionTimeout() != 0
                || annotation.zkSessionTimeout() != 0;
        if (configuresZooKeeper) {
            BrokerSettings.warn("no ZooKeeper runs, so kraft, zookeeperPort and the zk timeouts have no effect");
        }
        String[] topics = Arrays.stream(annotation.topics())
                .map(placeholders::resolvePlaceholders)
                .toArray(String[]::new);
        var broker = new StreamkeeperKafkaBroker(annotation.count(), annotation.partitions(), topics);
        broker.kafkaPorts(annotation.ports());
        broker.adminTimeout(annotation.adminTimeout());
        broker.brokerProperties(fileSettings(annotation.brokerPropertiesLocation(), placeholders));
        for (String line : annotation.brokerProperties()) {
            broker.brokerProperties(parse(placeholders.resolvePlaceholders(line)));
        }
        if (!annotation.bootstrapServersProperty().isBlank()) {
            broker.brokerListProperty(annotation.bootstrapServersProperty());
        }
        broker.afterPropertiesSet();
        return broker;
    }

    private static Map<String, String> fileSettings(String location, PropertyResolver placeholders) {
        if (location.isBlank()) {
            return Map.of();
        }
        String path = placeholders.resolvePlaceholders(location);
        try {
            Map<String, String> settings =
                    toMap(PropertiesLoaderUtils.loadProperties(new DefaultResourceLoader().getResource(path)));
            settings.replaceAll((name, value) -> placeholders.resolvePlaceholders(value));
            return settings;
        } catch (IOException | IllegalArgumentException error) {
            throw new IllegalStateException(
                    "cannot read brokerPropertiesLocation '" + path + "': " + error.getMessage(), error);
        }
    }

    private static Map<String, String> parse(String line) {
        Properties properties = new Properties();
        try {
            properties.load(new StringReader(line));
        } catch (IOException | IllegalArgumentException error) {
            throw new IllegalStateException("invalid line in brokerProperties: " + error.getMessage(), error);
        }
        return toMap(properties);
    }

    private static Map<String, String> toMap(Properties properties) {
        Map<String, String> map = new HashMap<>();
        properties.stringPropertyNames().forEach(name -> map.put(name, properties.getProperty(name)));
        return map;
    }
}
