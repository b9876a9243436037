package quired;

import java.io.IOException;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ExtensionContext.Store;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;

/**
 * Starts a server for each test class. Before each test, restores the databases to their state after
 * {@code @BeforeAll}. Methods receive the server through a parameter of type {@link Quired}.
 */
public final class QuiredExtension
        implements BeforeAllCallback, BeforeEachCallback, AfterAllCallback, ParameterResolver {
    private static final Namespace NAMESPACE = Namespace.create(QuiredExtension.class);

    /** A server, and the names of the test classes for which it has a snapshot. */
    private static final class Started {
        final Quired server;
        final Set<String> saved = ConcurrentHashMap.newKeySet();

        Started(Quired server) {
            this.server = server;
        }
    }

    @Override
    public void beforeAll(ExtensionContext context) throws IOException {
        Started outer = started(context);
        if (outer == null) {
            store(context).put(Started.class, new Started(Quired.start()));
            return;
        }
        // A nested class starts from the snapshot of its enclosing class.
        String enclosing = context.getRequiredTestClass().getEnclosingClass().getName();
        if (outer.saved.contains(enclosing)) {
            outer.server.restore(enclosing);
        }
    }

    @Override
    public void beforeEach(ExtensionContext context) throws IOException {
        Started started = required(context);
        String name = context.getRequiredTestClass().getName();
        if (started.saved.add(name)) {
            started.server.snapshot(name);
        } else {
            started.server.resetTime();
            started.server.restore(name);
        }
    }

    @Override
    public void afterAll(ExtensionContext context) {
        // Null for a nested class, because the enclosing class owns the server.
        Started own = store(context).remove(Started.class, Started.class);
        if (own != null) {
            own.server.close();
        }
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return parameter.getParameter().getType() == Quired.class;
    }

    @Override
    public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
        return required(context).server;
    }

    private static Started required(ExtensionContext context) {
        Started started = started(context);
        if (started == null) {
            throw new IllegalStateException("@ExtendWith(QuiredExtension.class) must annotate a class, not a method");
        }
        return started;
    }

    private static Started started(ExtensionContext context) {
        return store(context).get(Started.class, Started.class);
    }

    private static Store store(ExtensionContext context) {
        return context.getStore(NAMESPACE);
    }
}
