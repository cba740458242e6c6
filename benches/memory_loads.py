"""The writers and readers of memory.py. They parse as little as possible, because they share the node's processors."""

import itertools
import json
import re
import socket
import threading
import time
import urllib.request
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from http.client import HTTPException
from typing import Any

from cluster import HTTP, MQTT, addresses, call, metric, until
from packets import packet, text
from script import report, sized
from users import Http

from clients import beside, value, write

FIRST_PAGES_PER_S = 5
PAGE_ITEMS, PAGE_PAUSE_S = sized(1_000, 20), 0.2
NEXT = re.compile(rb'"next":"([^"]+)"')
TOPICS_OF_A_HISTORY = sized(100, 2)
KEYS = (["$.site", "$.name"], "$.value", "$.name", "$.site")


class Mqtt:
    """A connection of MQTT 5 whose session lasts an hour."""

    def __init__(self, client_id: str, offset: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", MQTT + offset), timeout=60)
        self.input = self.socket.makefile("rb")
        expiry = b"\x05\x11" + (3600).to_bytes(4)
        self.socket.sendall(packet(0x10, text("MQTT") + b"\x05\x02\0\0" + expiry + text(client_id)))
        if reason := self.receive(0x20)[1]:
            raise ConnectionError(f"the node has refused {client_id} with {reason:#x}")

    def receive(self, first: int) -> bytes:
        """The body of the next packet, which must be shorter than 16 KiB."""
        head = self.input.read(2)
        if len(head) < 2 or head[0] != first:
            raise ConnectionError("the node has ended the connection")
        length = head[1] if head[1] < 128 else head[1] - 128 + (self.input.read(1)[0] << 7)
        return self.input.read(length)

    def close(self) -> None:
        self.input.close()
        self.socket.close()


class Ledger:
    """Writes numbered values below `prefix`, and records the last acknowledged number of each topic."""

    def __init__(self, prefix: str, topics: Iterator[str], payload_bytes: int, batch: int) -> None:
        self.prefix, self.batch = prefix, batch
        self.writes = enumerate(f"{prefix}/{topic}" for topic in topics)
        self.paddings = [value(payload_bytes).encode() for _ in range(997)]
        self.acknowledged: dict[str, int] = {}
        self.count = self.refused = 0

    def write_batch(self, client: Mqtt) -> None:
        batch = list(itertools.islice(self.writes, self.batch))
        client.socket.sendall(
            b"".join(
                packet(0x33, b"%b%b\0%d %b" % (text(topic), id.to_bytes(2), number, self.paddings[number % 997]))
                for id, (number, topic) in enumerate(batch, 1)
            )
        )
        for _ in batch:
            answer = client.receive(0x40)
            number, topic = batch[int.from_bytes(answer[:2]) - 1]
            if answer[2:3] < b"\x80":
                self.acknowledged[topic] = max(number, self.acknowledged.get(topic, 0))
                self.count += 1
            else:
                self.refused += 1

    def missing(self, url: str) -> list[str]:
        """The topics whose value is older than the last acknowledged one."""
        request = urllib.request.Request(f"{url}/v1/topics?filter={self.prefix}/%23")
        request.add_header("Accept", "application/x-ndjson")
        with urllib.request.urlopen(request, timeout=120) as response:
            items = [item for item in map(json.loads, response) if "topic" in item]
        stored = {item["topic"]: int(item["payload"].split()[0]) for item in items}
        return [topic for topic, number in self.acknowledged.items() if stored.get(topic, -1) < number]


class Loads:
    """Each method prepares a load, and `running` runs them all."""

    def __init__(self, offset: int) -> None:
        self.offset, self.url = offset, f"http://127.0.0.1:{HTTP + offset}"
        # Ends the devices.
        self.stack = ExitStack()
        self.histories = 0
        self.is_over = threading.Event()
        self.tasks: list[tuple[str, Callable[[], None]]] = []
        self.writers: dict[str, str] = {}
        self.results: dict[str, dict[str, Any]] = {}
        self.ledgers: list[Ledger] = []
        self.events: Counter[str] = Counter()
        self.lock = threading.Lock()
        self.crashes: list[str] = []
        # Each write has a topic of its own, so no later one hides its loss.
        self.add_ledger(Ledger("ledger", map(str, itertools.count()), 16, batch=4), pause_s=0.1)

    def rewrite(self, prefix: str, topics: int, naming: str = "") -> None:
        load = f"--prefix {prefix} --topics {topics} {naming} --documents --payload 1000 --warmup 0 --stall 60"
        write(f"{load} --count {topics}", self.offset, [0])
        rate = sized("", "--rate 20")
        self.writers[prefix] = f"write --json --addresses {addresses([0], self.offset)} {load} {rate} --seconds 86400"

    def connect_devices(self, count: int) -> None:
        self.stack.enter_context(beside(f"fleet --stay --addresses {addresses([0], self.offset)} --devices {count}"))
        until(lambda: metric("banyan_subscriptions", self.offset) >= 2 * count)

    def add_sleeper(self, topics: str) -> None:
        with closing(Mqtt("sleeper", self.offset)) as client:
            client.socket.sendall(packet(0x82, b"\0\x01\0" + text(topics) + b"\x21"))
            if (reason := client.receive(0x90)[-1]) != 1:
                raise ConnectionError(f"the node has refused the subscription to {topics} with {reason:#x}")

    def add_history(self, prefix: str, keep_bytes: int) -> None:
        definition = {"filter": f"{prefix}/#", "keep_bytes": keep_bytes}
        call(f"/v1/histories/{prefix.replace('/', '-')}?force=true", "PUT", definition, self.url)
        self.histories += 1

    def write_histories(self, count: int) -> None:
        for customer in range(count):
            self.add_history(f"customers/{customer}", keep_bytes=16 << 20)
        topics = [f"{customer}/{number}" for number in range(TOPICS_OF_A_HISTORY) for customer in range(count)]
        self.add_ledger(Ledger("customers", itertools.cycle(topics), 1_000, sized(128, 4)), pause_s=sized(0, 0.1))

    def add_ledger(self, ledger: Ledger, pause_s: float) -> None:
        def run() -> None:
            with closing(Mqtt(ledger.prefix, self.offset)) as client:
                ledger.write_batch(client)
                while not self.is_over.wait(pause_s):
                    ledger.write_batch(client)

        self.ledgers.append(ledger)
        self.tasks.append((f"writer of {ledger.prefix}", run))

    def read_views(self, prefix: str, count: int, with_function: bool = False) -> None:
        names = [f"{prefix}-{number}" for number in range(count)]
        for number, name in enumerate(names):
            rows: dict[str, object] = {"key": KEYS[number % len(KEYS)], "value": "$.value"}
            if with_function and number == count - 1:
                rows = {"map": "doc => emit([doc.site, doc.name], doc.value)"}
            call(f"/v1/views/{name}", "PUT", {"filter": f"{prefix}/#", **rows}, self.url)
        until(self.are_views_built)
        self.read(f"views of {prefix}", [f"/v1/views/{name}/rows?" for name in names])

    def are_views_built(self) -> bool:
        views = call("/v1/views", url=self.url)["items"]
        return all([index["state"] for index in view["nodes"]] == ["active"] for view in views)

    def read(self, name: str, lists: list[str]) -> None:
        """Polls the first pages of the lists, and reads the first list to its end again and again."""
        self.events.update({f"{name}: lists finished": 0, f"{name}: lists expired": 0})
        self.tasks.append((f"reader of {name}", partial(self.read_whole, name, lists[0])))
        self.tasks += [(f"poller of {name}", partial(self.poll, name, lists, turn)) for turn in range(len(lists))]

    def poll(self, name: str, lists: list[str], turn: int) -> None:
        api, due = Http(offset=self.offset), time.monotonic() + turn / FIRST_PAGES_PER_S
        with closing(api.connection):
            while not self.is_over.wait(due - time.monotonic()):
                due = time.monotonic() + len(lists) / FIRST_PAGES_PER_S
                self.count(f"{name}: first pages with status {api.ask('GET', f'{lists[turn]}limit=20')[0]}")

    def read_whole(self, name: str, first: str) -> None:
        api, path = Http(offset=self.offset), first
        with closing(api.connection):
            while not self.is_over.wait(PAGE_PAUSE_S):
                status, page = api.ask("GET", f"{path}limit={PAGE_ITEMS}")
                if status not in (200, 410):
                    self.count(f"{name}: pages of whole lists with status {status}")
                elif cursor := NEXT.search(page, max(0, page.rfind(b'"next":'))):
                    path = f"{first.partition('?')[0]}?cursor={cursor[1].decode()}&"
                else:
                    self.count(f"{name}: lists {'finished' if status == 200 else 'expired'}")
                    path = first

    def follow(self, roots: str, count: int) -> None:
        def run(below: int) -> None:
            query = f"filter={roots}&where=$.state.value%3C{below}&order_by=$.state.value&limit=50&feed=continuous"
            with urllib.request.urlopen(f"{self.url}/v1/objects?{query.replace('+', '%2B')}", timeout=60) as feed:
                self.count("live queries begun")
                while not self.is_over.is_set() and feed.read1(1 << 20):
                    pass

        self.tasks += [("live query", partial(run, 10_000 * (number + 1))) for number in range(count)]

    def count(self, event: str) -> None:
        with self.lock:
            self.events[event] += 1

    def repeat(self, name: str, task: Callable[[], None]) -> None:
        """Begins the task again if it loses its connection, as a client does."""
        while not self.is_over.is_set():
            try:
                task()
            except (OSError, HTTPException) as error:
                self.count(f"{name}: {type(error).__name__}")
            except BaseException as error:
                self.crashes.append(f"{name} has failed: {error!r}")
                raise
            self.is_over.wait(0.2)

    @contextmanager
    def running(self) -> Iterator[None]:
        threads = [threading.Thread(target=self.repeat, args=task, daemon=True) for task in self.tasks]
        with ExitStack() as writers:
            self.results = {prefix: writers.enter_context(beside(each)) for prefix, each in self.writers.items()}
            for thread in threads:
                thread.start()
            try:
                yield
            finally:
                self.is_over.set()
        for thread in threads:
            thread.join()

    def report(self, seconds: int) -> list[str]:
        """Returns the failures."""
        rates = {prefix: result["acknowledged_per_s"] for prefix, result in self.results.items()}
        rates |= {ledger.prefix: ledger.count / seconds for ledger in self.ledgers}
        report("writes/s", round(sum(rates.values())))
        for prefix, rate in rates.items():
            report(f"{prefix}: writes/s", round(rate))
        refused = sum(sum(result["refused"].values()) for result in self.results.values())
        report("refused writes", refused + sum(ledger.refused for ledger in self.ledgers))
        report("reconnects of banyan-bench", sum(result["reconnects"] for result in self.results.values()))
        for event, count in sorted(self.events.items()):
            report(event, count)
        failures = self.crashes + [
            f"no write to {each.prefix} was acknowledged" for each in self.ledgers if not each.count
        ]
        if missing := [topic for ledger in self.ledgers for topic in ledger.missing(self.url)]:
            failures.append(f"{len(missing)} acknowledged writes are missing, such as that to {missing[0]}")
        return failures
