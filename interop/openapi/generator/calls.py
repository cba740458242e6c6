"""Calls with the Python client of OpenAPI Generator. The same as calls.go. The suite has written mqtt/* over MQTT."""

import sys
from concurrent.futures import ThreadPoolExecutor

import banyan

# In microseconds. Neither 32 bits nor a float32 can hold it.
TIMESTAMP = 1_700_000_000_123_456

client = banyan.ApiClient(banyan.Configuration(host=sys.argv[1]))
reads, writes = banyan.ReadsApi(client), banyan.WritesApi(client)


def write() -> int:
    """Returns the revision of the last write, which is that of python/ivy/state."""
    assert writes.put_topic_with_http_info("python/fern/state", b'{"water":1}').status_code == 201
    assert writes.patch_topic("python/fern/state", {"light": "on"}).applied

    message = banyan.Publish(topic="python/ivy/state", json={"water": 5}, retain=True, if_revision=1 << 40)
    try:
        writes.publish(banyan.PublishRequest(message))
        raise AssertionError("the condition held")
    except banyan.ApiException as error:
        assert isinstance(error.data, banyan.Problem) and error.data.type == "/problems/condition-failed"

    message.if_revision, message.timestamp_us = 0, TIMESTAMP
    published = writes.publish(banyan.PublishRequest(message)).actual_instance
    assert isinstance(published, banyan.PublishAnswer) and published.revision
    return published.revision


def read() -> None:
    assert reads.get_topic("python/fern/state") == b'{"water":1,"light":"on"}'
    assert reads.get_topic("mqtt/text") == "21.5 °C".encode()
    assert reads.get_topic("mqtt/json") == b'{"on": true}'
    assert reads.get_topic("mqtt/binary") == b"\x00\xff\xfe"


def list_pages() -> None:
    first = reads.list_topics(filter="python/#", limit=1)
    second = reads.list_topics(cursor=first.next)
    assert [item.topic for item in first.items + second.items] == ["python/fern/state", "python/ivy/state"]
    assert second.items[0].timestamp == TIMESTAMP and second.next is None


def follow(revision: int) -> None:
    def poll(since: str) -> banyan.ChangesPage:
        return banyan.FeedsApi(client).get_changes(filter=["python/#"], feed="longpoll", since=since)

    with ThreadPoolExecutor() as threads:
        waiting = threads.submit(poll, str(revision))
        writes.patch_topic("python/moss/state", {"water": 9}, create=True)
        page = waiting.result()
    assert page.items[0].var_json == {"water": 9}

    writes.delete_topic("python/moss/state")
    assert [(item.topic, item.deleted) for item in poll(page.next).items] == [("python/moss/state", True)]


def query() -> None:
    objects = banyan.ObjectsApi(client)
    dry = objects.query_objects(filter="python/+", where="$.state.water < :least", params='{"least":3}')
    assert [item.topic for item in dry.items] == ["python/fern"]

    totals = objects.query_objects(filter="python/+", group_by="topic[0]", total="timestamp")
    assert totals.groups and totals.groups[0].min == TIMESTAMP


def transact(revision: int) -> None:
    topic = "python/ivy/state"
    everything = banyan.ListOperation(filter="python/#", order=banyan.Order.DESC)
    transaction = banyan.Transaction()
    transaction.var_if = [
        banyan.Condition(topic=topic, revision=revision),
        banyan.Condition(topic=topic, timestamp_after=TIMESTAMP - 1),
    ]
    transaction.then = [
        banyan.Operation(banyan.Put(put=banyan.MessageOperation(topic=topic, json=6))),
        banyan.Operation(banyan.ListRecords(list=everything)),
    ]
    transaction.var_else = [banyan.Operation(banyan.Get(get=banyan.GetOperation(topic=topic)))]

    answer = writes.transact(transaction, idempotency_key="python")
    assert answer.succeeded
    put, listed = (result.actual_instance for result in answer.results)
    assert isinstance(put, banyan.PutAnswer) and put.revision == answer.revision
    assert isinstance(listed, banyan.ListResult) and listed.items[0].var_json == 6
    assert writes.transact(transaction, idempotency_key="python").revision == answer.revision

    late = writes.transact(transaction)
    record = late.results[0].actual_instance
    assert not late.succeeded and isinstance(record, banyan.Record) and record.revision == answer.revision


def administer() -> None:
    """The types whose names or words collide in generated code, unless the description avoids it."""
    security, views = banyan.SecurityApi(client), banyan.ViewsApi(client)
    security.put_user("python", banyan.UserSettings(password="correct horse battery"))
    assert security.get_user("python").has_password

    token = security.create_token(banyan.TokenSettings(rules=["allow read python/#"], user="python", expires_s=60))
    assert token.expires_at and token.expires_at > TIMESTAMP

    views.put_view("python", banyan.ViewDefinition(filter="python/#", key="$.water"))
    views.get_view("python")

    assert len(banyan.ClusterApi(client).get_cluster().members) == 3
    assert "banyan_" in banyan.NodeApi(client).get_metrics()


last_revision = write()
read()
list_pages()
follow(last_revision)
query()
transact(last_revision)
client.default_headers["Authorization"] = f"Bearer {sys.argv[2]}"
administer()
print("Python client of OpenAPI Generator: all calls passed")
