"""Uses a server as its user `admin`, with one of Python's clients: python_clients.py CLIENT URL PASSWORD."""

import asyncio
import sys

import aiocouch
import couchdb  # type: ignore[import-untyped]
from ibmcloudant import CouchDbSessionAuthenticator, cloudant_v1  # type: ignore[import-untyped]


async def use_aiocouch(url: str, password: str) -> None:
    async with aiocouch.CouchDB(url, user="admin", password=password) as server:
        await server.check_credentials()
        database = await server.create("aiocouch")
        async with database.create_docs() as bulk:
            for n in range(30):
                bulk.create(f"lamp:{n}", data={"n": n})
        lamp = await database["lamp:7"]
        await lamp.attachment("photo").save(b"pixels", "image/png")
        await lamp.copy("copy")
        assert await (await database["copy"]).attachment("photo").fetch() == b"pixels"
        assert [found.id async for found in database.find({"n": 7})] == ["copy", "lamp:7"]
        assert len([one async for one in database.docs(prefix="lamp:1")]) == 11
        assert len([change async for change in database.changes()]) == 31
        await database.delete()
        assert "aiocouch" not in await server.keys()


def use_couchdb(url: str, password: str) -> None:
    server = couchdb.Server(url)
    server.resource.credentials = ("admin", password)
    assert server.version() and len(set(server.uuids(3))) == 3
    database = server.create("python")
    database["hall/lamp"] = {"n": 1}
    database.put_attachment(database["hall/lamp"], b"pixels", "photo.png")
    database.update([{"_id": "fan", "n": 2}, {"_id": "hall/é", "n": 3}])
    database.copy("hall/lamp", dict(database["hall/é"]))
    assert database.get_attachment("hall/é", "photo.png").read() == b"pixels"
    del database["fan"]
    assert [found.id for found in database.find({"selector": {"n": 1}})] == list(database) == ["hall/lamp", "hall/é"]
    assert len(database) == 2 and database.compact()
    assert sum("id" in change for change in database.changes(feed="continuous", timeout=100)) == 3
    del server["python"]
    assert "python" not in server


def use_ibmcloudant(url: str, password: str) -> None:
    server = cloudant_v1.CloudantV1(CouchDbSessionAuthenticator("admin", password))
    server.set_service_url(url)
    assert server.get_up_information().result["status"] == "ok"
    assert server.get_session_information().result["userCtx"]["name"] == "admin"
    server.put_database("ibm")
    for n, uuid in enumerate(server.get_uuids(count=3).result["uuids"]):
        server.put_document("ibm", uuid, {"n": n})
    assert server.post_dbs_info(["ibm"]).result[0]["info"]["doc_count"] == 3
    assert server.post_find("ibm", {"n": {"$gt": 1}}, fields=["n"]).result["docs"] == [{"n": 2}]
    assert len(server.post_all_docs("ibm", limit=2).result["rows"]) == 2
    assert len(server.post_changes("ibm").result["results"]) == 3
    server.delete_database("ibm")


if __name__ == "__main__":
    client, url, password = sys.argv[1:]
    if client == "aiocouch":
        asyncio.run(use_aiocouch(url, password))
    else:
        {"couchdb": use_couchdb, "ibmcloudant": use_ibmcloudant}[client](url, password)
