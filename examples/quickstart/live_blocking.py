from banyan_live.blocking import connect

with connect("127.0.0.1:1883", "127.0.0.1:1884") as db, db.live("plants/#") as plants:
    db.put("plants/fern", {"water": 3})
    print(len(plants), plants["plants/fern"].value)
    db.edit("plants/count", lambda n: (n or 0) + 1)
    for change in plants.changes():
        print(change.topic, change.record.value if change.record else "deleted")
