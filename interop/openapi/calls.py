"""Ten calls with a client that is generated from /openapi.json. The same as calls.mjs."""

import io
import sys
import uuid

from banyan_client import Client, models
from banyan_client.api.feeds import get_changes
from banyan_client.api.reads import get_topic, list_children, list_topics
from banyan_client.api.writes import delete_topic, delete_topics, patch_topic, publish, put_topic, transact
from banyan_client.types import File

client = Client(sys.argv[1], raise_on_unexpected_status=True)

put = put_topic.sync_detailed("plants/fern", client=client, body=File(io.BytesIO(b'{"water":1}')))
assert put.status_code == 201

patched = patch_topic.sync("plants/fern", client=client, body={"light": "on"})
assert isinstance(patched, models.PutAnswer) and patched.applied

value = get_topic.sync("plants/fern", client=client)
assert isinstance(value, File) and value.payload.read() == b'{"water":1,"light":"on"}'

transaction = models.Transaction(
    if_=[models.Condition("plants/fern", revision=patched.revision)],
    then=[
        models.Put(models.MessageOperation("plants/ivy", json={"water": 2})),
        models.Get(models.GetOperation("plants/ivy")),
    ],
)
transacted = transact.sync(client=client, body=transaction, idempotency_key=str(uuid.uuid4()))
assert isinstance(transacted, models.TransactionAnswer)
read = transacted.results[1]
assert isinstance(read, models.Record) and read.json == {"water": 2}

page = list_topics.sync(client=client, filter_="plants/+")
assert isinstance(page, models.ListPage) and [item.topic for item in page.items] == ["plants/fern", "plants/ivy"]

children = list_children.sync("plants", client=client)
assert isinstance(children, models.ChildrenPage) and [child.name for child in children.items] == ["fern", "ivy"]

changes = get_changes.sync(client=client, filter_=["plants/#"], since=str(patched.revision))
assert isinstance(changes, models.ChangesPage) and changes.items[0].topic == "plants/ivy"

published = publish.sync(client=client, body=models.Publish("plants/bell", payload="ring"))
assert isinstance(published, models.PublishAnswer) and published.revision

deleted = delete_topics.sync(client=client, filter_="plants/#")
assert isinstance(deleted, models.DeleteFilterAnswer) and deleted.deleted == 2

missing = delete_topic.sync("plants/fern", client=client)
assert isinstance(missing, models.Problem) and missing.type_ == "/problems/topic-not-found"

print("Python client: ten calls passed")
