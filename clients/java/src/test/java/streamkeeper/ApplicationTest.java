package streamkeeper;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledOnOs;
import org.junit.jupiter.api.condition.OS;
import org.junit.jupiter.api.extension.RegisterExtension;

/** Applications that run as processes. */
@DisabledOnOs(value = OS.WINDOWS, disabledReason = "the applications are shell commands")
class ApplicationTest {
    @RegisterExtension
    static final StreamkeeperExtension kafka = new StreamkeeperExtension();

    @Test
    void anApplicationGetsItsOptionsAndItsOwnAddress() {
        String script = "[ \"$KAFKA\" = \"$STREAMKEEPER_BOOTSTRAP\" ] && echo \"in $PWD.\"; exit 3";
        ApplicationCommand command = new ApplicationCommand("sh", "-c", script).env("KAFKA", kafka.bootstrap());
        ApplicationProcess application = kafka.run(command.directory(Path.of("/")).restartOnFailure());
        assertEquals(3, application.waitForExit(Duration.ofMinutes(1)));
        assertEquals(11, kafka.explain().lines().filter(line -> line.endsWith("in /.")).count());
    }

    @Test
    void anApplicationEndsWithItsTest() {
        ApplicationProcess application = kafka.run(new ApplicationCommand("sleep", "600"));
        application.kill();
        application.start();
        assertEquals(143, application.stop());
        kafka.cleanUp();
        assertTrue(assertThrows(IllegalStateException.class, application::start).getMessage().contains("was closed"));
    }

    @Test
    void aWrongCommandIsNamed() {
        ApplicationCommand command = new ApplicationCommand("no-such-program");
        String message = assertThrows(IllegalStateException.class, () -> kafka.run(command)).getMessage();
        assertTrue(message.contains("cannot run \"no-such-program\""), message);
    }
}
