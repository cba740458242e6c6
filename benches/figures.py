"""Reads named numbers from the output of each kind of benchmark."""

import json
import re
from collections.abc import Iterator

Figures = Iterator[tuple[str, float]]


def of_script(output: str) -> Figures:
    """The lines of `heading` and `report`, in script.py and interop/support/check.mjs."""
    prefix = ""
    for line in output.splitlines():
        if heading := re.match(r"# (\w+: )", line):
            prefix = heading[1]
        elif figure := re.fullmatch(r"  (.+) = (-?\d\S*)(?: \((\S+) to (\S+)\))?", line):
            for suffix, number in zip(("", ".min", ".max"), figure.groups()[1:], strict=True):
                if number:
                    yield prefix + figure[1] + suffix, float(number)


def of_criterion(output: str) -> Figures:
    """The lines of `--output-format bencher`."""
    for name, time in re.findall(r"^test (.+?) \.\.\. [\s\S]*?bench: +([\d,.]+) ns/iter", output, re.MULTILINE):
        yield f"{name}, ns", float(time.replace(",", ""))


def of_json(output: str) -> Figures:
    """A report of banyan-bench. The name of a number is its path."""
    return numbers_in(json.loads(output))


def numbers_in(value: object, *path: str) -> Figures:
    if isinstance(value, int | float):
        yield ".".join(path), value + 0
    elif isinstance(value, dict):
        for key, member in value.items():
            yield from numbers_in(member, *path, key)
    elif isinstance(value, list):
        for index, item in enumerate(value):
            labels = [member for member in item.values() if isinstance(member, str)] if isinstance(item, dict) else []
            yield from numbers_in(item, *path, str(index), *labels[:1])
