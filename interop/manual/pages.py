"""The parts of Markdown that the manual uses: fenced blocks, links and headings."""

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import unquote, urlsplit

# interop/live runs it.
EXAMPLE = Path(__file__).resolve().parents[2] / "examples/quickstart/live.mjs"
FENCE = re.compile(r"^ *```.*?^ *```$", re.MULTILINE | re.DOTALL)
STEP = re.compile(
    r"^(?:<!-- check: (?P<marks>[^\n]*) -->\n)?```sh\n(?P<commands>.*?)^```$(?:\s*```text\n(?P<output>.*?)^```$)?",
    re.MULTILINE | re.DOTALL,
)
EXCERPT = re.compile(r"^```(?:csv|js|toml|tsx)\n(?P<code>.*?)^```$", re.MULTILINE | re.DOTALL)
MARKS = frozenset({"serves", "eventually", "fails"})


class CheckError(Exception):
    """A page is wrong, or the check cannot run."""


@dataclass(frozen=True)
class Step:
    """A block of commands, with the output that the page shows for it."""

    place: str
    commands: str
    output: str
    marks: frozenset[str]

    def accepts(self, output: str) -> bool:
        """Compares with the page. An ellipsis matches any text, and the amount of white space is ignored."""
        pattern = ".*".join(re.escape(part) for part in " ".join(self.output.split()).split("…"))
        return re.fullmatch(pattern, " ".join(output.split())) is not None


def line_of(match: re.Match[str]) -> int:
    return match.string.count("\n", 0, match.start()) + 1


def blank(match: re.Match[str]) -> str:
    """Replaces a match without shifting the numbers of later lines."""
    return "\n" * match[0].count("\n")


def without_excerpts(name: str, text: str, sources: list[Path]) -> str:
    """Blanks the blocks of code. Each must consist of consecutive lines of one source, apart from their indentation."""

    def unindented(code: str) -> str:
        return "\n" + re.sub(r"^ +", "", code, flags=re.MULTILINE)

    files = [unindented(source.read_text(encoding="utf-8")) for source in sources]
    for match in EXCERPT.finditer(text):
        if not any(unindented(match["code"]) in file for file in files):
            raise CheckError(f"{name}:{line_of(match)}: this code is in none of the example's files")
    return EXCERPT.sub(blank, text)


def steps(name: str, text: str) -> list[Step]:
    """Every fenced block must belong to a step or be the tested example, so that none goes unchecked."""
    text = re.sub(re.escape(f"```js\n{EXAMPLE.read_text()}```"), blank, text)
    if stray := FENCE.search(STEP.sub(blank, text)):
        raise CheckError(f"{name}:{line_of(stray)}: expected an `sh` block, or a `text` block directly after one")
    found = []
    for match in STEP.finditer(text):
        place = f"{name}:{line_of(match)}"
        marks = frozenset(match["marks"].split(", ") if match["marks"] else ())
        if not marks <= MARKS:
            raise CheckError(f"{place}: unknown mark in `{match['marks']}`; use {', '.join(sorted(MARKS))}")
        found.append(Step(place, match["commands"], match["output"] or "…", marks))
    if not found:
        raise CheckError(f"{name} has no commands")
    return found


def prose(page: Path) -> str:
    return FENCE.sub(blank, page.read_text(encoding="utf-8"))


def anchors(page: Path) -> set[str]:
    """Explicit anchors, and those that GitHub derives from headings."""
    text = prose(page)
    found = set(re.findall(r'<a id="([^"]+)"', text))
    seen: Counter[str] = Counter()
    for heading in re.findall(r"^#+ (.*)$", text, re.MULTILINE):
        slug = re.sub(r"\]\(.*?\)|[^\w -]", "", heading.lower()).replace(" ", "-")
        found.add(f"{slug}-{seen[slug]}" if seen[slug] else slug)
        seen[slug] += 1
    return found


def broken_links(root: Path, name: str) -> Iterator[str]:
    page = root / name
    for match in re.finditer(r"\]\(([^)\s]+)[^)]*\)", re.sub(r"`[^`\n]*`", "", prose(page))):
        link = urlsplit(match[1])
        if link.scheme:
            continue
        target = page.parent / unquote(link.path) if link.path else page
        if not target.exists():
            yield f"{name}:{line_of(match)}: no such file: {match[1]}"
        elif link.fragment and target.suffix == ".md" and unquote(link.fragment) not in anchors(target):
            yield f"{name}:{line_of(match)}: no such anchor: {match[1]}"
