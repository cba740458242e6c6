"""The experiment `scan` of queries.py: four questions to all devices, in Banyan and in PostgreSQL."""

import json
import random
import statistics
import sys
import time
from collections.abc import Callable
from contextlib import closing
from typing import Any, NamedTuple

from cluster import metric
from postgres import Session, postgres
from query_lag import Publisher, publish
from script import IS_SMALLEST, report, sized
from users import Admin, Http
from vehicles import CITIES, FIRST_50, FLEET, SIZES, by_serial, compact, fleet_node, get, query, root, state, vehicle

REPEATS_PER_ROUND = sized(3, 2)
# The devices that report before each question.
REPORTS = 200
BATTERY, ONLINE = "((doc->'state'->'battery')::float8)", "((doc->'presence'->'online')::bool)"
SERIAL, MODEL = "(doc->'meta'->>'serial')", "(doc->'meta'->>'model')"
INDEXES = SERIAL, f"{BATTERY}, topic", f"{ONLINE}, {BATTERY}", MODEL


class Question(NamedTuple):
    name: str
    path: str
    statement: str
    # Turns Banyan's answer into the rows of the statement.
    rows: Callable[[Any], list[Any]]


def questions(visible: str = "true") -> list[Question]:
    """Each names a path that those before it lack. `visible` stands for the caller's rights in SQL."""
    serial, source = vehicle(0)["meta"]["serial"], f"FROM devices WHERE {visible}"

    def objects(answer: Any) -> list[Any]:
        return [[item["topic"], item["json"]] for item in answer["items"]]

    return [
        Question(
            "one by serial number",
            by_serial(serial),
            f"SELECT to_json(topic), doc {source} AND {SERIAL} = '{serial}';",
            objects,
        ),
        Question(
            "the first 50 by a value",
            FIRST_50,
            # Otherwise PostgreSQL would call to_json for each device.
            f"SELECT to_json(topic), doc FROM (SELECT topic, doc {source} ORDER BY {BATTERY}, topic LIMIT 50) AS firsts;",
            objects,
        ),
        Question(
            "a count with two conditions",
            query(FLEET, where="$.state.battery < 20 && $.presence.online == false", count="true"),
            f"SELECT count(*) {source} AND {BATTERY} < 20 AND NOT {ONLINE};",
            lambda answer: [[answer["count"]]],
        ),
        Question(
            "sums by model",
            query(FLEET, group_by="$.meta.model", total="$.state.battery"),
            f"SELECT to_json({MODEL}), count(*), round(sum({BATTERY})::numeric, 1) {source}"
            f" GROUP BY {MODEL} ORDER BY {MODEL};",
            lambda answer: [[group["key"], group["count"], round(group["sum"], 1)] for group in answer["groups"]],
        ),
    ]


def scan(rounds: int) -> None:
    """time of four questions, as a ratio to PostgreSQL with one jsonb row for each device and no index; goal: 0.1"""
    repeats, chance = rounds * REPEATS_PER_ROUND, random.Random(0)
    with postgres() as database:
        fill(database)
        print(f"  PostgreSQL {database.run('SHOW server_version;')[0]}")
        report("max_parallel_workers_per_gather", int(database.run("SHOW max_parallel_workers_per_gather;")[0]))
        with fleet_node(SIZES.devices) as cluster:
            ratios = compare("all", "", questions(), database, repeats, chance)
            token = add_customer()
            cluster.restart(0)
            of_city = questions(f"topic LIKE 'fleet/{CITIES[0]}/%'")
            ratios |= compare("one city", token, of_city, database, repeats, chance)
        measure_indexes(database, repeats, chance)
    slower = [f"{name} takes {ratio:.2f} times PostgreSQL's time" for name, ratio in ratios.items() if ratio > 1]
    if slower and not IS_SMALLEST:
        sys.exit("\n".join(slower))


