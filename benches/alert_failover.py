"""The experiment `failover` of alerts.py: the alerts of cold rooms through the loss of their node, and an outage."""

import argparse
import itertools
import json
import socket
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from datetime import datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

from cluster import DIVIDED_CORES, MQTT, NODES, Cluster, call, metric, started, until
from packets import packet, text
from query_lag import PUBACK_BYTES, publish
from script import report, sized

rooms = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
rooms.add_argument("--rooms", type=int, default=sized(10_000, 200), help="failover: the number of devices")
ROOMS = range(rooms.parse_known_args()[0].rooms)
WARM, SILENT = ROOMS[::20], ROOMS[10::20]

# Each room reports once in this time, in one of so many batches. Their number is prime, so each has warm and silent rooms.
PERIOD_S, BATCHES = 4, 41
SILENT_S, DURATION_S = 15, 16
# Longer than the minute from which a stop is an outage.
OUTAGE_S = 63
# After the outage, the alerts have this time to raise wrong alerts before any room reports.
RETURN_S = 3


def failover(_: int) -> None:
    """a webhook gets exactly the alerts of a tenth of the rooms although their node is killed, and none for an outage"""
    with started(DIVIDED_CORES) as cluster, webhook() as hook:
        call("/v1/sinks/pager", "PUT", {"filters": ["cold/+/alerts/+"], "to": f"http://127.0.0.1:{hook.server_port}/"})
        warm, silent, node = two_alerts_of_one_node()
        define(warm, "too-warm", "$.state.celsius > 8", DURATION_S)
        define(silent, "silent", f"age($.state) > {SILENT_S}", DURATION_S)
        topics = [*alert_topics("too-warm", WARM), *alert_topics("silent", SILENT)]
        celsius: dict[int, int | None] = dict.fromkeys(ROOMS, 4)
        with reporting(celsius):
            until(lambda: call("/v1/objects?filter=cold/%2B&count=true")["count"] == len(ROOMS))
            celsius |= dict.fromkeys(SILENT, None)
            # Both conditions then begin to hold within the same period.
            time.sleep(SILENT_S - PERIOD_S)
            celsius |= dict.fromkeys(WARM, 9)
            kill_halfway(cluster, node, {warm: len(WARM), silent: len(SILENT)}, hook, topics)
            cluster.start(node)
            celsius |= dict.fromkeys(ROOMS, 4)
            report("ends", len(hook.expect("deletion", topics)))
            # A duration would hide an alert that takes the outage for silence.
            define(silent, "silent", f"age($.state) > {SILENT_S}", 0)
        outage(cluster, hook)
        report("repeated items", hook.repeated)


def two_alerts_of_one_node() -> tuple[str, str, int]:
    """Returns their names and the node. The cluster spreads alerts, so it needs four to give one node two."""
    for name in "abcd":
        call(f"/v1/alerts/{name}", "PUT", {"filter": "nothing/+", "where": "$.state"})

    def nodes() -> dict[str, int]:
        return {each["name"]: each["node"] for each in call("/v1/alerts")["items"]}

    until(lambda: set(nodes().values()) == {node + 1 for node in NODES})
    node_id = Counter(nodes().values()).most_common(1)[0][0]
    first, second = (name for name, each in nodes().items() if each == node_id)
    return first, second, node_id - 1


def define(name: str, topic: str, where: str, for_s: int) -> None:
    call(f"/v1/alerts/{name}", "PUT", {"filter": "cold/+", "where": where, "for_s": for_s, "topic": f"alerts/{topic}"})


def alert_topics(topic: str, among: Iterable[int]) -> list[str]:
    return [f"cold/{room}/alerts/{topic}" for room in among]


def kill_halfway(cluster: Cluster, node: int, pending: dict[str, int], hook: "Webhook", topics: list[str]) -> None:
    """Kills the node of the alerts that will be `pending` for so many rooms, and checks what the webhook gets."""
    until(lambda: all(call(f"/v1/alerts/{name}")["pending"] >= count for name, count in pending.items()))
    pending_at = call("/v1/alerts")["now"] / 1e6
    # The average room has been pending for half a period.
    time.sleep((DURATION_S - PERIOD_S) / 2)
    for alert in (call(f"/v1/alerts/{name}") for name in pending):
        if (alert["node"], alert["raised"]) != (node + 1, 0):
            sys.exit(f"before the kill of node {node + 1}, an alert has moved or is raised: {alert}")
    report("the killed node is the leader", metric("banyan_raft_is_leader", node))
    report("the killed node runs the sink", int(call("/v1/sinks/pager")["node"] == node + 1))
    cluster.stop(node)
    late_s = []
    for item in hook.expect("value", topics):
        since = datetime.fromisoformat((item.get("json") or json.loads(item["payload"]))["since"]).timestamp()
        late_s.append(item["timestamp"] / 1e6 - since - DURATION_S)
        if since > pending_at or late_s[-1] < 0:
            sys.exit(f"the duration of an alert has begun again, or was cut short: {item}")
    report("alerts", len(late_s))
    report("seconds from `since` and the duration to an alert", *late_s)


