package streamkeeper;

import java.io.IOException;
import java.security.ProtectionDomain;
import java.util.Map;
import org.springframework.core.SmartClassLoader;
import org.springframework.test.annotation.DirtiesContext.HierarchyMode;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.cache.ContextCache;
import org.springframework.test.context.cache.DefaultCacheAwareContextLoaderDelegate;

/** The part of {@link Rounds} that needs Spring on the class path. */
final class SpringRounds {
    private SpringRounds() {}

    /** Closes all cached contexts, also those without a broker. Spring has no API that lists them. */
    static void closeContexts() throws ReflectiveOperationException, InterruptedException {
        var cache = (ContextCache)
                RoundState.readField(DefaultCacheAwareContextLoaderDelegate.class, "defaultContextCache", null);
        var contexts = (Map<?, ?>) RoundState.readField(cache.getClass(), "contextMap", cache);
        Thread clock = new Thread(Brokers::expireFetches, "streamkeeper clock");
        clock.start();
        try {
            for (Object key : contexts.keySet().toArray()) {
                cache.remove((MergedContextConfiguration) key, HierarchyMode.EXHAUSTIVE);
            }
            cache.reset();
        } finally {
            clock.interrupt();
            clock.join();
        }
    }

    static ProjectLoader createLoader(ClassLoader libraries) throws IOException {
        return new Loader(libraries);
    }

    /** Lets Spring define each proxy beside the class that it extends. It is public for Spring's reflection. */
    public static final class Loader extends ProjectLoader implements SmartClassLoader {
        private Loader(ClassLoader libraries) throws IOException {
            super(libraries);
        }

        @Override
        public boolean isClassReloadable(Class<?> type) {
            return type.getClassLoader() == this;
        }

        @Override
        public ClassLoader getOriginalClassLoader() {
            return getParent();
        }

        @Override
        public Class<?> publicDefineClass(String name, byte[] code, ProtectionDomain domain) {
            return defineClass(name, code, 0, code.length, domain);
        }
    }
}
