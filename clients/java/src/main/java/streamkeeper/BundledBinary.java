package streamkeeper;

import java.io.IOException;
import java.io.InputStream;
import java.nio.channels.FileChannel;
import java.nio.channels.OverlappingFileLockException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.zip.CRC32;

/**
 * Selects the jar's binary for this machine and extracts it to the user's cache directory. All JVMs share that copy,
 * because Windows cannot delete a running program, so that temporary copies would accumulate.
 */
final class BundledBinary {
    private static Path extracted;

    private BundledBinary() {}

    /** Returns the path of the bundled binary, or the name to look for on the PATH if the jar has none that fits. */
    static synchronized String command() throws IOException {
        if (extracted != null && Files.exists(extracted)) {
            return extracted.toString();
        }
        for (String resource : candidates(System.getProperty("os.name"), System.getProperty("os.arch"))) {
            try (InputStream bundled = BundledBinary.class.getResourceAsStream("bin/" + resource)) {
                if (bundled != null) {
                    String name = resource.substring(resource.lastIndexOf('/') + 1);
                    extracted = extract(bundled.readAllBytes(), cacheDirectory(), name);
                    return extracted.toString();
                }
            }
        }
        return "streamkeeper";
    }

    /** Returns the resources that may run on a system, the best first. */
    static List<String> candidates(String osName, String osArch) {
        String os = osName.toLowerCase(Locale.ROOT);
        String arch = osArch.replace("x86_64", "amd64").replace("aarch64", "arm64");
        if (os.startsWith("windows")) {
            // Windows on Arm emulates x86-64, and a 32-bit JVM usually runs on a 64-bit system.
            return List.of("windows-amd64/streamkeeper.exe");
        }
        if (os.startsWith("mac") || os.startsWith("darwin")) {
            // With Rosetta, Apple silicon runs both binaries, and the JVM may report either architecture.
            String other = arch.equals("arm64") ? "amd64" : "arm64";
            return List.of("macos-" + arch + "/streamkeeper", "macos-" + other + "/streamkeeper");
        }
        // A binary without a platform is one that the user has added.
        return List.of(os + "-" + arch + "/streamkeeper", "streamkeeper");
    }

    /** Returns an executable file with this content: in the cache, or a temporary one if the cache is unusable. */
    static Path extract(byte[] content, Path cache, String name) throws IOException {
        CRC32 checksum = new CRC32();
        checksum.update(content);
        String version = content.length + "-" + Long.toHexString(checksum.getValue());
        // In a container without a home directory, user.home is "?".
        if (cache.isAbsolute()) {
            try {
                return store(content, cache.resolve(version), name);
            } catch (IOException | OverlappingFileLockException unusable) {
                // The cache is read-only, or another class loader of this JVM is writing to it.
            }
        }
        Path directory = Files.createTempDirectory("streamkeeper");
        directory.toFile().deleteOnExit();
        directory.resolve(name).toFile().deleteOnExit();
        return write(content, directory.resolve(name));
    }

    private static Path store(byte[] content, Path directory, String name) throws IOException {
        Path binary = Files.createDirectories(directory).resolve(name);
        try (FileChannel lock =
                FileChannel.open(directory.resolve("lock"), StandardOpenOption.CREATE, StandardOpenOption.WRITE)) {
            lock.lock();
            // An intact binary is never replaced, because another JVM may be running it.
            if (!Files.isExecutable(binary) || !Arrays.equals(content, Files.readAllBytes(binary))) {
                Files.move(write(content, directory.resolve("partial")), binary, StandardCopyOption.ATOMIC_MOVE);
            }
        }
        return binary;
    }

    private static Path write(byte[] content, Path file) throws IOException {
        if (!Files.write(file, content).toFile().setExecutable(true)) {
            throw new IOException("cannot make " + file + " executable");
        }
        return file;
    }

    private static Path cacheDirectory() {
        for (String variable : List.of("XDG_CACHE_HOME", "LOCALAPPDATA")) {
            String directory = System.getenv(variable);
            if (directory != null && !directory.isEmpty()) {
                return Path.of(directory, "streamkeeper");
            }
        }
        return Path.of(System.getProperty("user.home"), ".cache", "streamkeeper");
    }
}
