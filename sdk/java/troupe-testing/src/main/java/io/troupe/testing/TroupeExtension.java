package io.troupe.testing;

import io.troupe.Client;
import java.util.List;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * Gives JUnit tests a {@link TestNode}. In a static field with {@code @RegisterExtension}, the tests of the
 * class share one node. In an instance field, each test has its own.
 */
public final class TroupeExtension
        implements BeforeAllCallback, BeforeEachCallback, AfterEachCallback, AfterAllCallback {
    private final Object[] parts;
    private List<String> options = List.of();
    private TestNode node;
    private String owner;

    /** Names the parts that the worker serves. */
    public TroupeExtension(Object... parts) {
        this.parts = parts.clone();
    }

    /** Sets more options for trouped. */
    public TroupeExtension options(String... arguments) {
        options = List.of(arguments);
        return this;
    }

    /** Returns the running node. */
    public TestNode node() {
        if (node == null) {
            throw new IllegalStateException("the node runs only during tests; is @RegisterExtension missing?");
        }
        return node;
    }

    /** Returns a client of the running node. */
    public Client client() {
        return node().client();
    }

    @Override
    public void beforeAll(ExtensionContext context) {
        beforeEach(context);
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        if (node == null) {
            node = TestNode.startWith(options, parts);
            owner = context.getUniqueId();
        }
    }

    @Override
    public void afterEach(ExtensionContext context) {
        if (node != null && context.getUniqueId().equals(owner)) {
            node.close();
            node = null;
        }
    }

    @Override
    public void afterAll(ExtensionContext context) {
        afterEach(context);
    }
}
