"""The experiment `paths` of queries.py: one user names 10,000 different paths, while another repeats a question."""

import itertools
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing
from http.client import HTTPException

from cluster import LIMIT_BYTES, metric
from script import IS_SMALLEST, report, sized
from users import Admin, Http
from vehicles import (
    FIRST_50,
    FLEET,
    SIZES,
    by_serial,
    column_bytes,
    fleet_node,
    is_temporary,
    pauses,
    query,
    vehicle,
    wait_until_idle,
)

PATHS = sized(10_000, 600)
# A condition can have 64 paths.
INVENTED_PER_QUERY, STORED_PER_QUERY = 60, 4
# After so many queries comes one that has every stored path, also in `text()` and `time()`.
QUERIES_PER_LARGE = 10
CLIENTS = 4
PATIENCE_S = 300
PAUSE_S = 0.1
MIB = 1 << 20
# The other user asks this only before and after. A user's least recently used column is the first to go, and the
# repeated question alone would hide a loss, since it fills its column again.
IDLE_QUESTION = by_serial(vehicle(0)["meta"]["serial"])
# Without the paths of the other user, whose columns would otherwise be filled again by these queries.
STORED = [f"$.{name}" for name in vehicle(0)] + [
    f"$.{name}.{member}"
    for name, value in vehicle(0).items()
    for member in value
    if member not in ("battery", "serial")
]

# The status, which is 0 without an answer; the text of a refusal; and the milliseconds.
Answer = tuple[int, str, float]


def conditions() -> Iterator[list[str]]:
    """The tests of each query, with one path in each."""
    invented = [f"$.{name}.p{number} == 1" for number, name in zip(range(PATHS), itertools.cycle(vehicle(0)))]
    stored = itertools.cycle(f"{path} != 0" for path in STORED)
    for number, first in enumerate(range(0, PATHS, INVENTED_PER_QUERY), 1):
        yield invented[first : first + INVENTED_PER_QUERY] + list(itertools.islice(stored, STORED_PER_QUERY))
        if number % QUERIES_PER_LARGE == 0:
            yield [form % path for path in STORED for form in ("%s != 0", "text(%s) != ''", "time(%s) > 0")]


def paths(_: int) -> None:
    """memory of a node with 512 MiB while one user names 10,000 paths, and the times of another user's question"""
    with fleet_node(SIZES.devices, variables={"BANYAN_MEMORY_BYTES": str(LIMIT_BYTES)}) as cluster:
        greedy, modest = add_users()
        report("the other user's first answer, ms", ask(modest, FIRST_50)[2])
        ask(modest, IDLE_QUESTION)
        passes_before = passes_of(modest)
        report("alone: the other user's answer, ms", *(ask(modest, FIRST_50)[2] for _ in range(5)))
        answers, named = flood(greedy, modest)
        if (code := cluster.nodes[0].poll()) is not None:
            sys.exit(f"the node has ended with {code}")
        passes_after, peak_mib = passes_of(modest), cluster.peak_mib()
    report("the other user's median answer, ms", sorted(ms for *_, ms in answers)[len(answers) // 2])
    report("the other user's slowest answer, ms", max(ms for *_, ms in answers))
    report_statuses("the other user's answers", answers)
    report("passes for the other user's two questions before", passes_before)
    report("passes for the other user's two questions after", passes_after)
    report("peak memory, MiB", peak_mib)
    failures = [f"the node has needed {peak_mib} MiB"] if peak_mib * MIB >= LIMIT_BYTES else []
    if named < PATHS:
        failures.append(f"the node has answered queries with only {named} paths")
    if passes_after and not passes_before:
        failures.append("the other user's columns were pushed out")
    if passes_before and not IS_SMALLEST:
        failures.append("the other user has had no columns")
    if failures:
        sys.exit("\n".join(failures))


def add_users() -> tuple[str, str]:
    """Returns the tokens of two users that may read the fleet."""
    admin = Admin("allow monitor")
    admin.add_role("reader", "allow read fleet/#")
    return admin.add_user("greedy", ["reader"]), admin.add_user("modest", ["reader"])


def passes_of(token: str) -> float:
    """The counter is that of the node, so no other query may run."""
    wait_until_idle()
    before = metric("banyan_query_scans_total")
    for path in IDLE_QUESTION, FIRST_50:
        if (answer := ask(token, path))[0] != 200:
            sys.exit(f"an idle node has refused the other user: {answer[1]}")
    return metric("banyan_query_scans_total") - before


def flood(greedy: str, modest: str) -> tuple[list[Answer], int]:
    """Returns the answers to the other user, and the number of different paths in the queries that have a result."""
    queries, began, is_over = list(conditions()), time.monotonic(), threading.Event()
    sizes, refusals = [column_bytes()], []

    def insist(tests: list[str]) -> Answer:
        answer, pause = (0, f"not sent within {PATIENCE_S} s", 0.0), pauses()
        while not is_over.is_set() and time.monotonic() < began + PATIENCE_S:
            answer = ask(greedy, query(FLEET, where=" && ".join(tests), count="true"))
            if not is_temporary(answer[0]):
                break
            refusals.append(answer)
            time.sleep(next(pause))
        return answer

    def repeat() -> list[Answer]:
        answers = [ask(modest, FIRST_50)]
        while not is_over.wait(PAUSE_S):
            answers.append(ask(modest, FIRST_50))
        return answers

    with ThreadPoolExecutor(1 + CLIENTS) as threads:
        repeating, sent = threads.submit(repeat), [threads.submit(insist, tests) for tests in queries]
        try:
            while wait(sent, PAUSE_S).not_done:
                sizes.append(column_bytes())
        except (OSError, HTTPException) as error:
            print(f"  the node has not returned its metrics: {error}")
        finally:
            is_over.set()
    answers = [each.result() for each in sent]
    named = len({test for tests, answer in zip(queries, answers, strict=True) if answer[0] == 200 for test in tests})
    report("seconds for all paths", time.monotonic() - began)
    report("different paths in queries with a result", named)
    report_statuses("final answers", answers)
    report_statuses("temporary refusals", refusals)
    if sizes[0] is None:
        print("  the program has no columns")
    else:
        report("peak of the columns, MiB", max(size or 0 for size in sizes) / MIB)
    return repeating.result(), named


def ask(token: str, path: str) -> Answer:
    api, began = Http(token), time.perf_counter()
    with closing(api.connection):
        try:
            status, body = api.ask("GET", path)
        except (OSError, HTTPException) as error:
            status, body = 0, repr(error).encode()
    return status, "" if status == 200 else body.decode(), (time.perf_counter() - began) * 1000


def report_statuses(name: str, answers: list[Answer]) -> None:
    examples = {status: text for status, text, _ in answers}
    for status, count in sorted(Counter(status for status, *_ in answers).items()):
        report(f"{name} with status {status}", count)
        if examples[status]:
            print(f"    {examples[status][:300]}")
