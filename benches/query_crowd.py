"""The experiment `crowd` of queries.py: one user sends too many and too large queries, while another one works."""

import itertools
import json
import resource
import selectors
import socket
import statistics
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from http.client import HTTPException

from cluster import HTTP, limited, metric, until
from script import report
from users import Admin, Http
from vehicles import CITIES, FLEET, SIZES, LiveQuery, QueryError, fleet_node, low_batteries, query, request, root

from clients import import_lines

# Some 2.3 MB, which is within the limit of an ordered result.
LARGE_ROWS = 5_000
# A client that does not read takes only this much, to learn whether it has a result.
PEEK_BYTES = 2_048
ANSWER_TIMEOUT_S = 120
RESULT, UNCLEAR = "200", "unclear"
LIVE = "&feed=continuous"

write_numbers = itertools.count()


@dataclass
class Flood:
    name: str
    paths: list[str]
    is_beyond_limit: bool = False


def floods() -> Iterator[Flood]:
    large = query(FLEET, order_by="$.state.battery", limit=LARGE_ROWS)
    yield Flood("scans", [large] * SIZES.crowd)
    yield Flood("unread live queries", [large + LIVE] * SIZES.crowd)
    # These are too short to need a slot, so more of them are admitted and hold a result.
    cities = itertools.islice(itertools.cycle(CITIES), SIZES.crowd)
    paths = [query(f"fleet/{city}/+", order_by="$.state.battery") + LIVE for city in cities]
    yield Flood("unread live queries of one city", paths)
    for name, path in (
        ("an object above 1 MiB", query("huge/+")),
        ("an ordered result above 4 MiB", query("wide/+", order_by="$.rank")),
        ("10,001 groups", query("many/+", group_by="topic[1]")),
    ):
        yield Flood(name, [path, path + LIVE] * max(1, SIZES.crowd // 100), is_beyond_limit=True)


def oversized() -> Iterator[Mapping[str, object]]:
    yield from ({"topic": f"huge/one/{number}", "json": "x" * 250_000} for number in range(5))
    yield from ({"topic": f"wide/{number}", "json": {"rank": number, "text": "x" * 50_000}} for number in range(100))
    yield from ({"topic": f"many/{number}", "json": number} for number in range(10_001))


def crowd(_: int) -> None:
    """answers to one user's many queries at once, and the times of another user as a ratio to those before"""
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    if not SIZES.cgroup:
        print("  without --cgroup, memory is reported but not limited")
    failures = []
    with limited(SIZES.cgroup) as groups, fleet_node(SIZES.devices, cgroups=groups) as cluster:
        import_lines(oversized())
        greedy, modest = add_users()
        end = time.monotonic() + SIZES.seconds / 3
        alone = Work(modest).repeat(lambda: time.monotonic() > end)
        for action, times_ms in alone.times_ms.items():
            report(f"alone: {action}, ms", *times_ms)
        report("alone: peak memory, MiB", cluster.peak_mib())
        failures += alone.refusals[:1]
        for flood in floods():
            with ProcessPoolExecutor(1) as process:
                sending = process.submit(send, flood.paths, greedy)
                beside = Work(modest).repeat(sending.done)
            if (code := cluster.nodes[0].poll()) is not None:
                sys.exit(f"{flood.name}: the node has ended with {code}")
            failures += report_answers(flood, *sending.result()) + beside.report(flood.name, alone)
            report(f"{flood.name}: peak memory so far, MiB", cluster.peak_mib())
            until(lambda: metric("banyan_live_queries") == 0)
    if failures:
        sys.exit("\n".join(failures))


def add_users() -> tuple[str, str]:
    """Returns the tokens of a user that may read everything, and of one that has the first city."""
    admin = Admin("allow monitor")
    admin.add_role("greedy", "allow read #")
    admin.add_role("modest", f"allow read,write fleet/{CITIES[0]}/#")
    return admin.add_user("greedy", ["greedy"]), admin.add_user("modest", ["modest"])


def report_answers(flood: Flood, answers: list[tuple[str, str]], held: float | None) -> list[str]:
    """Returns the failures."""
    examples = dict(answers)
    for kind, count in sorted(Counter(kind for kind, _ in answers).items()):
        report(f"{flood.name}: answers {kind}", count)
        if kind != RESULT:
            print(f"    {examples[kind]}")
    if held is not None:
        report(f"{flood.name}: live queries at the end", held)
    failures = [f"{flood.name}: an unclear answer: {examples[UNCLEAR]}"] if UNCLEAR in examples else []
    if flood.is_beyond_limit and RESULT in examples:
        failures.append(f"{flood.name}: a query beyond the limit has a result")
    return failures


def send(paths: list[str], token: str) -> tuple[list[tuple[str, str]], float | None]:
    """Returns the kind and text of each answer, and the node's live queries after unread ones have been held."""
    answers, deadline = [], time.monotonic() + ANSWER_TIMEOUT_S
    with ExitStack() as stack, selectors.DefaultSelector() as selector:
        connections = [stack.enter_context(socket.create_connection(("127.0.0.1", HTTP), timeout=60)) for _ in paths]
        for connection, path in zip(connections, paths, strict=True):
            connection.sendall(request(path, token))
            selector.register(connection, selectors.EVENT_READ, (connection, path.endswith(LIVE), bytearray()))
        while selector.get_map() and time.monotonic() < deadline:
            for key, _ in selector.select(1):
                connection, is_live, received = key.data
                data = b""
                with suppress(ConnectionError):
                    data = connection.recv(PEEK_BYTES if is_live else 1 << 20)
                received += data
                if not data or is_live and b'\r\n\r\n{"revision":' in received:
                    answers.append(classify(bytes(received), is_live))
                    selector.unregister(connection)
        answers += [(UNCLEAR, f"no answer within {ANSWER_TIMEOUT_S} s")] * len(selector.get_map())
        if not (paths[0].endswith(LIVE) and RESULT in dict(answers)):
            return answers, None
        time.sleep(SIZES.seconds)
        return answers, metric("banyan_live_queries")


def classify(answer: bytes, is_live: bool) -> tuple[str, str]:
    """A refusal is clear if it is a problem with a text, and has `Retry-After` where a repetition can succeed.

    A result that names an object in `doubts` counts as a clear refusal of that object.
    """
    head, _, body = answer.partition(b"\r\n\r\n")
    with suppress(ValueError, LookupError):
        status = int(head.split()[1])
        if status == 200 and b'"doubts":' in body:
            return "200 with doubts", json.loads(body.splitlines()[0])["doubts"][0]["cause"]
        if status == 200 and is_live and body.startswith(b'{"revision":'):
            return RESULT, ""
        document = json.loads(body)
        if status == 200 and not is_live and len(document["items"]) == min(document["count"], LARGE_ROWS):
            return RESULT, ""
        problem = document["error"] if status == 200 else document
        if status in (200, 400, 422) or status in (429, 503) and b"\r\nretry-after:" in head.lower():
            return f"{status} {problem['type'].rpartition('/')[2]}", problem["detail"]
    return UNCLEAR, repr(answer[:500])


class Work:
    """The requests of the user that has one city."""

    def __init__(self, token: str) -> None:
        self.token, self.api = token, Http(token)
        self.times_ms: dict[str, list[float]] = defaultdict(list)
        self.refusals: list[str] = []

    def repeat(self, is_over: Callable[[], bool]) -> "Work":
        while True:
            try:
                self.once()
            except (QueryError, OSError, HTTPException) as error:
                self.refusals.append(f"the other user is refused: {error}")
                self.api.connection.close()
            if is_over():
                self.api.connection.close()
                return self
            time.sleep(0.05)

    def once(self) -> None:
        """The write enters the results of both users, so unread queries have updates to send."""
        topic, low = f"/v1/topics/{root(0)}/state", low_batteries(f"fleet/{CITIES[0]}/+")
        note = f"write-{next(write_numbers)}."
        self.ask("GET", "GET", topic)
        self.ask("small query", "GET", low)
        with self.timed("first live result"):
            feed = LiveQuery(low, self.token)
        with closing(feed):
            self.ask("write", "PUT", topic, {"battery": 0, "note": note})
            with self.timed("live update"):
                feed.wait_for(note)

    def ask(self, action: str, method: str, path: str, body: object = None) -> None:
        with self.timed(action):
            status, answer = self.api.ask(method, path, body)
            if status >= 300:
                raise QueryError(f"{action}: {answer.decode()}")

    @contextmanager
    def timed(self, action: str) -> Iterator[None]:
        began = time.perf_counter()
        yield
        self.times_ms[action].append((time.perf_counter() - began) * 1000)

    def report(self, name: str, alone: "Work") -> list[str]:
        """Returns the failures."""
        for action, times_ms in self.times_ms.items():
            report(f"{name}: {action}, ms", *times_ms)
            if before := alone.times_ms.get(action):
                report(f"{name}: {action} / alone", statistics.median(times_ms) / statistics.median(before))
        report(f"{name}: refusals of the other user", len(self.refusals))
        return [f"{name}: {refusal}" for refusal in self.refusals[:1]]
