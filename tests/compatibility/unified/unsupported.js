// Features that the driver under test lacks. Individual cases where it deviates are listed in
// driver.json.
'use strict';

/** Thrown when a case needs a feature that the driver lacks. */
class Unsupported extends Error {
  get name() {
    return 'Unsupported';
  }
}

/** Unsupported operations, keyed by class and name. */
const UNSUPPORTED_OPERATIONS = {
  'Collection.mapReduce': 'the driver has no mapReduce since 5.0',
  'Collection.listIndexNames': 'the driver has no listIndexNames',
  'Db.listCollectionObjects': 'the driver has no listCollectionObjects',
  'ObservedClient.listDatabaseObjects': 'the driver has no listDatabaseObjects',
  'GridFSBucket.deleteByName': 'the driver deletes files by id only',
  'GridFSBucket.renameByName': 'the driver renames files by id only',
};

/** Reason for skipping entities that need client-side encryption. */
const ENCRYPTION = 'client-side encryption needs libmongocrypt';

module.exports = { ENCRYPTION, UNSUPPORTED_OPERATIONS, Unsupported };