def fill(database: Session) -> None:
    """The primary key serves the updates. No question can use it."""
    rows = "\n".join(f"{device}\t{root(device)}\t{compact(vehicle(device))}" for device in range(SIZES.devices))
    database.run("CREATE TABLE devices (id int PRIMARY KEY, topic text, doc jsonb);")
    database.run(f"COPY devices FROM STDIN;\n{rows}\n\\.")
    database.run("VACUUM ANALYZE devices; CHECKPOINT;")


def add_customer() -> str:
    """Returns the token of a user that may read the first city. The devices still report without a login."""
    admin = Admin("allow monitor", "allow write fleet/#")
    admin.add_role("customer", f"allow read fleet/{CITIES[0]}/#")
    return admin.add_user("customer", ["customer"])


def compare(
    caller: str, token: str, asked: list[Question], database: Session, repeats: int, chance: random.Random
) -> dict[str, float]:
    """Returns the median ratio of each repeated question."""
    api, ratios = Http(token), {}
    for question in asked:
        name, pairs, passes = f"{caller}, {question.name}", [], []
        for turn in range(1 + repeats):
            write_states(update_states(database, chance))
            scans = metric("banyan_query_scans_total")
            pairs.append(ask_both(question, api, database, is_banyan_first=turn % 2 == 0))
            passes.append(metric("banyan_query_scans_total") - scans)
        ours, theirs = zip(*pairs[1:], strict=True)
        repeated = [ms / other for ms, other in pairs[1:]]
        report(f"{name}: first, ms", pairs[0][0])
        report(f"{name}: repeated, ms", *ours)
        report(f"{name}: PostgreSQL, ms", *theirs)
        report(f"{name}: repeated / PostgreSQL", *repeated)
        report(f"{name}: passes for a repeated one", statistics.mean(passes[1:]))
        ratios[name] = statistics.median(repeated)
    return ratios


def ask_both(question: Question, api: Http, database: Session, is_banyan_first: bool) -> tuple[float, float]:
    """Returns the milliseconds of Banyan and of PostgreSQL."""
    if is_banyan_first:
        (our_ms, body), (their_ms, lines) = timed(get, api, question.path), timed(database.run, question.statement)
    else:
        (their_ms, lines), (our_ms, body) = timed(database.run, question.statement), timed(get, api, question.path)
    ours, theirs = question.rows(json.loads(body)), [list(map(json.loads, line.split("\t"))) for line in lines]
    if ours != theirs:
        sys.exit(f"{question.name}: the answers differ: {ours} in Banyan, {theirs} in PostgreSQL")
    return our_ms, their_ms


def measure_indexes(database: Session, repeats: int, chance: random.Random) -> None:
    database.run("".join(f"CREATE INDEX ON devices ({columns});" for columns in INDEXES))
    database.run("VACUUM ANALYZE devices; CHECKPOINT;")
    for question in questions():
        times_ms = []
        for _ in range(repeats):
            update_states(database, chance)
            times_ms.append(timed(database.run, question.statement)[0])
        report(f"all, {question.name}: PostgreSQL with indexes, ms", *times_ms)


def update_states(database: Session, chance: random.Random) -> dict[int, Any]:
    """Returns the new states of random devices."""
    states = {device: state(chance) for device in chance.sample(range(SIZES.devices), min(REPORTS, SIZES.devices))}
    update = "UPDATE devices SET doc = jsonb_set(doc, '{state}', '%s') WHERE id = %d;"
    database.run(f"BEGIN; {''.join(update % (compact(value), device) for device, value in states.items())} COMMIT;")
    return states


def write_states(states: dict[int, Any]) -> None:
    publisher = Publisher()
    with closing(publisher.socket):
        packets = [publish(number, root(device), value) for number, (device, value) in enumerate(states.items())]
        publisher.send(b"".join(packets), *states)
        while publisher.pending:
            publisher.acknowledged()


def timed(action: Callable[..., Any], *arguments: object) -> tuple[float, Any]:
    """Returns the milliseconds and the result."""
    began = time.perf_counter()
    result = action(*arguments)
    return (time.perf_counter() - began) * 1000, result
