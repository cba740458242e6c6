#!/usr/bin/env python3
"""Imports the same values as NDJSON, as CSV and as a tree, each into a new cluster.

Prints the time as a ratio to NDJSON in the same round, and the peak memory of banyanctl, also for a tenth of the rows. Needs Linux.
"""

import json
import re
import subprocess
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from cluster import (
    DIVIDED_CORES,
    HTTP,
    started,
)
from script import new_parser, program, report, sized

OPTIONS = {"ndjson": [], "csv": ["--topic", "devices/{serial}/config"], "tree": ["--depth", "3"]}


def write_files(directory: Path, rows: int) -> None:
    with (
        open(directory / "ndjson", "w") as lines,
        open(directory / "csv", "w") as table,
        open(directory / "tree", "w") as tree,
    ):
        table.write("serial;name;zip;limit;interval;active\r\n")
        tree.write('{"devices": {')
        for row in range(rows):
            serial, name, code, limit, interval = (
                f"{row:09}",
                f"Sensor {row}",
                f"{row % 99_999:05}",
                row % 90,
                row % 600,
            )
            payload = f'{{"name":"{name}","zip":"{code}","limit":{limit}.5,"interval":{interval},"active":true}}'
            lines.write(f'{{"topic":"devices/{serial}/config","content_type":"application/json","json":{payload}}}\n')
            table.write(f"{serial};{name};{code};{limit},5;{interval};TRUE\r\n")
            tree.write(f'{"," if row else ""}\n"{serial}": {{"config": {payload}}}')
        tree.write("}}\n")


def measure(file: Path, rows: int) -> tuple[float, float]:
    """Seconds and peak MiB of one import."""
    command = [program("banyanctl"), f"--endpoint=127.0.0.1:{HTTP}", "-o", "json", "import", str(file)]
    with started(DIVIDED_CORES):
        began, peak_kib = time.monotonic(), 0
        process = subprocess.Popen(command + OPTIONS[file.name], stdout=subprocess.PIPE)
        # The peak that wait4 reports includes the memory of this script.
        while process.returncode is None:
            if peak := re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text()):
                peak_kib = int(peak[1])
            with suppress(subprocess.TimeoutExpired):
                process.wait(0.02)
        seconds = time.monotonic() - began
    summary = json.loads(process.communicate()[0])
    assert summary["imported"] == rows, summary
    return seconds, peak_kib / 1024


def main() -> None:
    parser = new_parser(__doc__)
    parser.add_argument("--rows", type=int, default=sized(1_000_000, 100))
    parser.add_argument("--rounds", type=int, default=sized(3, 1))
    options = parser.parse_args()
    for rows, count in (options.rows // 10, 1), (options.rows, options.rounds):
        with tempfile.TemporaryDirectory(prefix="banyan-tables-") as directory:
            write_files(Path(directory), rows)
            rounds = [{name: measure(Path(directory, name), rows) for name in OPTIONS} for _ in range(count)]
        for name in OPTIONS:
            report(f"{rows:,} rows of {name}, s", *(each[name][0] for each in rounds))
            report(f"{rows:,} rows of {name} / ndjson", *(each[name][0] / each["ndjson"][0] for each in rounds))
            report(f"{rows:,} rows of {name}: peak memory, MiB", max(each[name][1] for each in rounds))


if __name__ == "__main__":
    main()
