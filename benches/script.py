"""The arguments, sizes and output that the benchmarks in this folder share."""

import argparse
import os
import statistics
import sys
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")

ROOT = Path(__file__).resolve().parent.parent

# Read before the other arguments, because constants and defaults depend on them.
common = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
common.add_argument("--smallest", action="store_true", help="only check that it works; the figures mean nothing")
common.add_argument("--bin", default=os.environ.get("BANYAN_BIN"), help="the folder of the programs")
COMMON = common.parse_known_args()[0]
IS_SMALLEST: bool = COMMON.smallest


def sized(full: T, smallest: T) -> T:
    return smallest if IS_SMALLEST else full


TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
PROGRAMS = Path(COMMON.bin or TARGET / sized("dist", "debug")).resolve()


def program(name: str) -> str:
    if not (PROGRAMS / name).is_file():
        sys.exit(
            f"{PROGRAMS / name} is missing: build it as benches/README.md describes, or set BANYAN_BIN to its folder"
        )
    return str(PROGRAMS / name)


def new_parser(description: str | None, *parents: argparse.ArgumentParser) -> argparse.ArgumentParser:
    return argparse.ArgumentParser(
        description=description,
        parents=[common, *parents],
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )


def run_experiments(parser: argparse.ArgumentParser, *functions: Callable[[int], None], rounds: int = 5) -> None:
    """Calls each function that `--only` names with the number of rounds."""
    experiments = {each.__name__: each for each in functions}
    parser.add_argument("--only", choices=experiments, nargs="+", default=list(experiments))
    parser.add_argument("--rounds", type=int, default=sized(rounds, 1))
    options = parser.parse_args()
    for name in options.only:
        heading(experiments[name])
        experiments[name](options.rounds)


def heading(experiment: Callable[..., None], name: str = "") -> None:
    """benches/run puts the experiment's name before those of the following figures."""
    print(f"# {name or experiment.__name__}: {experiment.__doc__}", flush=True)


def report(name: str, *values: float) -> None:
    """Prints a figure as benches/run reads it: the median of `values`, and their range."""
    median, low, high = (f"{round(pick(values), 3):.10g}" for pick in (statistics.median, min, max))
    print(f"  {name} = {median}" + (f" ({low} to {high})" if len(values) > 1 else ""), flush=True)
