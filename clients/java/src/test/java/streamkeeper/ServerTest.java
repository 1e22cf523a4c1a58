package streamkeeper;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTimeoutPreemptively;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.OS;
import org.junit.jupiter.api.io.TempDir;

/** Server startup and shutdown. */
class ServerTest {
    /** A test process that waits to be killed. */
    static final class TestProcess {
        public static void main(String[] arguments) throws InterruptedException {
            System.out.println(new Streamkeeper().start().bootstrap());
            Thread.sleep(60_000);
        }
    }

    private static boolean isOpen(String address) {
        try (Socket socket = new Socket("127.0.0.1", Integer.parseInt(address.split(":")[1]))) {
            return socket.isConnected();
        } catch (IOException refused) {
            return false;
        }
    }

    private static ServerSocket occupyPort() throws IOException {
        return new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"));
    }

    private static String send(HttpRequest.Builder request) throws IOException, InterruptedException {
        return HttpClient.newHttpClient().send(request.build(), BodyHandlers.ofString()).body().strip();
    }

    private static String startupError(Streamkeeper server) {
        return assertThrows(IllegalStateException.class, server::start).getMessage();
    }

    @Test
    void serverExitsWhenTestProcessIsKilled(@TempDir Path temporary) throws Exception {
        // Some CI servers run tests under nohup.
        List<String> command = new ArrayList<>(OS.WINDOWS.isCurrentOs() ? List.of() : List.of("nohup"));
        command.add(Path.of(System.getProperty("java.home"), "bin", "java").toString());
        // On Windows, the JVM's performance data would be in the temporary directory.
        command.addAll(List.of("-XX:-UsePerfData", TestProcess.class.getName()));
        ProcessBuilder builder = new ProcessBuilder(command).redirectError(ProcessBuilder.Redirect.INHERIT);
        builder.environment().put("CLASSPATH", System.getProperty("java.class.path"));
        builder.environment().putAll(Map.of("TMPDIR", temporary.toString(), "TMP", temporary.toString()));
        Process tests = builder.start();
        String address = tests.inputReader().readLine();
        assertTrue(isOpen(address));
        tests.destroyForcibly();
        assertTimeoutPreemptively(Duration.ofSeconds(60), () -> {
            while (isOpen(address) || temporary.toFile().list().length > 0) {
                Thread.sleep(10);
            }
        });
    }

    @Test
    void clientCanStartBeforeServer() throws Exception {
        String address;
        try (ServerSocket free = occupyPort()) {
            address = "127.0.0.1:" + free.getLocalPort();
        }
        try (Producer<String, String> producer = new KafkaProducer<>(
                Map.of("bootstrap.servers", address), new StringSerializer(), new StringSerializer())) {
            Future<RecordMetadata> sent = ForkJoinPool.commonPool()
                    .submit(() -> producer.send(new ProducerRecord<>("orders", "early")).get());
            assertThrows(TimeoutException.class, () -> sent.get(200, TimeUnit.MILLISECONDS));
            try (Streamkeeper server = new Streamkeeper().listen(address).start()) {
                assertEquals(address, server.bootstrap());
                assertEquals(0, sent.get(10, TimeUnit.SECONDS).offset());
            }
        }
        assertFalse(isOpen(address));
    }

    @Test
    void startupErrorsReportTheCause() throws Exception {
        try (ServerSocket taken = occupyPort()) {
            String message = startupError(new Streamkeeper().listen("127.0.0.1:" + taken.getLocalPort()));
            assertTrue(message.matches("(?s).*" + taken.getLocalPort() + ".*(in use|os error 10048).*"), message);
        }
        String message = startupError(new Streamkeeper().setting("num.partitions", "x=\"a b\""));
        assertTrue(message.contains("Invalid value x=\"a b\" for configuration num.partitions"), message);
        message = startupError(new Streamkeeper().binary(Path.of("/nowhere/streamkeeper")));
        assertTrue(message.contains("nowhere") && message.contains("cargo install"), message);
        assertThrows(IllegalStateException.class, new Streamkeeper()::reset);
    }

    @Test
    void schemaRegistryIsServedOnRequest() throws Exception {
        try (Streamkeeper without = new Streamkeeper().start()) {
            String message = assertThrows(IllegalStateException.class, without::schemaRegistryUrl).getMessage();
            assertTrue(message.contains("call schemaRegistry()"), message);
        }
        try (Streamkeeper server = new StreamkeeperExtension().schemaRegistry().start()) {
            String subjects = server.schemaRegistryUrl() + "/subjects";
            send(HttpRequest.newBuilder(URI.create(subjects + "/orders-value/versions"))
                    .header("Content-Type", "application/json")
                    .POST(BodyPublishers.ofString("{\"schema\": \"\\\"string\\\"\"}")));
            assertEquals("[\"orders-value\"]", send(HttpRequest.newBuilder(URI.create(subjects))));
            server.reset();
            assertEquals("[]", send(HttpRequest.newBuilder(URI.create(subjects))));
        }
    }
}
