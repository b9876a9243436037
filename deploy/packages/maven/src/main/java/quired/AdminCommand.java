package quired;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.LinkedHashMap;
import java.util.Map;

/** A minimal OP_MSG client for admin commands, so that this package does not depend on a driver. */
final class AdminCommand {
    private static final int OP_MSG = 2013;
    private static final int HEADER_BYTES = 16;
    /** The flag bits, and the kind byte of the only section. */
    private static final int BEFORE_DOCUMENT_BYTES = 5;

    private final ByteArrayOutputStream fields = new ByteArrayOutputStream();

    AdminCommand(String name, Object value) {
        with(name, value);
    }

    /** Adds a field whose value is a string, a number, a boolean or null. */
    AdminCommand with(String name, Object value) {
        if (value == null) {
            field(10, name);
        } else if (value instanceof String) {
            byte[] text = ((String) value).getBytes(UTF_8);
            field(2, name).writeBytes(little(4).putInt(text.length + 1).array());
            fields.writeBytes(text);
            fields.write(0);
        } else if (value instanceof Boolean) {
            field(8, name).write((Boolean) value ? 1 : 0);
        } else {
            field(18, name).writeBytes(little(8).putLong(((Number) value).longValue()).array());
        }
        return this;
    }

    /** Runs the command, and returns the scalar fields of the reply. Throws if the server rejects it. */
    Map<String, Object> run(int port) throws IOException {
        with("$db", "admin");
        int document = 4 + fields.size() + 1;
        int length = HEADER_BYTES + BEFORE_DOCUMENT_BYTES + document;
        ByteBuffer message = little(length).putInt(length).putInt(1).putInt(0).putInt(OP_MSG);
        message.putInt(0).put((byte) 0).putInt(document).put(fields.toByteArray()).put((byte) 0);
        Map<String, Object> reply;
        try (Socket server = new Socket(InetAddress.getLoopbackAddress(), port)) {
            server.getOutputStream().write(message.array());
            DataInputStream input = new DataInputStream(server.getInputStream());
            byte[] rest = new byte[Integer.reverseBytes(input.readInt()) - 4];
            input.readFully(rest);
            reply = read(ByteBuffer.wrap(rest).order(ByteOrder.LITTLE_ENDIAN));
        }
        if (!Double.valueOf(1).equals(reply.get("ok"))) {
            throw new IOException("quired: " + reply.get("errmsg"));
        }
        return reply;
    }

    private static Map<String, Object> read(ByteBuffer reply) throws IOException {
        Map<String, Object> found = new LinkedHashMap<>();
        reply.position(HEADER_BYTES - 4 + BEFORE_DOCUMENT_BYTES + 4);
        for (int kind = reply.get(); kind != 0; kind = reply.get()) {
            String name = name(reply);
            int start = reply.position();
            switch (kind) {
                case 1:
                    found.put(name, reply.getDouble());
                    break;
                case 2:
                    byte[] text = new byte[reply.getInt()];
                    reply.get(text);
                    found.put(name, new String(text, 0, text.length - 1, UTF_8));
                    break;
                case 3:
                case 4:
                    reply.position(start + reply.getInt(start));
                    break;
                case 8:
                    found.put(name, reply.get() != 0);
                    break;
                case 9:
                case 17:
                case 18:
                    found.put(name, reply.getLong());
                    break;
                case 10:
                    break;
                case 16:
                    found.put(name, (long) reply.getInt());
                    break;
                default:
                    throw new IOException("quired: unsupported BSON type in the reply: " + kind);
            }
        }
        return found;
    }

    private static String name(ByteBuffer reply) {
        int start = reply.position();
        while (reply.get() != 0) {
            // Skip to the zero terminator.
        }
        return new String(reply.array(), start, reply.position() - 1 - start, UTF_8);
    }

    private ByteArrayOutputStream field(int kind, String name) {
        fields.write(kind);
        fields.writeBytes(name.getBytes(UTF_8));
        fields.write(0);
        return fields;
    }

    private static ByteBuffer little(int length) {
        return ByteBuffer.allocate(length).order(ByteOrder.LITTLE_ENDIAN);
    }
}
