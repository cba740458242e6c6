#!/usr/bin/env python3
"""Imports the same values as NDJSON, as CSV and as a tree, each into a new playground.

    cargo build --release && benches/tables.py

Prints the time as a ratio to NDJSON in the same round, and the peak memory of banyanctl, also for a tenth of the rows. Needs Linux.
"""

import argparse
import json
import re
import subprocess
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from cluster import HTTP, nodes, playground, spread

OPTIONS = {"ndjson": [], "csv": ["--topic", "devices/{serial}/config"], "tree": ["--depth", "3"]}


def write_files(directory: Path, rows: int) -> None:
    with open(directory / "ndjson", "w") as lines, open(directory / "csv", "w") as table, open(directory / "tree", "w") as tree:
        table.write("serial;name;zip;limit;interval;active\r\n")
        tree.write('{"devices": {')
        for row in range(rows):
            serial, name, code, limit, interval = f"{row:09}", f"Sensor {row}", f"{row % 99_999:05}", row % 90, row % 600
            payload = f'{{"name":"{name}","zip":"{code}","limit":{limit}.5,"interval":{interval},"active":true}}'
            lines.write(f'{{"topic":"devices/{serial}/config","content_type":"application/json","json":{payload}}}\n')
            table.write(f"{serial};{name};{code};{limit},5;{interval};TRUE\r\n")
            tree.write(f'{"," if row else ""}\n"{serial}": {{"config": {payload}}}')
        tree.write("}}\n")


def measure(programs: Path, file: Path, rows: int) -> tuple[float, float]:
    """Seconds and peak MiB of one import."""
    command = [str(programs / "banyanctl"), f"--endpoint=127.0.0.1:{HTTP}", "-o", "json", "import", str(file)]
    with tempfile.TemporaryDirectory(dir=file.parent) as data, nodes([playground(programs, Path(data))], HTTP, file.parent):
        started, peak_kib = time.monotonic(), 0
        process = subprocess.Popen(command + OPTIONS[file.name], stdout=subprocess.PIPE)
        # The peak that wait4 reports includes the memory of this script.
        while process.returncode is None:
            if peak := re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text()):
                peak_kib = int(peak[1])
            with suppress(subprocess.TimeoutExpired):
                process.wait(0.02)
        seconds = time.monotonic() - started
    summary = json.loads(process.communicate()[0])
    assert summary["imported"] == rows, summary
    return seconds, peak_kib / 1024


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", type=Path, default=Path(__file__).parent.parent / "target/release", help="folder of the programs")
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    for rows, count in (options.rows // 10, 1), (options.rows, options.rounds):
        with tempfile.TemporaryDirectory(prefix="banyan-tables-") as directory:
            write_files(Path(directory), rows)
            rounds = [{name: measure(options.bin, Path(directory, name), rows) for name in OPTIONS} for _ in range(count)]
        for name in OPTIONS:
            seconds = spread([each[name][0] for each in rounds])
            ratio = spread([each[name][0] / each["ndjson"][0] for each in rounds])
            peak = max(each[name][1] for each in rounds)
            print(f"{rows:>9,} rows  {name:<6}  {seconds} s  ratio {ratio}  peak {peak:.1f} MiB", flush=True)


if __name__ == "__main__":
    main()
