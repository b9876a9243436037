package quired;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.ref.Reference;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * An in-memory server. It runs until {@link #close} is called, or until this process exits or is killed.
 */
public final class Quired implements AutoCloseable {
    /** The id of the log message "Waiting for connections". */
    private static final String WAITING_FOR_CONNECTIONS = "\"id\":23016,";

    private static final Pattern PORT = Pattern.compile("\"port\":(\\d+)");
    private static final int LINES_SHOWN = 20;

    private final Process process;
    private final int port;
    private final AtomicInteger forks = new AtomicInteger();

    private Quired(Process process, int port) {
        this.process = process;
        this.port = port;
    }

    /** Starts a server with optional command-line arguments, and waits until it accepts connections. */
    public static Quired start(String... args) throws IOException {
        List<String> argv = new ArrayList<>(List.of(ServerBinary.find().toString()));
        argv.addAll(List.of("--port", "0", "--bind_ip", "127.0.0.1", "--nounixsocket"));
        argv.addAll(List.of("--storageEngine", "inMemory", "--setParameter", "enableTestCommands=1"));
        argv.add("--endWithInput");
        argv.addAll(List.of(args));
        Process process = new ProcessBuilder(argv).redirectErrorStream(true).start();
        BufferedReader log =
                new BufferedReader(new InputStreamReader(process.getInputStream(), StandardCharsets.UTF_8));
        List<String> last = new ArrayList<>();
        for (String line = log.readLine(); line != null; line = log.readLine()) {
            Matcher port = PORT.matcher(line);
            if (line.contains(WAITING_FOR_CONNECTIONS) && port.find()) {
                drain(process, log);
                return new Quired(process, Integer.parseInt(port.group(1)));
            }
            last.add(line);
            if (last.size() > LINES_SHOWN) {
                last.remove(0);
            }
        }
        throw new IOException("quired exited during startup:\n" + String.join("\n", last));
    }

    /** Drain the log, or the server blocks. Keep its standard input open, or the server exits. */
    private static void drain(Process process, BufferedReader log) {
        Thread reader = new Thread(() -> {
            try {
                while (log.readLine() != null) {
                    // Discard the line.
                }
            } catch (IOException closed) {
                // The server has exited.
            }
            Reference.reachabilityFence(process);
        }, "quired");
        reader.setDaemon(true);
        reader.start();
    }

    public String uri() {
        return "mongodb://127.0.0.1:" + port + "/";
    }

    public int port() {
        return port;
    }

    /** Saves the state of all databases as a named snapshot. */
    public void snapshot(String name) throws IOException {
        new AdminCommand("quireSnapshot", name).run(port);
    }

    /** Restores all databases from a snapshot. */
    public void restore(String name) throws IOException {
        new AdminCommand("quireRestore", name).run(port);
    }

    /** Creates a copy-on-write copy of a database, and returns its name. Give each parallel test its own fork. */
    public String fork(String database) throws IOException {
        String name = database + "_" + forks.incrementAndGet();
        new AdminCommand("quireFork", database).with("to", name).run(port);
        return name;
    }

    /** Advances the server's clock. Data that expires by then is deleted before this returns. */
    public void advance(Duration time) throws IOException {
        new AdminCommand("quireClock", 1).with("advanceMS", time.toMillis()).run(port);
    }

    /** Resets the server's clock to the system time. */
    public void resetTime() throws IOException {
        new AdminCommand("quireClock", 1).with("reset", true).run(port);
    }

    /** Deletes expired documents now, and returns their number. */
    public long expire() throws IOException {
        return ((Number) new AdminCommand("quireExpire", 1).run(port).get("deleted")).longValue();
    }

    /** Seeds {@code $sample} and {@code $rand}, which makes them reproducible. Null removes the seed. */
    public void seed(Long number) throws IOException {
        new AdminCommand("quireSeed", number).run(port);
    }

    /** Stops the server, and waits for it to exit. */
    @Override
    public void close() {
        process.destroy();
        boolean interrupted = false;
        while (process.isAlive()) {
            try {
                process.waitFor();
            } catch (InterruptedException ignored) {
                interrupted = true;
            }
        }
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
    }
}
