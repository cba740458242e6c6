#!/usr/bin/env python3
"""Builds target/optimized/banyan with profile-guided optimisation, and puts banyan-bench beside it.

    rustup component add llvm-tools && benches/optimize.py

Builds a node that counts its branches, runs three of them under a mix of loads, and builds again with those counts.
Code that the loads do not reach is optimised for size.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import sync
from cluster import HTTP, addresses, nodes, playground, write

import views

ROOT = Path(__file__).resolve().parent.parent
TARGET = ROOT / "target"
OUTPUT = TARGET / "optimized"
CARGO_BUILD = ("cargo", "build", "--profile", "dist", "--locked")
LOADS = (
    "write --seconds 10",
    "write --seconds 3 --connections 3 --inflight 1",
    "fanout --seconds 2 --qos 0",
    "fanout --seconds 2 --qos 1",
    "offline",
    "connect --connections 500",
)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    tools = Path(rustc("--print", "target-libdir")).parent / "bin"
    parser.add_argument("--profdata", default=tools / "llvm-profdata", help="of the LLVM version in `rustc -vV`")
    profdata = parser.parse_args().profdata
    if not shutil.which(profdata):
        sys.exit(f"{profdata} is missing: run `rustup component add llvm-tools`, or name another with --profdata")
    subprocess.check_call([*CARGO_BUILD, "-p", "banyan-bench", "--target-dir", TARGET], cwd=ROOT)
    with tempfile.TemporaryDirectory(prefix="banyan-optimize-") as name:
        work = Path(name)
        shutil.copy(TARGET / "dist" / "banyan-bench", work)
        shutil.copy(build_node("-Cprofile-generate"), work)
        # Each node writes this file when it stops.
        os.environ["LLVM_PROFILE_FILE"] = str(work / "counts" / "%p.profraw")
        with nodes([playground(work, work / "data")], HTTP, work):
            train(work)
        subprocess.check_call([profdata, "merge", "--output", work / "profile", work / "counts"])
        OUTPUT.mkdir(exist_ok=True)
        shutil.copy(work / "banyan-bench", OUTPUT)
        print(shutil.copy(build_node(f"-Cprofile-use={work / 'profile'}"), OUTPUT))


def rustc(*arguments: str) -> str:
    return subprocess.check_output(["rustc", *arguments], cwd=ROOT, text=True).strip()


def build_node(flag: str) -> Path:
    # With --target the flag does not reach build scripts; with --config it joins those of .cargo/config.toml.
    host = rustc("--print", "host-tuple")
    options = ["--target", host, "--config", f"build.rustflags={json.dumps([flag])}"]
    subprocess.check_call([*CARGO_BUILD, "-p", "banyan-node", "--target-dir", TARGET / "pgo", *options], cwd=ROOT)
    return TARGET / "pgo" / host / "dist" / "banyan"


def train(programs: Path) -> None:
    for load in LOADS:
        subprocess.check_call([str(programs / "banyan-bench"), *load.split(), "--addresses", addresses()])
    write(programs, "--documents --payload 200 --topics 300000 --count 300000 --inflight 128 --warmup 0")
    views.latency_ms("/v1/topics/bench/0000000", 2)
    views.latency_ms("/v1/topics?filter=bench/%2B", 2)
    with views.defined({name: views.VIEWS[name] for name in ("declared", "high")}):
        views.settle()
        views.rows_beside_writes(lambda arguments: write(programs, f"--documents --payload 200 {arguments}"), 3)
        views.latency_ms("/v1/views/declared/rows?group_level=1", 2)
    sync.call("PUT", "/couch/home")
    sync.load(programs, "home", 10_000)
    sync.Reader("home").cost_of(10_000)
    # Enough for a compaction.
    write(programs, "--prefix many --topics 1000000 --scattered --count 1600000 --inflight 128 --warmup 0")


if __name__ == "__main__":
    main()