def outage(cluster: Cluster, hook: "Webhook") -> None:
    """One room does not return. Its alert shows that alerts and sink run, and follows any that are wrong."""
    cluster.stop(*NODES)
    time.sleep(OUTAGE_S)
    restarted_at = time.time()
    cluster.start(*NODES)
    time.sleep(RETURN_S)
    with reporting(dict.fromkeys(ROOMS[1:], 4)):
        (item,) = hook.expect("value", alert_topics("silent", ROOMS[:1]))
        if (seconds := item["timestamp"] / 1e6 - restarted_at) < SILENT_S:
            sys.exit(f"the outage has counted as silence: an alert is raised {seconds:.1f} s after it")
        # The alerts of other rooms could be in the next commands.
        time.sleep(PERIOD_S)
        hook.expect("value", [])
    report("seconds from the outage to the alert of a room that stays silent", seconds)


class Webhook(HTTPServer):
    """Drops repeated items by their position, as docs/develop/sinks.md describes."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Receiver)
        self.items: list[Any] = []
        self.last, self.repeated, self.checked = (0, 0, 0), 0, 0

    def add(self, item: Any) -> None:
        place = item["cursor"] and (item["pass"], item["revision"], item["ordinal"])
        if place is None or place > self.last:
            self.items.append(item)
            self.last = place or self.last
        else:
            self.repeated += 1

    def expect(self, kind: str, topics: list[str]) -> list[Any]:
        """Returns the items since the last call, which must be exactly one of that kind for each topic."""
        with suppress(TimeoutError):
            until(lambda: len(self.items) >= self.checked + len(topics))
        items = self.items[self.checked :]
        self.checked += len(items)
        expected = Counter((kind, topic) for topic in topics)
        received = Counter((item["kind"], item.get("topic")) for item in items)
        if received != expected:
            missing, extra = (list(each.elements()) for each in (expected - received, received - expected))
            sys.exit(f"the webhook lacks {len(missing)} items {missing[:3]}, and has {len(extra)} others {extra[:3]}")
        return items


class Receiver(BaseHTTPRequestHandler):
    server: Webhook

    def do_POST(self) -> None:
        for item in json.loads(self.rfile.read(int(self.headers["Content-Length"]))):
            self.server.add(item)
        self.send_response_only(204)
        self.end_headers()


@contextmanager
def webhook() -> Iterator[Webhook]:
    with Webhook() as hook:
        threading.Thread(target=hook.serve_forever, daemon=True).start()
        try:
            yield hook
        finally:
            hook.shutdown()


@contextmanager
def reporting(celsius: dict[int, int | None]) -> Iterator[None]:
    """The rooms report their entries of `celsius` during the block, through any node that answers. None is silence."""
    is_over, all_rooms = threading.Event(), list(celsius)

    def batches() -> Iterator[list[bytes]]:
        due = time.monotonic()
        for first in itertools.cycle(range(BATCHES)):
            due = max(due + PERIOD_S / BATCHES, time.monotonic())
            if is_over.wait(due - time.monotonic()):
                return
            values = ((room, celsius[room]) for room in all_rooms[first::BATCHES])
            yield [publish(room, f"cold/{room}", {"celsius": value}) for room, value in values if value is not None]

    def send(waiting: Iterator[list[bytes]]) -> None:
        """A batch that a node has not acknowledged is lost, and its rooms report again in the next period."""
        for node in itertools.cycle(NODES):
            with suppress(OSError), socket.create_connection(("127.0.0.1", MQTT + node), PERIOD_S) as connection:
                connect = packet(0x10, text("MQTT") + b"\x04\x02\0\0" + text(""))
                with connection.makefile("rb") as answers:
                    # CONNACK has the size of a PUBACK.
                    for packets in itertools.chain([[connect]], waiting):
                        connection.sendall(b"".join(packets))
                        if len(answers.read(PUBACK_BYTES * len(packets))) < PUBACK_BYTES * len(packets):
                            break
            if is_over.wait(0.1):
                return

    thread = threading.Thread(target=send, args=[batches()])
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()
