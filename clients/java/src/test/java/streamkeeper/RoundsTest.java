package streamkeeper;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.DriverManager;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInfo;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.io.TempDir;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.TagFilter;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;
import streamkeeper.spring.EmbeddedKafka;

/** Plays the part of {@code streamkeeper chaos} for a build in another JVM. */
@Timeout(180)
class RoundsTest {
    @TempDir
    Path directory;

    private Process build;

    /** Executes one plan per class, as Surefire may. */
    static class Build {
        public static void main(String[] classes) {
            try (var session = LauncherFactory.openSession()) {
                for (String name : classes) {
                    var request = LauncherDiscoveryRequestBuilder.request()
                            .selectors(DiscoverySelectors.selectClass(name))
                            .filters(TagFilter.excludeTags("excluded"))
                            .configurationParameter("junit.jupiter.testinstance.lifecycle.default", "per_class");
                    session.getLauncher().execute(request.build());
                }
            }
        }
    }

    static class Leaks {
        static final Streamkeeper kafka = new Streamkeeper("orders").start();
        static final List<String> orders = new ArrayList<>();

        @Test
        void staticField() {
            receive(orders);
            assertTrue(orders.contains("a book"), "nothing in the field");
        }

        @Test
        void database() throws Exception {
            try (var connection = DriverManager.getConnection("jdbc:h2:mem:shop;DB_CLOSE_DELAY=-1")) {
                connection.createStatement().execute("create table orders (id int)");
            }
        }

        @Test
        void propertyAndClientId() {
            assertNull(System.setProperty("leaked", "yes"));
            try (var producer = producer(kafka)) {
                assertEquals("producer-1", producer.metrics().keySet().iterator().next().tags().get("client-id"));
            }
        }
    }

    @SpringJUnitConfig
    @EmbeddedKafka
    static class LeaksBean {
        @Configuration
        static class Application implements AutoCloseable {
            @Bean
            List<String> orders() {
                return new ArrayList<>();
            }

            @Override
            public void close() {
                System.out.println("> closed");
            }
        }

        @Test
        void bean(@Autowired Application application) {
            receive(application.orders());
            assertTrue(application.orders().contains("a book"), "nothing in the bean");
        }
    }

    @Test
    void noTestPassesOnOldData() throws Exception {
        create("repeat");
        start(Leaks.class, LeaksBean.class);
        assertTrue(passes(1), this::output);
        create("fault");
        assertFalse(passes(2), this::output);
        assertPrinted("nothing in the field", "nothing in the bean", "LeaksBean.bean(RoundsTest.java:");
        List<String> otherFailures = Files.readAllLines(directory.resolve("other-failures"));
        assertEquals(1, otherFailures.size(), otherFailures::toString);
        assertTrue(otherFailures.get(0).contains("staticField"), otherFailures::toString);
        // The broker's failure report has the test's name.
        assertPrinted("LeaksBean#bean:");
        Files.delete(directory.resolve("fault"));
        assertTrue(passes(3), this::output);
        assertEquals(Collections.nCopies(3, "> closed"), events());
        assertEquals(0, build.children().count());
        finish();
    }

    static class Stops {
        @RegisterExtension
        static final StreamkeeperExtension kafka = new StreamkeeperExtension();

        @Test
        void fails() {
            kafka.close();
            throw new AssertionError();
        }
    }

    @Test
    void aFailureAfterTheBrokerHasStoppedIsNamed() throws Exception {
        Files.writeString(
                directory.resolve("plan.json"), "{\"is_recording\":true,\"is_one_test\":false,\"trials\":{}}");
        start(Stops.class);
        build.waitFor();
        List<String> otherFailures = Files.readAllLines(directory.resolve("other-failures"));
        assertEquals(List.of(Stops.class.getName() + "#fails"), otherFailures);
    }

    static class Varied {
        int count;

        @RepeatedTest(2)
        void repeated(TestInfo test) {
            System.out.println("> " + test.getDisplayName() + " " + ++count);
        }

        @Test
        @Tag("excluded")
        void excluded() {
            System.out.println("> excluded");
        }

        @Nested
        class Inner {
            @Test
            void runsItsOwnLauncher() {
                Suite.run(Empty.class).assertPassed(1);
                System.out.println("> inner " + ++count);
            }
        }

        @AfterAll
        static void tearDown() {
            assertFalse(Files.exists(Path.of("fault")));
        }
    }

    static class Empty {
        @Test
        void passes() {}
    }

