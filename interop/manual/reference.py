"""Generates the reference of banyanctl from its help."""

import re
import subprocess
import textwrap
from collections.abc import Iterator
from pathlib import Path

PAGE = "docs/reference/banyanctl.md"
NOTICE = "<!-- Generated from --help by: BANYAN_WRITE=1 interop/manual/check.py reference -->"
# A heading, and the indented or empty lines beneath it.
SECTION = re.compile(r"^(\S.*):\n((?: .*\n|\n)+)", re.MULTILINE)
USAGE = re.compile(r"^Usage: (.*\n(?: .*\n)*)", re.MULTILINE)
COMMAND = re.compile(r"^  ([a-z][\w-]*)  +(.*)$", re.MULTILINE)
OPTION = re.compile(r"^ {2,6}([-<\[].*)\n((?: {8}.*\n|\n)*)", re.MULTILINE)


def markdown(text: str) -> str:
    """Joins the lines, and escapes markup outside of code spans."""
    parts = " ".join(text.split()).split("`")
    parts[::2] = [re.sub(r"[\\*<$]|\b_", r"\\\g<0>", part) for part in parts[::2]]
    return "`".join(parts)


def paragraphs(text: str) -> Iterator[str]:
    for paragraph in filter(str.strip, text.split("\n\n")):
        yield textwrap.fill(markdown(paragraph), 120, break_long_words=False, break_on_hyphens=False)


def table(heading: str, rows: list[tuple[str, str]]) -> str:
    lines = [(heading, "Meaning"), ("---", "---"), *((name, markdown(meaning)) for name, meaning in rows)]
    return "\n".join("| " + " | ".join(cell.replace("|", r"\|") for cell in line) + " |" for line in lines)


def describe(program: Path, command: tuple[str, ...]) -> Iterator[str]:
    """The blocks of Markdown for a command and all commands beneath it."""
    # The help shows the values of variables, so the environment must be empty.
    text = subprocess.check_output([program, *command, "--help"], env={}, encoding="utf-8")
    about, usage, rest = USAGE.split(text, maxsplit=1)
    yield f"{'#' * (len(command) + 1)} {' '.join(command) or 'banyanctl'}"
    yield from paragraphs(about)
    yield "\n".join(["```text", *map(str.strip, usage.splitlines()), "```"])
    children = []
    for heading, body in SECTION.findall(rest):
        rows = []
        if heading == "Global options":
            continue
        if OPTION.match(body):
            for name, meaning in OPTION.findall(body):
                if not command or name not in ("-h, --help", "-V, --version"):
                    rows.append((f"`{name}`", re.sub(r"(?<=[^.\s])\n\s*\n(?= +[A-Z])", ". ", meaning)))
        elif COMMAND.match(body):
            for name, meaning in COMMAND.findall(body):
                if name != "help":
                    children.append((*command, name))
                    rows.append((f"[`{name}`](#{'-'.join(children[-1])})", meaning))
        else:
            yield f"{heading}:\n\n```text\n{textwrap.dedent(body).strip()}\n```"
        if rows:
            yield table(heading if command or heading != "Options" else "Options of all commands", rows)
    yield from paragraphs(SECTION.sub("", rest))
    for child in children:
        yield from describe(program, child)


def generate(program: Path) -> str:
    return "\n\n".join([*describe(program, ()), NOTICE]) + "\n"
