"""Time series collections."""

from datetime import datetime, timedelta

from pymongo.database import Database

START = datetime(2026, 1, 1)


def test_measurements_are_filtered_grouped_and_deleted(database: Database) -> None:
    weather = database.create_collection("weather", timeseries={"timeField": "at", "metaField": "sensor"})
    weather.insert_many({"at": START + timedelta(minutes=n), "sensor": n % 2, "value": n} for n in range(240))

    first_hour = {"$match": {"at": {"$lt": START + timedelta(hours=1)}}}
    averages = {"$group": {"_id": "$sensor", "average": {"$avg": "$value"}}}
    groups = weather.aggregate([first_hour, averages, {"$sort": {"_id": 1}}])
    assert list(groups) == [{"_id": 0, "average": 29}, {"_id": 1, "average": 30}]

    weather.delete_many({"sensor": 0})
    assert [measurement["value"] for measurement in weather.find().sort("at")] == list(range(1, 240, 2))
