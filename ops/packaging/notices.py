#!/usr/bin/env python3
"""Prints the licence notices of all crates that the two programs contain on a target.

The texts are the crates' own files, also those of bundled C code such as QuickJS and mimalloc.
"""

import argparse
import json
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from typing import TypedDict

ROOT = Path(__file__).resolve().parents[2]
NOTICE = re.compile(r"(un)?licen[cs]e|copying|copyright|notice", re.IGNORECASE)
# These crates are published without the licence file of their project, which the other crate contains.
SAME_PROJECT = {"mimalloc": "libmimalloc-sys", "rquickjs-core": "rquickjs", "rquickjs-sys": "rquickjs"}


class Crate(TypedDict):
    """A package of `cargo metadata`."""

    name: str
    version: str
    source: str | None
    license: str | None
    authors: list[str]
    repository: str | None
    manifest_path: str


def cargo(*arguments: str) -> str:
    return subprocess.check_output(["cargo", "--locked", *arguments], cwd=ROOT, encoding="utf-8")


def linked_crates(target: str) -> list[Crate]:
    # `cargo metadata` alone would include the dependencies and features of tests.
    programs = ("--package=banyan-node", "--package=banyan-cli")
    tree = cargo("tree", *programs, f"--target={target}", "--edges=normal,no-proc-macro", "--prefix=none")
    linked = set(re.findall(r"^(\S+) v(\S+)", tree, re.MULTILINE))
    crates: list[Crate] = json.loads(cargo("metadata", "--format-version=1", f"--filter-platform={target}"))["packages"]
    return [crate for crate in crates if crate["source"] and (crate["name"], crate["version"]) in linked]


def notice_files(crate: Crate) -> list[Path]:
    files = Path(crate["manifest_path"]).parent.rglob("*")
    return sorted(file for file in files if NOTICE.match(file.name) and file.is_file() and file.suffix != ".rs")


def standard_files(crate: Crate) -> list[Path]:
    """For a crate without a licence file. The text of Apache-2.0 names no holder, and 0BSD requires no notice."""
    choices = (crate["license"] or "").split(" OR ")
    if "Apache-2.0" in choices:
        return [ROOT / "LICENSE-APACHE"]
    if "0BSD" in choices:
        return []
    sys.exit(f"{crate['name']} ({crate['license']}) has no licence file: add its source to {__file__}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("target", help="as in x86_64-unknown-linux-gnu")
    crates = linked_crates(parser.parse_args().target)
    by_name = {crate["name"]: crate for crate in crates}
    crates_by_text: defaultdict[str, set[str]] = defaultdict(set)

    print("Banyan contains these crates, unchanged. `cargo vendor` in its repository downloads their source code.\n")
    for crate in crates:
        title = f"{crate['name']} {crate['version']}"
        print(f"{title}: {crate['license']}", *filter(None, [crate["repository"], *crate["authors"]]), sep="\n    ")
        files = notice_files(crate)
        if project := SAME_PROJECT.get(crate["name"]):
            files += notice_files(by_name[project])
        for file in files or standard_files(crate):
            crates_by_text[file.read_text(encoding="utf-8", errors="replace").strip("\n")].add(title)
    for text, titles in crates_by_text.items():
        print("", "=" * 80, *sorted(titles), "-" * 80, text, sep="\n")


if __name__ == "__main__":
    main()
