// mongosh awaits each call implicitly.
const things = db.getSiblingDB('anywhere').things;
things.insertOne({ _id: 'first' });
const stream = things.watch();
stream.tryNext();
const session = db.getMongo().startSession();
session.startTransaction();
session.getDatabase('anywhere').things.insertOne({ _id: 'second' });
session.commitTransaction();
print(stream.next().documentKey._id);
stream.close();
