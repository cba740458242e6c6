#!/usr/bin/env -S python3 -B
"""Checks the manual: runs the commands of its tutorials, resolves its links, and compares it with --help."""

import argparse
import os
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from pathlib import Path

import reference
from pages import CheckError, Step, broken_links, steps

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
TIMEOUT_S = 60
PROGRAMS = ("banyan", "banyanctl")

PLAYGROUND = [("127.0.0.1", first + node) for first in (1883, 8080, 7400) for node in range(4)]
SECURE_PLAYGROUND = [*PLAYGROUND, *(("127.0.0.1", first + node) for first in (8883, 8443) for node in range(3))]
MACHINES = [(f"127.0.0.{node}", port) for port in (8883, 8443, 7400) for node in (1, 2, 3)]
RECIPES = "docs/develop/recipes.md"
# The pages, with the addresses that their nodes listen on.
PAGES = {
    "README.md": PLAYGROUND,
    "docs/develop/alerts.md": [*PLAYGROUND, ("127.0.0.1", 3001)],
    "docs/tasks/command.md": PLAYGROUND,
    "docs/tasks/rollout.md": PLAYGROUND,
    "docs/tasks/report.md": PLAYGROUND,
    "docs/tasks/team.md": PLAYGROUND,
    "docs/tasks/move-a-device.md": SECURE_PLAYGROUND,
    "docs/tasks/history-size.md": PLAYGROUND,
    "docs/operate/production.md": MACHINES,
    RECIPES: PLAYGROUND,
}
# The only changes to the text of a page. The paths become relative to the folder that stands for a machine.
SUBSTITUTIONS = {"10.0.0.": "127.0.0.", "/etc/banyan": "etc/banyan", "/var/lib/banyan": "var/lib/banyan"}
# The playground prints this once all its nodes serve.
READY = "Ctrl-C stops"
PACKAGES = {
    "bash": "bash",
    "curl": "curl",
    "flock": "util-linux",
    "mosquitto_pub": "mosquitto-clients",
    "mosquitto_sub": "mosquitto-clients",
    "tar": "tar",
}


def wait_until(condition: Callable[[], bool], interval_s: float = 0.02) -> bool:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(interval_s)
    return True


