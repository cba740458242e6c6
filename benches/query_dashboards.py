"""The experiment `dashboards` of queries.py: twenty different live queries open together on a busy, restarted node."""

import random
import re
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from contextlib import closing
from dataclasses import dataclass, field

from cluster import metric
from query_lag import WARMUP_S, p99, publish, write_at_rate
from script import IS_SMALLEST, report, sized
from users import Http
from vehicles import (
    CITIES,
    FLEET,
    SIZES,
    LiveQuery,
    QueryError,
    by_serial,
    column_bytes,
    fleet_node,
    get,
    is_temporary,
    low_batteries,
    pauses,
    query,
    root,
    state,
    vehicle,
)

DASHBOARDS = [
    low_batteries(FLEET),
    by_serial(vehicle(0)["meta"]["serial"]),
    query(FLEET, where="$.state.battery < 20 && $.presence.online == false", count="true"),
    query(FLEET, where="$.state.firmware != $.desired.firmware", count="true"),
    query(FLEET, where="$.state.lat > 52 && $.state.lat < 52.1 && $.state.lon > 13 && $.state.lon < 13.2", limit=100),
    query(FLEET, where="$.meta.owner == 'customer-7'", order_by="$.meta.plate", limit=50),
    query(FLEET, where="$.presence.online == false", order_by="$.presence.since", limit=50),
    query(FLEET, where="$.state.locked == true && $.state.speed > 20", order_by="$.state.lat", limit=20),
    query(FLEET, where="$.state.speed > $.desired.speed_max", count="true"),
    query(FLEET, order_by="$.state.odometer", order="desc", limit=20, select="$.state.odometer"),
    query(FLEET, where="$.meta.model == 'cargo-bike'", order_by="$.state.battery", order="desc", limit=20),
    query(FLEET, group_by="$.meta.model", total="$.state.battery"),
    query(FLEET, group_by="$.state.firmware"),
    query(FLEET, group_by="topic[1]", where="$.presence.online == true"),
    query(FLEET, group_by="$.meta.owner", total="$.state.odometer"),
    query(FLEET, group_by="$.desired.interval", total="$.state.speed"),
    low_batteries(f"fleet/{CITIES[1]}/+"),
    query(f"fleet/{CITIES[2]}/+", group_by="$.meta.model", total="$.state.odometer"),
    query(f"fleet/{CITIES[3]}/+", where="$.presence.online == false", count="true"),
    query(f"fleet/{CITIES[4]}/+", where="$.state.locked == false", order_by="$.state.lon", limit=50),
]
FOUR_PATHS = "$.meta.serial != '' && $.meta.model != '' && $.state.battery > 0 && $.presence.online == true"
PATIENCE_S = sized(120, 20)
READS_MAX = 2
COUNTERS = "banyan_query_scans_total", "banyan_query_rows_total"
STATUS = re.compile(r'"status":(\d+)')


@dataclass
class Dashboard:
    path: str
    # None while it has no result.
    opened_at: float | None = None
    has_given_up: bool = False
    # The status and the text of each.
    refusals: list[tuple[int, str]] = field(default_factory=list)

    def follow(self) -> None:
        """Reads its updates, since the node would have to begin again for a client that does not."""
        for pause in pauses():
            try:
                with closing(LiveQuery(self.path, timeout_s=2 * PATIENCE_S)) as feed:
                    self.opened_at = time.monotonic()
                    while True:
                        feed.receive()
            except (QueryError, OSError) as error:
                self.opened_at, found = None, STATUS.search(str(error))
                status = int(found[1]) if found else 0
                self.refusals.append((status, str(error).strip().rpartition("\n")[2]))
                if not is_temporary(status):
                    self.has_given_up = True
                    return
            time.sleep(pause)


def dashboards(_: int) -> None:
    """seconds until twenty different live queries are open after a restart, beside writers; goal: 5"""
    chance = random.Random(0)
    states, count = [state(chance) for _ in range(10_000)], int(SIZES.rate * (WARMUP_S + PATIENCE_S + 1))
    packets = [publish(number, root(chance.randrange(SIZES.devices)), chance.choice(states)) for number in range(count)]
    with fleet_node(SIZES.devices) as cluster:
        report_four_columns()
        cluster.restart(0)
        with ProcessPoolExecutor(1) as process:
            opening = process.submit(open_all)
            writes_ms = write_at_rate(packets, opening.done)[int(SIZES.rate * WARMUP_S) :]
        opened_s, refusals, (passes, rows) = opening.result()
        report("peak memory, MiB", cluster.peak_mib())
    reads = rows / (SIZES.devices * len(vehicle(0)))
    report("dashboards that are open", len(opened_s))
    if opened_s:
        report("seconds until one is open", *opened_s)
    if len(opened_s) == len(DASHBOARDS):
        report("seconds until all are open", max(opened_s))
    report("refusals", len(refusals))
    for status, times in sorted(Counter(status for status, _ in refusals).items()):
        report(f"refusals with status {status}", times)
        print(f"    {dict(refusals)[status]}")
    report("passes", passes)
    report("topics read / stored", reads)
    if writes_ms:
        last_acknowledged_s = max(number / SIZES.rate + ms / 1000 for number, ms in enumerate(writes_ms, 1))
        report("writes/s", len(writes_ms) / last_acknowledged_s)
        report("p99 of writes, ms", p99(writes_ms))
    failures = [f"{missing} dashboards are not open"] if (missing := len(DASHBOARDS) - len(opened_s)) else []
    if reads > READS_MAX and not IS_SMALLEST:
        failures.append(f"the node has read {reads:.1f} times the stored topics")
    if failures:
        sys.exit("\n".join(failures))


def report_four_columns() -> None:
    """The node must not have had a query yet."""
    if column_bytes() is None:
        print("  the program has no columns")
        return
    get(Http(), query(FLEET, where=FOUR_PATHS, count="true"))
    # The node counts its memory periodically.
    time.sleep(sized(2, 0))
    if (columns := metric("banyan_query_columns")) == 4:
        report("bytes for each device with four columns", (column_bytes() or 0) / SIZES.devices)
    else:
        print(f"  the node has {columns:.0f} columns instead of four")


def open_all() -> tuple[list[float], list[tuple[int, str]], list[float]]:
    """Returns the seconds of those that are open, the refusals, and the growth of `COUNTERS`.

    The connections end with the process.
    """
    time.sleep(WARMUP_S)
    boards, before, began = list(map(Dashboard, DASHBOARDS)), list(map(metric, COUNTERS)), time.monotonic()
    for board in boards:
        threading.Thread(target=board.follow, daemon=True).start()
    while not all(board.opened_at or board.has_given_up for board in boards) and time.monotonic() < began + PATIENCE_S:
        time.sleep(0.01)
    opened_s = [at - began for board in boards if (at := board.opened_at)]
    growth = [metric(name) - was for name, was in zip(COUNTERS, before, strict=True)]
    return opened_s, [refusal for board in boards for refusal in board.refusals], growth
