package streamkeeper.topology;

import java.nio.file.Path;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

/** A running release. Every wait also ends when the instance fails. */
final class Instance {
    private final Broker broker;
    private final Namespace namespace;
    private final Release release;
    private final KafkaStreams streams;
    private volatile Throwable failure;

    Instance(Broker broker, Namespace namespace, Release release, boolean isExactlyOnce, Path stateDir) {
        this.broker = broker;
        this.namespace = namespace;
        this.release = release;
        Properties settings = new Properties();
        settings.put("application.id", namespace.applicationId());
        settings.put("bootstrap.servers", broker.bootstrap);
        settings.put("group.protocol", "streams");
        settings.put("processing.guarantee", isExactlyOnce ? "exactly_once_v2" : "at_least_once");
        settings.put("state.dir", stateDir.toString());
        settings.put("commit.interval.ms", "100");
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.LongSerde.class);
        settings.put("main.consumer.interceptor.classes", Backlog.class.getName());
        settings.put("consumer.fetch.max.wait.ms", "100");
        settings.put("producer.transaction.timeout.ms", "60000");
        // Registering metrics with JMX is a large part of a short run.
        settings.put("metric.reporters", "");
        settings.put("enable.metrics.push", "false");
        streams = new KafkaStreams(Dsl.build(release, namespace), settings);
        streams.setUncaughtExceptionHandler(error -> {
            failure = error;
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
    }

    void start() throws Exception {
        try {
            streams.start();
        } catch (RuntimeException error) {
            // Existing local stores are opened here, before the instance joins the group.
            failure = error;
        }
        Broker.await("the instance has tasks", () -> failure != null || hasTasks());
    }

    /** The messages of the failure and its causes, or an empty string. */
    String failure() {
        StringBuilder messages = new StringBuilder();
        for (Throwable cause = failure; cause != null; cause = cause.getCause()) {
            messages.append(cause).append(' ');
        }
        return messages.toString();
    }

    void awaitSources() throws Exception {
        awaitCommitted(release.sourceTopics().stream().map(namespace::source).toList());
    }

    /** Waits until all input is processed. Offsets are committed only after the records that they caused are written. */
    void drain() throws Exception {
        awaitSources();
        awaitCommitted(new Layout(release, namespace).repartitionTopics());
    }

    void stop() throws Exception {
        streams.close(Broker.TIMEOUT);
        Broker.await("the instance has stopped", () -> streams.state().hasCompletedShutdown());
        // A failed instance may not leave the group, and a rejected one never joined it.
        Broker.await("the group is empty", () -> failure != null || broker.describe(namespace.applicationId()).members().isEmpty());
    }

    private boolean hasTasks() {
        return streams.state() == KafkaStreams.State.RUNNING
            && streams.metadataForLocalThreads().stream().anyMatch(thread -> !thread.activeTasks().isEmpty());
    }

    private void awaitCommitted(List<String> topics) throws Exception {
        Broker.await(topics + " are processed", () -> failure != null || !broker.hasUnread(namespace.applicationId(), topics));
    }
}
