#!/usr/bin/env python3
"""The memory of one node under loads that make it grow, within one limit.

Fails if the node ends, an acknowledged write is missing, the resident memory of the node and its functions reaches the
limit, or the parts that the node reports differ from that memory by more than a fifth. Each case takes five minutes.
"""

import argparse
import statistics
import subprocess
import sys
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from cluster import Cluster, limited, started
from memory_loads import Loads
from processes import Sample, sample_each_second, throttled
from script import heading, new_parser, program, report, sized

MIB = 1 << 20
# Parts are not compared in the first seconds of a load.
WARMUP_S = 10
DEVIATION_MAX = 0.2
VALUES, DOCUMENTS, DEVICES = sized((50_000, 35_000, 2_000), (50, 50, 5))


def main() -> None:
    cases = {each.__name__: each for each in (rewrite, dashboard, views, histories, fleet)} | {"all": at_once}
    parser = new_parser(__doc__)
    parser.add_argument("--only", choices=cases, nargs="+", default=list(cases))
    parser.add_argument("--seconds", type=int, default=sized(300, 2), help="of each case")
    parser.add_argument("--mib", type=int, default=512, help="the limit")
    parser.add_argument("--cgroup", type=Path, help="enforces the limit; without it, the node gets memory_bytes")
    parser.add_argument("--cpu-share", type=float, help="stops the node whenever it has used more processors than this")
    parser.add_argument("--set", nargs="+", default=[], metavar="NAME=VALUE", help="further settings of the node")
    parser.add_argument("--offset", type=int, default=0, help="is added to all ports, for runs in parallel")
    parser.add_argument("--trace", action="store_true", help="print the memory of each second to standard error")
    options = parser.parse_args()
    if min(options.seconds, options.mib) <= 0 or options.cpu_share is not None and options.cpu_share <= 0:
        parser.error("--seconds, --mib and --cpu-share must be above 0")
    if wrong := [setting for setting in options.set if "=" not in setting]:
        parser.error(f"--set {wrong[0]}: write NAME=VALUE, such as checkpoint_bytes=16M")
    variables, failures = settings(options), []
    for name in options.only:
        heading(cases[name], name)
        with (
            limited(options.cgroup, options.mib * MIB) as groups,
            started(variables, options.offset, groups, size=1) as cluster,
        ):
            failures += [f"{name}: {failure}" for failure in measure(cases[name], cluster, options)]
    if failures:
        sys.exit("\n".join(failures))


def rewrite(loads: Loads) -> None:
    """50,000 values of 1 kB are rewritten at full speed"""
    loads.rewrite("values", VALUES)


def dashboard(loads: Loads) -> None:
    """the same, and a dashboard fetches their first page five times a second"""
    rewrite(loads)
    loads.read("values", ["/v1/topics?filter=values/%23&"])


def views(loads: Loads) -> None:
    """35,000 values of 1 kB are rewritten, and 8 views of them are read"""
    loads.rewrite("documents", DOCUMENTS)
    loads.read_views("documents", sized(8, 2))


def histories(loads: Loads) -> None:
    """the same with 16 views, one of which has a function, beside writes to 64 histories"""
    loads.rewrite("documents", DOCUMENTS)
    loads.read_views("documents", sized(16, 2), with_function=True)
    # `all` adds the history of the fleet.
    loads.write_histories(sized(64, 2) - loads.histories)


def fleet(loads: Loads) -> None:
    """2,000 devices, whose values have a history, a view, ten live queries and a sleeping subscriber"""
    loads.connect_devices(DEVICES)
    loads.rewrite("fleet", DEVICES, "--devices")
    loads.add_history("fleet", keep_bytes=256 * MIB)
    loads.read_views("fleet", 1)
    loads.follow("fleet/+", 10)
    loads.add_sleeper("fleet/#")


def at_once(loads: Loads) -> None:
    """all loads at once"""
    dashboard(loads)
    fleet(loads)
    histories(loads)


def settings(options: argparse.Namespace) -> dict[str, str]:
    variables = {}
    if not options.cgroup:
        if b"--memory-bytes" in subprocess.check_output([program("banyan"), "--help"]):
            variables["BANYAN_MEMORY_BYTES"] = f"{options.mib}M"
        else:
            print("  the program has no setting memory_bytes: without --cgroup, nothing limits its memory")
    for name, _, value in (setting.partition("=") for setting in options.set):
        variables["BANYAN_" + name.upper().removeprefix("BANYAN_")] = value
    return variables


def measure(case: Callable[[Loads], None], cluster: Cluster, options: argparse.Namespace) -> list[str]:
    """Returns the failures."""
    node, loads = cluster.nodes[0], Loads(cluster.offset)
    samples: list[Sample] = []
    failures: list[str] = []
    try:
        with loads.stack:
            case(loads)
            with loads.running(), throttled(node, options.cpu_share):
                for sample in sample_each_second(node, loads.url, options.seconds):
                    samples.append(sample)
                    if options.trace:
                        print(sample, file=sys.stderr, flush=True)
        failures += loads.report(options.seconds)
    except (OSError, subprocess.CalledProcessError):
        # If the node is ending, that is the cause.
        with suppress(subprocess.TimeoutExpired):
            node.wait(2)
        if node.poll() is None:
            raise
    if node.poll() is not None:
        print((cluster.directory / "nodes.log").read_text()[-2000:], file=sys.stderr)
        failures = [f"the node has ended with {node.returncode} after {len(samples)} samples"]
    return failures + (judge_peak(samples, options.mib) + judge_parts(samples) if samples else [])


def judge_peak(samples: list[Sample], limit_mib: int) -> list[str]:
    peak_mib = max(sample.peak for sample in samples) / MIB
    report("peak memory, MiB", round(peak_mib))
    report("memory at the end, MiB", round(samples[-1].resident / MIB))
    report("most threads", max(sample.threads for sample in samples))
    return [f"{peak_mib:.0f} MiB were resident, but the limit is {limit_mib}"] if peak_mib >= limit_mib else []


def judge_parts(samples: list[Sample]) -> list[str]:
    if not (explained := [sample for sample in samples if sample.parts]):
        print("  the node has not reported banyan_memory_bytes")
        return []
    highest = max(explained, key=lambda sample: sample.resident)
    report("highest sample: resident, MiB", round(highest.resident / MIB, 1))
    for part, size in sorted(highest.parts.items()):
        report(f"highest sample: {part}, MiB", round(size / MIB, 1))
    report("samples without parts", len(samples) - len(explained))
    deviations = sorted(
        abs(sum(sample.parts.values()) / sample.resident - 1) for sample in explained if sample.at_s >= WARMUP_S
    )
    if not deviations:
        return []
    p95 = deviations[len(deviations) * 95 // 100]
    for name, deviation in ("p50", statistics.median(deviations)), ("p95", p95), ("max", deviations[-1]):
        report(f"deviation of the parts from the resident memory, {name}", deviation)
    # The median is never above the 95th percentile.
    return [f"the parts differ from the resident memory by {p95:.0%} (p95)"] if p95 > DEVIATION_MAX else []


if __name__ == "__main__":
    main()
