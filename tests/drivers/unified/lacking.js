// Features that the driver under test lacks. Individual cases where it deviates are listed in
// driver.json.
'use strict';

/** Thrown when a case needs a feature that the driver lacks. */
class Lacking extends Error {
  get name() {
    return 'Lacking';
  }
}

/** Unsupported operations, keyed by class and name. */
const LACKING = {
  'Collection.mapReduce': 'the driver has no mapReduce since 5.0',
  'Collection.listIndexNames': 'the driver lists indexes whole only',
  'Db.listCollectionObjects': 'the driver lists no collections as objects',
  'ObservedClient.listDatabaseObjects': 'the driver lists no databases as objects',
  'GridFSBucket.deleteByName': 'the driver deletes files by id only',
  'GridFSBucket.renameByName': 'the driver renames files by id only',
};

/** Reason for skipping entities that need client-side encryption. */
const ENCRYPTION = 'client-side encryption needs libmongocrypt';

module.exports = { ENCRYPTION, LACKING, Lacking };
