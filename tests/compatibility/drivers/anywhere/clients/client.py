import sys

from pymongo import MongoClient

with MongoClient(sys.argv[1]) as client:
    things = client.anywhere.things
    things.insert_one({"_id": "first"})
    with things.watch() as stream, client.start_session() as session:
        session.with_transaction(lambda own: things.insert_one({"_id": "second"}, session=own))
        print(next(stream)["documentKey"]["_id"])
