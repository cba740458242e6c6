import asyncio

import banyan_live


async def main() -> None:
    async with banyan_live.connect("127.0.0.1:1883", "127.0.0.1:1884") as db, db.live("plants/#") as plants:
        await db.put("plants/fern", {"water": 3})
        print(len(plants), plants["plants/fern"].value)  # a Mapping, complete within the block
        async for change in plants.changes():
            print(change.topic, change.record.value if change.record else "deleted")


asyncio.run(main())
