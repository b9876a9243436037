package quired;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;

/** Locates the bundled server, and extracts it into the user's cache on first use. */
final class ServerBinary {
    private ServerBinary() {}

    static Path find() throws IOException {
        String override = System.getenv("QUIRED_BIN");
        if (override != null && !override.isEmpty()) {
            return Path.of(override);
        }
        String platform = System.getProperty("os.name") + "-" + System.getProperty("os.arch");
        switch (platform) {
            case "Linux-amd64":
                return extract("x86_64");
            case "Linux-aarch64":
                return extract("aarch64");
            default:
                throw unsupported(platform);
        }
    }

    private static Path extract(String platform) throws IOException {
        Path server;
        try (InputStream digest = ServerBinary.class.getResourceAsStream("bin/" + platform + "/digest")) {
            if (digest == null) {
                throw unsupported(platform);
            }
            server = cache().resolve("quired").resolve(new String(digest.readAllBytes(), UTF_8)).resolve("quired");
        }
        if (!Files.exists(server)) {
            Files.createDirectories(server.getParent());
            // Write and rename, so that a concurrent process never sees a partial file.
            Path part = Files.createTempFile(server.getParent(), "part", null);
            try (InputStream packed = ServerBinary.class.getResourceAsStream("bin/" + platform + "/quired")) {
                Files.copy(packed, part, StandardCopyOption.REPLACE_EXISTING);
            }
            if (!part.toFile().setExecutable(true)) {
                throw new IOException(part + " cannot be made executable; set QUIRED_BIN to the path of quired");
            }
            Files.move(part, server, StandardCopyOption.ATOMIC_MOVE);
        }
        return server;
    }

    private static Path cache() {
        String xdg = System.getenv("XDG_CACHE_HOME");
        return xdg != null && !xdg.isEmpty()
                ? Path.of(xdg)
                : Path.of(System.getProperty("user.home"), ".cache");
    }

    private static IOException unsupported(String platform) {
        return new IOException("quired: no binary for " + platform + "; set QUIRED_BIN to the path of one");
    }
}
