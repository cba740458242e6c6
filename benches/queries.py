#!/usr/bin/env python3
"""Queries of objects on one node, whose devices have the topics fleet/CITY/ID/{meta,state,desired,presence}.

`scan` needs PostgreSQL, `shapes` also DuckDB, and `instructions` Valgrind. benches/README.md describes when each
experiment fails. The others still run after a failure.
"""

import json
import random
import statistics
import sys
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial, wraps
from typing import Any

from cluster import OFFSET, metric
from query_crowd import crowd
from query_dashboards import dashboards
from query_instructions import instructions
from query_lag import live
from query_paths import paths
from query_scan import scan
from query_shapes import shapes
from script import IS_SMALLEST, new_parser, report, run_experiments, sized
from users import Http
from vehicles import (
    FIRST_50,
    FLEET,
    SIZES,
    LiveQuery,
    QueryError,
    fleet_node,
    get,
    low_batteries,
    query,
    root,
    sizes,
    vehicle,
)

SCANS_PER_ROUND = sized(5, 1)
SCALING_MAX = 12
# Longer than the time for which a live query collects changes, so that it handles each one alone.
CHANGE_PAUSE_S = 0.15


def one(rounds: int) -> None:
    """time of GET for the object of a random device, as a ratio to that for its topic `state`; goal: 1.5"""
    chance, medians = random.Random(0), []

    def read(template: str) -> None:
        get(api, template % root(chance.randrange(SIZES.devices)))

    with fleet_node(SIZES.devices):
        api = Http()
        if (found := json.loads(get(api, f"/v1/objects/{root(0)}"))["json"]) != vehicle(0):
            sys.exit(f"the object differs from its topics: {found}")
        for _ in range(rounds):
            pairs = in_turns(sized(2_000, 10), partial(read, "/v1/objects/%s"), partial(read, "/v1/topics/%s/state"))
            medians.append((statistics.median(ms for ms, _ in pairs), statistics.median(ms for _, ms in pairs)))
    report_pairs("p50", "object", "topic", medians)


def scaling(rounds: int) -> None:
    """all devices as a ratio to a tenth: the time of a scan, and the rows that a live query reads for a change"""
    with fleet_node(SIZES.devices), fleet_node(SIZES.devices // 10, OFFSET):
        scans = partial(get, Http(), FIRST_50), partial(get, Http(offset=OFFSET), FIRST_50)
        in_turns(1, *scans)  # Fills the caches.
        ratio = report_pairs("first 50", "all", "a tenth", in_turns(rounds * SCANS_PER_ROUND, *scans))
        failures = [f"a scan takes {ratio:.1f} times as long"] if ratio > SCALING_MAX and not IS_SMALLEST else []
        many, few = (rows_per_change(rounds * sized(4, 2), offset) for offset in (0, OFFSET))
    for place in many:
        report(f"rows for a change {place} the result: all", many[place])
        report(f"rows for a change {place} the result: a tenth", few[place])
        if many[place] > few[place]:
            failures.append(f"a change {place} a live result reads more rows")
    if failures:
        sys.exit(f"with ten times the devices, {', and '.join(failures)}")


def rows_per_change(count: int, offset: int) -> dict[str, float]:
    """For changes that leave the members of a live result as they are."""
    api, rows = Http(offset=offset), partial(metric, "banyan_query_rows_total", offset)
    full = json.loads(get(api, query(FLEET, where="$.state.battery > 50", limit=count)))["items"]
    unread, result = rows(), {}
    with closing(LiveQuery(low_batteries(FLEET), offset=offset)) as feed:
        if rows() == unread:
            sys.exit("banyan_query_rows_total has not counted the first scan of a live query")

        def change_within(item: Any, number: int) -> None:
            put(api, item, note=f"change-{number}.")
            feed.wait_for(f"change-{number}.")

        def change_outside(item: Any, number: int) -> None:
            put(api, item, battery=50 - number / count)

        for place, items, change in ("within", feed.first["items"], change_within), ("outside", full, change_outside):
            before = rows()
            for number in range(count):
                change(items[number % len(items)], number)
                time.sleep(CHANGE_PAUSE_S)
            result[place] = (rows() - before) / count
    return result


def put(api: Http, item: Any, **changes: object) -> None:
    status, body = api.ask("PUT", f"/v1/topics/{item['topic']}/state", item["json"]["state"] | changes)
    if status >= 300:
        sys.exit(f"a write to {item['topic']} has returned {status}: {body.decode()}")


def in_turns(count: int, first: Callable[[], object], second: Callable[[], object]) -> list[tuple[float, float]]:
    """The milliseconds of both calls. Each goes first in every other pair."""
    pairs = []
    for turn in range(count):
        times_ms = {}
        for action in (second, first) if turn % 2 else (first, second):
            began = time.perf_counter()
            action()
            times_ms[action] = (time.perf_counter() - began) * 1000
        pairs.append((times_ms[first], times_ms[second]))
    return pairs


def report_pairs(name: str, first: str, second: str, pairs: list[tuple[float, float]]) -> float:
    """Returns the median of the ratios."""
    ratios = [ms / other for ms, other in pairs]
    report(f"{name}: {first}, ms", *(ms for ms, _ in pairs))
    report(f"{name}: {second}, ms", *(ms for _, ms in pairs))
    report(f"{name}: {first} / {second}", *ratios)
    return statistics.median(ratios)


def main() -> None:
    failed = []

    def continuing(experiment: Callable[[int], None]) -> Callable[[int], None]:
        @wraps(experiment)
        def run(rounds: int) -> None:
            try:
                experiment(rounds)
            except (SystemExit, QueryError) as failure:
                print(failure, file=sys.stderr)
                failed.append(experiment.__name__)

        return run

    experiments = scan, shapes, instructions, dashboards, paths, one, scaling, live, crowd
    run_experiments(new_parser(__doc__, sizes), *map(continuing, experiments))
    if failed:
        sys.exit(f"failed: {' '.join(failed)}")


if __name__ == "__main__":
    main()
