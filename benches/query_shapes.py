"""The experiment `shapes` of queries.py: the CPU time of repeated questions in Banyan, PostgreSQL and DuckDB."""

import json
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial, reduce
from pathlib import Path
from typing import Any, NamedTuple

from cluster import started
from postgres import Session, postgres
from script import IS_SMALLEST, report, sized
from shapes import SHAPES, Shape
from users import Http
from vehicles import FLEET, SIZES, compact, get, query, root, wait_until_idle

REPEATS = sized(5, 1)
# The most objects in one answer.
LIMIT = 10_000
# So many objects of each shape fit into one answer.
WHOLE_COUNT = 3_000


class Question(NamedTuple):
    name: str
    path: str
    # With the names of a table of DuckDB, which has a column for each value.
    statement: str
    row_count: Callable[[Any], int]


def questions(shape: Shape) -> list[Question]:
    def items(answer: Any) -> int:
        return len(answer["items"])

    first_50 = query(FLEET, order_by=f"$.{shape.battery}", limit=50)
    firsts = "FROM devices ORDER BY {battery}, topic LIMIT 50"
    return [
        Question(
            "a count", shape.count(), "SELECT count(*) FROM devices WHERE {battery} < 20 AND NOT {online}", lambda _: 1
        ),
        Question("the first 50", first_50, f"SELECT topic, doc {firsts}", items),
        Question(
            "two values of the first 50",
            f"{first_50}&select=$.{shape.battery}&select=$.{shape.model}",
            f"SELECT topic, {{battery}}, {{model}} {firsts}",
            items,
        ),
        Question(
            "sums by model",
            query(FLEET, group_by=f"$.{shape.model}", total=f"$.{shape.battery}"),
            "SELECT {model}, count(*), sum({battery}), min({battery}), max({battery}) FROM devices GROUP BY 1",
            lambda answer: len(answer["groups"]),
        ),
        Question(
            f"two values of {LIMIT}",
            shape.selection(LIMIT),
            f"SELECT topic, {{battery}}, {{model}} FROM devices LIMIT {LIMIT}",
            items,
        ),
        Question(
            "whole objects below a limit",
            query(FLEET, where=f"$.{shape.battery} < 20", limit=WHOLE_COUNT),
            f"SELECT topic, doc FROM devices WHERE {{battery}} < 20 LIMIT {WHOLE_COUNT}",
            items,
        ),
        Question(
            f"{WHOLE_COUNT} whole objects",
            query(FLEET, limit=WHOLE_COUNT),
            f"SELECT topic, doc FROM devices LIMIT {WHOLE_COUNT}",
            items,
        ),
    ]


def shapes(rounds: int) -> None:
    """CPU time of repeated questions over unchanged devices of three shapes, as ratios to PostgreSQL and DuckDB"""
    slower = []
    for shape in SHAPES:
        if SIZES.shape in (None, shape.name):
            with postgres() as database, started(size=1) as cluster:
                shape.load(SIZES.shaped)
                slower += compare(shape, cluster.nodes[0].pid, database, rounds)
    if slower and not IS_SMALLEST:
        sys.exit("\n".join(slower))


def compare(shape: Shape, node_id: int, database: Session, rounds: int) -> list[str]:
    """Returns the questions that take longer than in PostgreSQL."""
    api, slower = Http(), []
    paths = {"battery": (shape.battery, "float8"), "online": (shape.online, "bool"), "model": (shape.model, "text")}
    duck = fill(shape, database, {name: path for name, (path, _) in paths.items()})
    fields = {name: f"(doc#>>'{{{path.replace('.', ',')}}}')::{kind}" for name, (path, kind) in paths.items()}
    backend_id = int(database.run("SET max_parallel_workers_per_gather = 0; SELECT pg_backend_pid();")[0])
    for question in questions(shape):
        name, statement = f"{shape.name}, {question.name}", question.statement.format(**fields) + ";"
        ask = partial(get, api, question.path)
        wait_until_idle()
        report(f"{name}: first, ms", cpu_ms(partial(busy_ns, node_id), ask, 1))
        if question.row_count(json.loads(ask())) != len(database.run(statement)):
            sys.exit(f"{name}: the answers have different sizes")
        # The node may still fill the columns of the selected values.
        wait_until_idle()
        times = [
            (
                cpu_ms(partial(busy_ns, node_id), ask),
                cpu_ms(partial(busy_ns, backend_id), partial(database.run, statement)),
                cpu_ms(time.process_time_ns, partial(duck, question.statement.format(**{key: key for key in paths}))),
            )
            for _ in range(rounds)
        ]
        report(f"{name}: repeated, ms", *(ours for ours, _, _ in times))
        report(f"{name}: repeated / PostgreSQL", *(ratios := [ours / theirs for ours, theirs, _ in times]))
        report(f"{name}: repeated / DuckDB", *(ours / theirs for ours, _, theirs in times))
        if (ratio := statistics.median(ratios)) > 1:
            slower.append(f"{name} takes {ratio:.2f} times PostgreSQL's time")
    return slower


def fill(shape: Shape, database: Session, paths: dict[str, str]) -> Callable[[str], object]:
    """Fills PostgreSQL, and a DuckDB in this process. Returns the function that asks the latter."""
    try:
        import duckdb  # type: ignore[import-not-found, unused-ignore]
    except ImportError:
        sys.exit("DuckDB is missing: run pip install duckdb")
    devices = {root(number): shape.device(number) for number in range(SIZES.shaped)}
    rows = "\n".join(f"{topic}\t{compact(device)}" for topic, device in devices.items())
    database.run(f"CREATE TABLE devices (topic text, doc jsonb); COPY devices FROM STDIN;\n{rows}\n\\.")
    database.run("VACUUM ANALYZE devices; CHECKPOINT;")
    duck = duckdb.connect(config={"threads": 1})
    with tempfile.NamedTemporaryFile("w") as file:
        for topic, device in devices.items():
            values = {name: reduce(dict.__getitem__, path.split("."), device) for name, path in paths.items()}
            print(compact({"topic": topic, "doc": compact(device)} | values), file=file)
        file.flush()
        duck.execute("CREATE TABLE devices AS FROM read_ndjson(?)", [file.name])
    return lambda statement: duck.execute(statement).fetchall()


def busy_ns(process_id: int) -> int:
    """The time for which the present threads of a process have run."""
    total = 0
    for thread in Path(f"/proc/{process_id}/task").iterdir():
        with suppress(OSError):
            total += int((thread / "schedstat").read_text().split()[0])
    return total


def cpu_ms(clock_ns: Callable[[], int], action: Callable[[], object], repeats: int = REPEATS) -> float:
    began = clock_ns()
    for _ in range(repeats):
        action()
    # The kernel counts the time of a thread when that stops running.
    time.sleep(0.005)
    return max(clock_ns() - began, 1) / repeats / 1e6
