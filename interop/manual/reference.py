"""Generates the list of banyanctl's commands from its help."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

PAGE = "docs/reference/banyanctl.md"
INTRODUCTION = """# banyanctl

`banyanctl help COMMAND` and the man pages explain the arguments and options of each command. Every kind of definition
takes `set`, `list` and `delete`. With `-o json`, a command prints JSON. [Exit codes](codes.md#exit-codes) have a page
of their own."""
NOTICE = "<!-- Generated from --help by: BANYAN_WRITE=1 interop/manual/check.py reference -->"
# A heading, and the indented or empty lines beneath it.
SECTION = re.compile(r"^(\S.*):\n((?: .*\n|\n)+)", re.MULTILINE)
COMMAND = re.compile(r"^  ([a-z][\w-]*)  +(.*)$", re.MULTILINE)


def markdown(text: str) -> str:
    """Escapes markup outside of code spans."""
    parts = text.split("`")
    parts[::2] = [re.sub(r"[\\*<$]|\b_", r"\\\g<0>", part) for part in parts[::2]]
    return "`".join(parts)


def sections(program: Path, command: tuple[str, ...]) -> list[tuple[str, str]]:
    return SECTION.findall(subprocess.check_output([program, *command, "--help"], env={}, encoding="utf-8"))


def subcommands(program: Path, command: tuple[str, ...]) -> Iterator[str]:
    for name, _ in COMMAND.findall(dict(sections(program, command)).get("Commands", "")):
        if name != "help":
            yield from [f"{name} {inner}" for inner in subcommands(program, (*command, name))] or [name]


def generate(program: Path) -> str:
    blocks = [INTRODUCTION]
    for heading, body in sections(program, ()):
        lines = []
        for name, meaning in COMMAND.findall(body):
            verbs = ", ".join(f"`{verb}`" for verb in subcommands(program, (name,)))
            lines.append(f"- **`{name}`**{f' ({verbs})' if verbs else ''}: {markdown(meaning)}")
        if lines:
            blocks += [f"## {heading}", "\n".join(lines)]
    return "\n\n".join([*blocks, NOTICE]) + "\n"