def read(path: Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace") if path.exists() else ""


class Terminal:
    """One shell, which keeps its variables and its directory from step to step."""

    def __init__(self, home: Path, programs: Path) -> None:
        self.home = home
        self.runs = 0
        self.output = ""
        built = home / "target/debug"
        built.mkdir(parents=True)
        for program in PROGRAMS:
            (built / program).symlink_to(programs / program)
        # Nothing else is inherited: proxies and BANYAN_ variables would change what the commands do.
        environment = {"PATH": f"{built}:{os.environ['PATH']}", "HOME": str(home), "LANG": "C.UTF-8"}
        self.shell = subprocess.Popen(
            ["bash", "-eu", "-o", "pipefail"],
            stdin=subprocess.PIPE,
            bufsize=0,
            cwd=home,
            env=environment,
            start_new_session=True,
        )
        self.send((HERE / "stand-ins.sh").read_text(encoding="utf-8"))

    def send(self, line: str) -> None:
        assert self.shell.stdin is not None
        self.shell.stdin.write(f"{line}\n".encode())

    def passes(self, step: Step) -> bool:
        """Runs the step once, and compares its exit code and output with the page."""
        self.runs += 1
        script, output, status = (self.home / f"{self.runs}.{suffix}" for suffix in ("sh", "out", "status"))
        script.write_text(step.commands, encoding="utf-8")
        run = f"source ~/{script.name} </dev/null &>~/{output.name}"
        report = f"echo $? >~/{status.name}"
        # A failed command ends its shell, so a marked step, which may fail or never return, gets a subshell.
        self.send(f"(set +e; (set -e; {run}); {report}) &" if step.marks else f"{run}; {report}")

        def is_serving() -> bool:
            return "serves" in step.marks and READY in read(output)

        ended = wait_until(lambda: is_serving() or bool(read(status)) or self.shell.poll() is not None)
        self.output = read(output)
        if not ended:
            self.output += f"\n(still running after {TIMEOUT_S} s)"
            return False
        succeeded = is_serving() if "serves" in step.marks else read(status) == "0\n"
        return succeeded != ("fails" in step.marks) and step.accepts(self.output)

    def check(self, step: Step) -> None:
        if wait_until(lambda: self.passes(step), 0.5) if "eventually" in step.marks else self.passes(step):
            return
        outcome = "failure" if "fails" in step.marks else "success"
        lines = [f"{step.place}:", step.commands, f"expected {outcome} with:", step.output, "got:", self.output]
        for log in sorted(self.home.glob("**/node*.log")):
            lines += [f"end of {log.relative_to(self.home)}:", *read(log).splitlines()[-5:]]
        raise CheckError("\n".join(lines))

    def processes(self) -> Iterator[int]:
        """The live processes of the shell's session. Its process group would miss the nodes of a playground."""
        for entry in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                state, _parent, _group, session = (entry / "stat").read_bytes().rpartition(b")")[2].split()[:4]
                if int(session) == self.shell.pid and (state != b"Z" or len(os.listdir(entry / "task")) > 1):
                    yield int(entry.name)

    def close(self) -> None:
        def kill_remaining() -> bool:
            remaining = list(self.processes())
            for pid in remaining:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            return not remaining

        wait_until(kill_remaining)
        self.shell.communicate()


def require(packages: dict[str, str]) -> None:
    if missing := sorted({package for program, package in packages.items() if not shutil.which(program)}):
        raise CheckError(f"programs are missing: apt install {' '.join(missing)}")


def require_free(addresses: list[tuple[str, int]]) -> None:
    """Otherwise the commands would write to a server that this check has not started."""
    for host, port in addresses:
        try:
            socket.create_server((host, port)).close()
        except OSError as error:
            raise CheckError(f"cannot listen on {host}:{port}; stop the program that uses it: {error}") from error


def recipe_steps() -> list[Step]:
    """That page has Python instead of commands."""
    defaults = "curl --fail-with-body -X PUT 127.0.0.1:8080/v1/defaults/counters -d '{\"expiry_s\":1}'"
    return [
        Step(RECIPES, "banyan playground", "…", frozenset({"serves"})),
        # Waits for the cluster to accept writes. Counters must not expire.
        Step(RECIPES, defaults, "…", frozenset({"eventually"})),
        Step(RECIPES, shlex.join([sys.executable, str(HERE / "recipes.py")]), "order 1", frozenset()),
    ]


def find_programs() -> Path:
    programs = Path(os.environ.get("BANYAN_BIN", ROOT / "target/debug")).resolve()
    for program in PROGRAMS:
        if not os.access(programs / program, os.X_OK):
            raise CheckError(f"{programs / program} is missing: run `cargo build`, or set BANYAN_BIN to its folder")
    return programs


def check_reference() -> None:
    page = ROOT / reference.PAGE
    current = reference.generate(find_programs() / "banyanctl")
    if "BANYAN_WRITE" in os.environ:
        page.write_text(current, encoding="utf-8")
    if read(page) != current:
        raise CheckError(f"{reference.PAGE} is outdated: run `BANYAN_WRITE=1 interop/manual/check.py reference`")
    print(f"{reference.PAGE} is current")


def check_commands(names: list[str]) -> None:
    require(PACKAGES)
    programs = find_programs()
    for name in names:
        if name not in PAGES:
            raise CheckError(f"{name} is not a tutorial; choose from {', '.join(PAGES)}")
        require_free(PAGES[name])
        text = read(ROOT / name)
        for written, used in SUBSTITUTIONS.items():
            text = text.replace(written, used)
        blocks = recipe_steps() if name == RECIPES else steps(name, text)
        with (
            tempfile.TemporaryDirectory(prefix="banyan-manual-") as home,
            closing(Terminal(Path(home), programs)) as terminal,
        ):
            for step in blocks:
                terminal.check(step)
        print(f"{name}: {len(blocks)} blocks of commands ok", flush=True)


def check_links() -> None:
    require({"git": "git"})
    listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "*.md"]
    listed = subprocess.check_output(listing, cwd=ROOT, text=True).split("\0")
    names = [name for name in listed if (ROOT / name).is_file()]
    if broken := [problem for name in names for problem in broken_links(ROOT, name)]:
        raise CheckError("\n".join(broken))
    print(f"links of {len(names)} pages ok")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("check", nargs="?", choices=["commands", "links", "reference"], help="by default all")
    parser.add_argument("pages", nargs="*", metavar="PAGE", help=f"for `commands`; by default {', '.join(PAGES)}")
    arguments = parser.parse_args()
    # Exit by an exception, so that the nodes are stopped and their files removed.
    for ending in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(ending, lambda number, _frame: sys.exit(128 + number))
    try:
        if arguments.check in (None, "links"):
            check_links()
        if arguments.check in (None, "reference"):
            check_reference()
        if arguments.check in (None, "commands"):
            check_commands(arguments.pages or list(PAGES))
    except CheckError as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
