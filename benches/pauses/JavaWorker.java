import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.function.Function;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.KStream;

/** Runs Streams instances or consumers: JavaWorker BOOTSTRAP CLIENT. `Worker` in workers.py has the commands. */
public class JavaWorker {
    public static void main(String[] arguments) throws IOException {
        String bootstrap = arguments[0];
        String client = arguments[1];
        Map<String, Runnable> stops = new HashMap<>();
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = commands.readLine()) != null; ) {
            String[] words = line.split(" ");
            String member = words[1];
            if (words[0].equals("stop")) {
                stops.remove(member).run();
                continue;
            }
            Properties settings = new Properties();
            settings.put("bootstrap.servers", bootstrap);
            settings.put("client.id", member);
            for (String setting : List.of(words).subList(3, words.length)) {
                settings.put(setting.split("=")[0], setting.split("=")[1]);
            }
            stops.put(member, client.startsWith("streams")
                ? startStreams(member, words[2], settings, client)
                : startConsumer(member, words[2], settings, client.equals("share")));
        }
        Runtime.getRuntime().halt(0);
    }

    static Runnable startStreams(String member, String group, Properties settings, String client) {
        boolean isExactlyOnce = client.contains("-eos");
        settings.put("application.id", group);
        settings.put("group.protocol", client.endsWith("-classic") ? "classic" : "streams");
        settings.put("processing.guarantee", isExactlyOnce ? "exactly_once_v2" : "at_least_once");
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        // A restarted static member finds its state again.
        String instance = settings.getProperty("group.instance.id", member);
        settings.put("state.dir", System.getProperty("java.io.tmpdir") + "/state/" + instance);

        StreamsBuilder builder = new StreamsBuilder();
        KStream<String, String> input = builder.stream("input");
        input.groupByKey().count();
        if (isExactlyOnce) {
            input.mapValues(number -> member + " " + number).to(group + "-output");
        } else {
            input.foreach((partition, number) -> reportRecord(member, partition));
        }

        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        streams.setUncaughtExceptionHandler(error -> {
            System.out.println(member + " failed " + error);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        streams.start();
        return streams::close;
    }

    static Runnable startConsumer(String member, String group, Properties settings, boolean isShared) {
        settings.put("group.id", group);
        AtomicBoolean isStopped = new AtomicBoolean();
        Consumer<Function<Duration, ConsumerRecords<String, String>>> read = poll -> {
            while (!isStopped.get()) {
                poll.apply(Duration.ofMillis(100)).forEach(record -> reportRecord(member, record.key()));
            }
        };
        new Thread(() -> {
            var text = new StringDeserializer();
            try (var share = isShared ? new KafkaShareConsumer<>(settings, text, text) : null;
                    var classic = isShared ? null : new KafkaConsumer<>(settings, text, text)) {
                if (isShared) {
                    share.subscribe(List.of("input"));
                    read.accept(share::poll);
                } else {
                    classic.subscribe(List.of("input"));
                    read.accept(classic::poll);
                }
            } catch (RuntimeException error) {
                System.out.println(member + " failed " + error);
            }
        }).start();
        return () -> isStopped.set(true);
    }

    static void reportRecord(String member, String partition) {
        System.out.println(member + " record " + partition + " " + System.currentTimeMillis());
    }
}
