// Operations on a cursor or a change stream.
'use strict';

module.exports = {
  async iterateUntilDocumentOrError(cursor) {
    for (;;) {
      // A non-tailable cursor returns null when exhausted.
      const document = await cursor.next();
      if (document !== null || cursor.closed) return document;
    }
  },
  async iterateOnce(cursor) {
    return cursor.tryNext();
  },
  async close(cursor, args) {
    await cursor.close(args);
  },
};
