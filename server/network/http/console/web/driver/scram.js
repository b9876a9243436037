// SCRAM authentication (RFC 5802). It does not use WebCrypto, which browsers withhold from plain HTTP pages.
import { BSON, bytesToHex, hmac, md5, pbkdf2Async, sha1, sha256 } from "/libraries.mjs";

const ITERATIONS_MIN = 4096;

const bytes = (text) => new TextEncoder().encode(text);
const base64 = (data) => new BSON.Binary(data).toString("base64");
const attribute = (message, name) => message.split(",").find((it) => it[0] === name)?.slice(2);

/** Caches the derived key in `login`. `mechanisms` are those that the server offers for the user. */
export async function authenticate(connection, login, mechanisms = []) {
  const { database, user, password } = login;
  const [mechanism, hash, secret] =
    mechanisms.join() === "SCRAM-SHA-1"
      ? ["SCRAM-SHA-1", sha1, bytesToHex(md5(bytes(`${user}:mongo:${password}`)))]
      : ["SCRAM-SHA-256", sha256, password.normalize("NFKC")];
  const nonce = base64(crypto.getRandomValues(new Uint8Array(24)));
  const first = `n=${user.replaceAll("=", "=3D").replaceAll(",", "=2C")},r=${nonce}`;
  let reply = await connection.run(database, { saslStart: 1, mechanism, payload: bytes(`n,,${first}`) });
  const { conversationId } = reply;
  const send = (text) => connection.run(database, { saslContinue: 1, conversationId, payload: bytes(text) });

  const challenge = reply.payload.toString();
  const [nonces, salt, iterations] = ["r", "s", "i"].map((name) => attribute(challenge, name));
  if (!nonces.startsWith(nonce) || iterations < ITERATIONS_MIN) throw new Error("Invalid SCRAM challenge.");
  if (login.salt !== salt) {
    const options = { c: Number(iterations), dkLen: hash.outputLen };
    login.salt = salt;
    login.key = pbkdf2Async(hash, bytes(secret), BSON.Binary.createFromBase64(salt).value(), options);
  }
  const key = await login.key;
  const sign = (signingKey, text) => hmac(hash, signingKey, bytes(text));
  const final = `c=biws,r=${nonces}`;
  const transcript = `${first},${challenge},${final}`;
  const clientKey = sign(key, "Client Key");
  const proof = sign(hash(clientKey), transcript).map((byte, at) => byte ^ clientKey[at]);
  reply = await send(`${final},p=${base64(proof)}`);
  if (attribute(reply.payload.toString(), "v") !== base64(sign(sign(key, "Server Key"), transcript))) {
    throw new Error("The server's SCRAM signature is invalid.");
  }
  if (!reply.done) await send("");
}
