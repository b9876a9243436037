// Changes a document only if it is still, byte for byte, what the user saw.
import { BSON } from "/libraries.mjs";
import { run } from "./client.js";
import { format, parse } from "./syntax.js";
import { equalBytes } from "./values.js";

const WRITE_CONFLICT = 112;

const conflict = () =>
  new Error("Another client has changed or deleted this document, so nothing was saved. Run the query again.");

/** Returns the document as text. Throws if saving that text would change the document. */
export function editableText(document) {
  const text = format(document);
  try {
    if (equalBytes(BSON.serialize(parse(text)), document.bytes)) return text;
  } catch {
    // Reported below.
  }
  throw new Error(
    "This document is read-only here, because it has a duplicate field or a value that the editor cannot preserve.",
  );
}

/** Replaces the document in a transaction, or deletes it if there is no replacement. */
export async function changeDocument({ database, collection }, original, replacement) {
  const lsid = { id: new BSON.UUID() };
  const session = { lsid, txnNumber: BSON.Long.ONE, autocommit: false };
  const q = { _id: { $eq: original.get("_id") } };
  const isStored = async (bytes, startTransaction) => {
    const find = { find: collection, filter: q, singleBatch: true, startTransaction, ...session };
    const [found] = (await run(database, find, { exact: ["firstBatch"] })).cursor.firstBatch;
    return found && equalBytes(found.bytes, bytes);
  };
  try {
    if (!(await isStored(original.bytes, true))) throw conflict();
    const write = replacement
      ? { update: collection, updates: [{ q, u: replacement }] }
      : { delete: collection, deletes: [{ q, limit: 1 }] };
    await run(database, { ...write, ...session });
    if (replacement && !(await isStored(BSON.serialize(replacement)))) {
      throw new Error(
        "Nothing was saved, because the server would alter this document. Keep _id first, and avoid Timestamp(0, 0).",
      );
    }
    await run("admin", { commitTransaction: 1, ...session });
  } catch (error) {
    // The transaction may have ended already.
    await run("admin", { abortTransaction: 1, ...session }).catch(() => {});
    throw error.code === WRITE_CONFLICT ? conflict() : error;
  }
}
