package streamkeeper;

import java.nio.file.Path;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.opentest4j.TestAbortedException;

/**
 * A JUnit extension that runs a broker for a test class and resets it before each test, unless the broker is shared.
 * When a test fails, the extension prints {@link #explain}.
 *
 * <pre>{@code
 * @RegisterExtension
 * static final StreamkeeperExtension kafka = new StreamkeeperExtension("orders:6");
 * }</pre>
 */
public class StreamkeeperExtension extends Streamkeeper
        implements BeforeAllCallback, BeforeEachCallback, AfterTestExecutionCallback, AfterEachCallback,
                AfterAllCallback {
    /** The id of the context that started the server: the test class, or a single test if the field is not static. */
    private String owner;

    /**
     * Creates the extension.
     *
     * @param topics the topics to create before each test, such as {@code orders}, {@code orders:6} (six partitions)
     *     or {@code orders:6:cleanup.policy=compact}
     */
    public StreamkeeperExtension(String... topics) {
        super(topics);
    }

    @Override
    public StreamkeeperExtension setting(String key, Object value) {
        super.setting(key, value);
        return this;
    }

    @Override
    public StreamkeeperExtension listen(String address) {
        super.listen(address);
        return this;
    }

    @Override
    public StreamkeeperExtension binary(Path program) {
        super.binary(program);
        return this;
    }

    @Override
    public StreamkeeperExtension url(String address) {
        super.url(address);
        return this;
    }

    @Override
    public StreamkeeperExtension chaos(Chaos options) {
        super.chaos(options);
        return this;
    }

    @Override
    public StreamkeeperExtension schemaRegistry() {
        super.schemaRegistry();
        return this;
    }

    @Override
    public void beforeAll(ExtensionContext context) {
        if (owner == null) {
            start();
            owner = context.getUniqueId();
        }
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        beforeAll(context);
        if (!isShared()) {
            reset();
        }
    }

    @Override
    public void afterTestExecution(ExtensionContext context) throws InterruptedException {
        if (context.getExecutionException().filter(error -> !(error instanceof TestAbortedException)).isPresent()) {
            explainFailure(context.getDisplayName());
        }
    }

    @Override
    public void afterEach(ExtensionContext context) {
        cleanUp();
        afterAll(context);
    }

    @Override
    public void afterAll(ExtensionContext context) {
        if (context.getUniqueId().equals(owner)) {
            close();
            owner = null;
        }
    }
}
