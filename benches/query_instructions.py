"""The experiment `instructions` of queries.py: what a change costs the readers of objects, counted by Valgrind."""

import random
import shutil
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import callgrind
from alert_fleet import set_alerts
from cluster import Cluster, started
from lockstep import settle
from query_scan import write_states
from script import IS_SMALLEST, report, sized
from shapes import SHAPES, Shape
from users import Http
from vehicles import FLEET, SIZES, LiveQuery, QueryError, get, low_batteries, vehicle

DEVICES = sized(5_000, 300)
CHANGES = sized(1_000, 20)
INSTRUCTIONS_MAX = 50_000
# At 3,000 writes a second, so many arrive within two or three ticks of the readers. A node in Valgrind needs the pause for them.
BURST, PAUSE_S = 100, sized(0.25, 0)
# The bursts between two polls.
POLL_BURSTS = 10
VARIABLES = {"BANYAN_WRITE_TIMEOUT_MS": "60000", "BANYAN_SYS_INTERVAL_S": "0", "BANYAN_SLOW_OPERATION_MS": "0"}

# The function that writes a checkpoint. A timer begins one, whatever the readers do, and it costs as much as all earlier writes.
CHECKPOINT = "write_sorted"
TRIES = 5

Work = Callable[[], object]
Count = Callable[[Work, Work], int]


def instructions(_: int) -> None:
    """instructions that ten alerts, a live and a polled query add to a write, and that catching up takes for a change"""
    if not shutil.which("valgrind"):
        sys.exit("valgrind is missing: install the package of that name")
    counts = {"ten alerts and two queries, for a write": added_to_write()}
    for shape in SHAPES:
        if SIZES.shape in (None, shape.name):
            counts |= catching_up(shape)
    for name, count in counts.items():
        report(name, count)
    if not IS_SMALLEST and (over := [name for name, count in counts.items() if count > INSTRUCTIONS_MAX]):
        sys.exit(f"more than {INSTRUCTIONS_MAX} instructions: {'; '.join(over)}")


@contextmanager
def counting_node(shape: Shape) -> Iterator[Count]:
    """A node with the devices. The function counts the instructions of all its threads for a work, but not its preparation."""
    with TemporaryDirectory(prefix="banyan-counts-") as name:
        wrapper = [word for word in callgrind.wrapper(Path(name)) if word not in callgrind.CACHES.split()]
        with started(VARIABLES, size=1, wrapper=wrapper) as cluster:
            shape.load(DEVICES)
            callgrind.control(cluster.nodes[0].pid, "instrumentation on")
            yield partial(count, cluster, Path(name))


def count(cluster: Cluster, folder: Path, prepare: Work, work: Work) -> int:
    """The instructions of `work`. Repeats `prepare` and `work` if a checkpoint has fallen into the count."""
    for _ in range(TRIES):
        prepare()
        settle(cluster)
        callgrind.control(cluster.nodes[0].pid, "zero")
        work()
        settle(cluster)
        callgrind.control(cluster.nodes[0].pid, "dump")
        profiles = []
        for dumped in folder.glob("profile.*"):
            profiles.append(dumped.read_text(errors="replace"))
            if SIZES.profiles:
                shutil.copy(dumped, SIZES.profiles / f"{cluster.nodes[0].pid}-{dumped.suffix[1:]}")
            dumped.unlink()
        if not any(CHECKPOINT in profile for profile in profiles):
            return sum(callgrind.read_profile(profile)["instructions"] for profile in profiles)
    raise RuntimeError(f"a checkpoint fell into each of {TRIES} counts: measure on a quieter machine")


def nothing() -> None:
    pass


def added_to_write() -> float:
    chance, numbers = random.Random(0), list(range(DEVICES))
    chance.shuffle(numbers)
    states = {number: vehicle(number)["state"] for number in numbers}

    def report_all(poll: Callable[[], object]) -> None:
        """Each device reports once, with a battery of up to 1 more than at first."""
        for turn, first in enumerate(range(0, DEVICES, BURST)):
            burst = {number: states[number] for number in numbers[first : first + BURST]}
            write_states({n: own | {"battery": round(own["battery"] + chance.random(), 2)} for n, own in burst.items()})
            if turn % POLL_BURSTS == 0:
                poll()
            time.sleep(PAUSE_S)

    with counting_node(SHAPES[0]) as counted:
        starts: list[float] = []
        alone = counted(lambda: starts.append(time.monotonic()), partial(report_all, nothing))
        # The alert about silence then reviews each device about once in the measurement.
        set_alerts(2 * (time.monotonic() - starts[-1]) + 1)
        poll = partial(get, Http(), SHAPES[0].count())
        with closing(LiveQuery(low_batteries(FLEET, select="$.state.battery"))) as live:
            threading.Thread(target=drain, args=(live,), daemon=True).start()
            report_all(poll)
            beside = counted(nothing, partial(report_all, poll))
    return (beside - alone) / DEVICES


def drain(live: LiveQuery) -> None:
    with suppress(OSError, QueryError):
        while True:
            live.receive()


def catching_up(shape: Shape) -> dict[str, float]:
    chance, counts = random.Random(0), {}
    with counting_node(shape) as counted:

        def ask() -> None:
            # A connection would be idle for too long between two counts.
            get(Http(), shape.count())

        def change() -> None:
            shape.report(chance.sample(range(DEVICES), CHANGES), chance)

        for name, before in (
            ("catching up", shape.count()),
            ("catching up with selected values", shape.selection(DEVICES)),
        ):
            get(Http(), before)
            unchanged = counted(ask, ask)
            counts[f"{shape.name}: {name}, for a change"] = (counted(change, ask) - unchanged) / CHANGES
    return counts
