// One connection to the server: the MongoDB wire protocol (OP_MSG) over a WebSocket.
import { BSON } from "/libraries.mjs";
import { decode, plain } from "./values.js";

const OP_MSG = 2013;
const HEADER_BYTES = 21;
const FRAME_BYTES_MAX = 4 << 10;

export const UNAUTHORIZED = 13;

export class Connection {
  #socket = new WebSocket(`${location.origin.replace("http", "ws")}/wire`);
  #opened = new Promise((resolve) => (this.#socket.onopen = resolve));
  #pending;
  #reply = new Uint8Array(4);
  #received = 0;

  constructor() {
    this.#socket.binaryType = "arraybuffer";
    this.#socket.onmessage = ({ data }) => this.#receive(new Uint8Array(data));
    this.#socket.onclose = () => this.close();
  }

  get isClosed() {
    return this.#socket.readyState > WebSocket.OPEN;
  }

  /** The server interrupts the running command. */
  close() {
    this.#socket.close();
    this.#pending?.reject(new Error("The connection to the server was closed."));
  }

  /** Runs one command at a time. Throws the server's error, including a write error. */
  async run(database, command, exact) {
    const $readPreference = { mode: "primaryPreferred" };
    const body = BSON.serialize({ ...command, $db: database, $readPreference });
    const message = new Uint8Array(HEADER_BYTES + body.length);
    const header = new DataView(message.buffer);
    header.setInt32(0, message.length, true);
    header.setInt32(12, OP_MSG, true);
    message.set(body, HEADER_BYTES);
    const received = new Promise((resolve, reject) => (this.#pending = { resolve, reject }));
    if (this.isClosed) this.close();
    await Promise.race([received, this.#opened]);
    for (let at = 0; at < message.length; at += FRAME_BYTES_MAX) {
      this.#socket.send(message.subarray(at, at + FRAME_BYTES_MAX));
    }
    const reply = plain(decode((await received).subarray(HEADER_BYTES)), exact);
    const error = reply.ok ? (reply.writeErrors?.[0] ?? reply.writeConcernError) : reply;
    if (error) throw Object.assign(new Error(error.errmsg), { code: error.code, codeName: error.codeName });
    return reply;
  }

  /** Fills a buffer for the length prefix, and then one for the whole message. */
  #receive(bytes) {
    const taken = bytes.subarray(0, this.#reply.length - this.#received);
    this.#reply.set(taken, this.#received);
    this.#received += taken.length;
    if (this.#received < this.#reply.length) return;
    if (this.#received === 4) {
      this.#reply = new Uint8Array(new DataView(this.#reply.buffer).getInt32(0, true));
      return this.#receive(bytes.subarray(taken.length));
    }
    this.#pending.resolve(this.#reply);
    [this.#reply, this.#received, this.#pending] = [new Uint8Array(4), 0, undefined];
  }
}
