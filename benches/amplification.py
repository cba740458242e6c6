"""Counts the rows that a node reads and the bytes that it writes for one write, with a history and a view."""

import time
from pathlib import Path

from cluster import Cluster, call, metric, started, until
from lockstep import settle
from script import report, sized

from clients import write

TOPICS = sized(30_000, 100)
HISTORY_CHANGES = sized(150_000, 100)
WRITES = sized(450_000, 100)
# Small checkpoints and caches, so that these writes meet as many compactions and misses as a large state does.
SETTINGS = {"BANYAN_CHECKPOINT_BYTES": "16MiB", "BANYAN_TOPIC_CACHE_BYTES": "16MiB", "BANYAN_SYS_INTERVAL_S": "0"}


def put_all() -> None:
    shape = f"--topics {TOPICS} --devices --scattered --documents --payload 256"
    write(f"{shape} --inflight 128 --warmup 0 --count {TOPICS}", nodes=[0])


def written_bytes(cluster: Cluster) -> int:
    """Waits until the node has stopped writing, and returns all that it has written."""

    def read() -> int:
        return int(Path(f"/proc/{cluster.nodes[0].pid}/io").read_text().split("\nwrite_bytes:")[1].split()[0])

    def is_quiet() -> bool:
        before = read()
        time.sleep(sized(2, 0))
        return read() - before < 1 << 16

    until(is_quiet)
    return read()


def count(has_history: bool, has_view: bool) -> dict[str, float]:
    with started(SETTINGS, size=1) as cluster:

        def put_and_index(writes: int) -> None:
            # A view or a checkpoint that falls behind stores several writes of a topic as one. So each round of all
            # topics waits for both.
            for _ in range(writes // TOPICS):
                put_all()
                if has_view:
                    call("/v1/views/names/rows?limit=1")
                settle(cluster)

        if has_history:
            call("/v1/histories/all?force=true", "PUT", {"filter": "bench/#", "keep_changes": HISTORY_CHANGES})
        if has_view:
            call("/v1/views/names", "PUT", {"filter": "bench/#", "key": "$.name", "value": "$.value"})
            until(lambda: call("/v1/views/names")["nodes"][0]["state"] == "active")
        put_and_index(HISTORY_CHANGES + TOPICS)
        written, rows = written_bytes(cluster), metric("banyan_state_rows_read_total")
        put_and_index(WRITES)
        return {
            "bytes written": round((written_bytes(cluster) - written) / WRITES),
            "rows read": round((metric("banyan_state_rows_read_total") - rows) / WRITES, 1),
        }


def measure() -> dict[str, dict[str, float]]:
    combinations = {"plain": (False, False), "history": (True, False), "view": (False, True), "both": (True, True)}
    measured = {}
    for name, features in combinations.items():
        print(f"# write_{name}: a report of 256 bytes", flush=True)
        measured[f"write_{name}"] = count(*features)
        for kind, figure in measured[f"write_{name}"].items():
            report(kind, figure)
    return measured
