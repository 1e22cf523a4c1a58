package streamkeeper;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.FileTime;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Selection and extraction of the binary in the jar. */
class BundledBinaryTest {
    private static final byte[] CONTENT = {1, 2, 3};

    @TempDir
    Path cache;

    private static Path extractTo(Path directory) throws IOException {
        Path binary = BundledBinary.extract(CONTENT, directory, "streamkeeper");
        assertArrayEquals(CONTENT, Files.readAllBytes(binary));
        assertTrue(Files.isExecutable(binary));
        return binary;
    }

    @ParameterizedTest
    @CsvSource({
        "Linux, amd64, linux-amd64/streamkeeper",
        "Linux, aarch64, linux-arm64/streamkeeper",
        "Linux, riscv64, linux-riscv64/streamkeeper",
        "Mac OS X, x86_64, macos-amd64/streamkeeper",
        "Mac OS X, aarch64, macos-arm64/streamkeeper",
        "Darwin, arm64, macos-arm64/streamkeeper",
        "Windows 11, amd64, windows-amd64/streamkeeper.exe",
        "Windows 11, aarch64, windows-amd64/streamkeeper.exe",
    })
    void binaryMatchesTheSystem(String osName, String osArch, String resource) {
        assertEquals(resource, BundledBinary.candidates(osName, osArch).get(0));
    }

    @Test
    void intactCopyIsNotWrittenAgain() throws IOException {
        FileTime old = FileTime.fromMillis(1_000_000_000_000L);
        Path binary = Files.setLastModifiedTime(extractTo(cache), old);
        assertNotEquals(binary, BundledBinary.extract(new byte[] {1, 2, 4}, cache, "streamkeeper"));
        assertEquals(binary, extractTo(cache));
        assertEquals(old, Files.getLastModifiedTime(binary));
    }

    @Test
    void corruptCopyIsReplaced() throws IOException {
        Path binary = Files.write(extractTo(cache), new byte[3]);
        assertEquals(binary, extractTo(cache));
    }

    @Test
    void unusableCacheFallsBackToATemporaryFile() throws IOException {
        extractTo(Files.createFile(cache.resolve("not a directory")));
        assertTrue(extractTo(Path.of("relative")).isAbsolute());
    }
}
