package streamkeeper;

import java.io.File;
import java.io.IOException;
import java.net.URISyntaxException;
import java.net.URL;
import java.net.URLClassLoader;
import java.security.CodeSource;
import java.util.Arrays;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import java.util.stream.Collectors;

/** Loads the project's own classes again, which resets their static fields. Libraries come from the parent. */
class ProjectLoader extends URLClassLoader {
    private static final List<File> ENTRIES = Arrays.stream(
                    System.getProperty("java.class.path", "").split(File.pathSeparator))
            .filter(entry -> !entry.isEmpty())
            .map(entry -> canonical(new File(entry)))
            .filter(entry -> isBuildOutput(entry) && !entry.equals(location(ProjectLoader.class)))
            .collect(Collectors.toList());

    ProjectLoader(ClassLoader libraries) throws IOException {
        super(new URL[0], libraries);
        for (File entry : ENTRIES) {
            addURL(entry.toURI().toURL());
        }
    }

    static ProjectLoader create(ClassLoader libraries) throws IOException {
        return RoundState.HAS_SPRING ? SpringRounds.createLoader(libraries) : new ProjectLoader(libraries);
    }

    static boolean hasClasses() {
        return !ENTRIES.isEmpty();
    }

    static boolean reloads(Class<?> type) {
        return type.getClassLoader() == ClassLoader.getSystemClassLoader()
                && !type.getModule().isNamed()
                && ENTRIES.contains(location(type));
    }

    @Override
    protected Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
        synchronized (getClassLoadingLock(name)) {
            Class<?> loaded = findLoadedClass(name);
            if (loaded != null) {
                return loaded;
            }
            boolean isInProject = findResource(name.replace('.', '/') + ".class") != null;
            return isInProject ? findClass(name) : getParent().loadClass(name);
        }
    }

    /** The parent lists the same resources. */
    @Override
    public Enumeration<URL> findResources(String name) {
        return Collections.emptyEnumeration();
    }

    /** Gradle passes the project's other modules as jars, and Failsafe also the module under test. */
    private static boolean isBuildOutput(File entry) {
        return entry.isDirectory() || entry.toURI().getPath().matches(".*/(target|build/libs)/[^/]+\\.jar");
    }

    /** Returns the class's directory or jar, or null if it has none. */
    private static File location(Class<?> type) {
        CodeSource source = type.getProtectionDomain().getCodeSource();
        URL url = source == null ? null : source.getLocation();
        try {
            return url == null ? null : canonical(new File(url.toURI()));
        } catch (URISyntaxException | IllegalArgumentException notAFile) {
            return null;
        }
    }

    private static File canonical(File file) {
        try {
            return file.getCanonicalFile();
        } catch (IOException invalid) {
            return file;
        }
    }
}