    @Test
    void roundsHaveTheSameTestsAndConfigurationWithoutOtherLibraries() throws Exception {
        create("repeat");
        create("fault");
        List<String> junitOnly = classPath().stream()
                .filter(entry -> entry.matches(".*(junit|opentest4j|classes).*"))
                .toList();
        start(junitOnly, Varied.class);
        assertFalse(passes(1), this::output);
        assertFalse(passes(2), this::output);
        Files.delete(directory.resolve("fault"));
        assertTrue(passes(3), this::output);
        var round = List.of("> repetition 1 of 2 1", "> repetition 2 of 2 2", "> inner 3");
        assertEquals(Collections.nCopies(3, round).stream().flatMap(List::stream).toList(), events());
        finish();
    }

    @Test
    void aNewProcessRunsOnlyTheSelectedMethods() throws Exception {
        select("only", Named.class.getName() + "#first[2]");
        start(Named.class);
        finish();
        assertEquals(List.of("> first"), events());
    }

    @Test
    void eachLaterRoundHasItsOwnSelection() throws Exception {
        create("repeat");
        select("only", Named.class.getName() + "#first");
        start(Named.class);
        assertTrue(passes(1), this::output);
        assertEquals(2, events().size());
        select("except", Named.class.getName() + "#first");
        assertTrue(passes(2), this::output);
        assertEquals(List.of("> second"), events().subList(2, events().size()));
        finish();
    }

    static class Named {
        @Test
        void first() {
            System.out.println("> first");
        }

        @Test
        void second() {
            System.out.println("> second");
        }
    }

    private void select(String... lines) throws IOException {
        Files.write(directory.resolve("selection"), List.of(lines));
    }

    @Test
    void repetitionIsOnlyOfferedUntilItIsRequested() throws Exception {
        start(Empty.class);
        finish();
        assertFalse(exists("passed-1"));
    }

    static class LeaksClient {
        @Test
        void connects() throws IOException {
            Path address = Path.of("address");
            String listen = Files.exists(address) ? Files.readString(address) : "127.0.0.1:0";
            Streamkeeper kafka = new Streamkeeper("orders").listen(listen).start();
            Files.writeString(address, kafka.bootstrap());
            var producer = producer(kafka);
            producer.partitionsFor("orders");
            if (!Files.exists(Path.of("leak"))) {
                producer.close();
            }
        }
    }

    @Test
    void anOpenClientOfAFixedPortFailsTheNextRound() throws Exception {
        create("repeat");
        start(LeaksClient.class);
        assertTrue(passes(1), this::output);
        create("leak");
        assertTrue(passes(2), this::output);
        assertFalse(passes(3), this::output);
        assertPrinted("a Kafka client was not closed");
        finish();
    }

    @AfterEach
    void stopBuild() {
        build.destroyForcibly().onExit().join();
    }

    /** The application, which loses its record if there is a fault. */
    static void receive(List<String> orders) {
        if (!Files.exists(Path.of("fault"))) {
            orders.add("a book");
        }
    }

    static KafkaProducer<String, String> producer(Streamkeeper kafka) {
        Map<String, Object> settings = Map.of("bootstrap.servers", kafka.bootstrap());
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    private static List<String> classPath() {
        return List.of(System.getProperty("java.class.path").split(File.pathSeparator));
    }

    private void start(Class<?>... classes) throws IOException {
        start(classPath(), classes);
    }

    private void start(List<String> classPath, Class<?>... classes) throws IOException {
        String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
        var builder = new ProcessBuilder(java, "-XX:TieredStopAtLevel=1", Build.class.getName());
        Arrays.stream(classes).map(Class::getName).forEach(builder.command()::add);
        builder.environment().put("CLASSPATH", String.join(File.pathSeparator, classPath));
        builder.environment().put("STREAMKEEPER_CHAOS_DIR", directory.toString());
        builder.redirectErrorStream(true).redirectOutput(directory.resolve("output").toFile());
        build = builder.directory(directory.toFile()).start();
    }

    private boolean passes(int round) throws Exception {
        if (round > 1) {
            create("next-" + (round - 1));
        }
        while (!exists("passed-" + round) && !exists("failed-" + round)) {
            assertTrue(build.isAlive(), this::output);
            Thread.sleep(10);
        }
        return exists("passed-" + round);
    }

    private void finish() throws Exception {
        Files.deleteIfExists(directory.resolve("repeat"));
        assertEquals(0, build.waitFor(), this::output);
        assertEquals(1, directory.toFile().list((parent, name) -> name.startsWith("runner-")).length);
    }

    private void create(String file) throws IOException {
        Files.createFile(directory.resolve(file));
    }

    private boolean exists(String file) {
        return Files.exists(directory.resolve(file));
    }

    private void assertPrinted(String... texts) {
        Arrays.stream(texts).forEach(text -> assertTrue(output().contains(text), this::output));
    }

    private List<String> events() {
        return output().lines().filter(line -> line.startsWith("> ")).toList();
    }

    private String output() {
        try {
            return Files.readString(directory.resolve("output"));
        } catch (IOException error) {
            return error.toString();
        }
    }
}
