"""Runs the commands of the tutorial as written, and then page.mjs against the application that they have started."""

import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path

import check
from check import PLAYGROUND, ROOT, Terminal, find_programs, require_free
from pages import CheckError, Step, steps, without_excerpts

PAGE = "docs/start/tutorial.md"
ARCHIVE_HEADING = "## From the release archive"
ADDRESSES = PLAYGROUND + [("127.0.0.1", port) for port in (3000, 3001, 8443, 8444, 8445, 8883, 8884, 8885)]
COMMANDS_MAX = 5
# One step waits for `npm install`.
check.TIMEOUT_S = 240


def files(*paths: str) -> list[str]:
    """The files that a clone would have: no secrets, and no node_modules."""
    listing = ["git", "ls-files", "--cached", "--others", "--exclude-standard", *paths]
    return subprocess.check_output(listing, cwd=ROOT, text=True).splitlines()


def read_steps(from_archive: bool) -> list[Step]:
    text = (ROOT / PAGE).read_text(encoding="utf-8")
    text = without_excerpts(PAGE, text, [ROOT / file for file in files("examples/fleet")])
    common = steps(PAGE, text.partition(ARCHIVE_HEADING)[0])
    # The section on the archive replaces the first step, and names another folder of the programs.
    continued = [replace(step, commands=step.commands.replace("target/debug", "../../../bin")) for step in common[1:]]
    ways = {False: common, True: steps(PAGE, text)[len(common) :] + continued}
    for way in ways.values():
        started = next(index for index, step in enumerate(way) if "npm start" in step.commands)
        commands = re.findall(r"\n|&&|;", "".join(step.commands for step in way[: started + 1]))
        if len(commands) > COMMANDS_MAX:
            raise CheckError(f"{PAGE}: the application needs {len(commands)} commands, more than {COMMANDS_MAX}")
    return ways[from_archive]


def keep_npm_settings(terminal: Terminal) -> None:
    """The terminal has another home and no variables, but needs the user's settings for the registry, and the cache."""
    wanted = re.compile("npm_config_.*|.*_proxy|node_extra_ca_certs", re.IGNORECASE)
    settings = {name: value for name, value in os.environ.items() if wanted.fullmatch(name)}
    settings.setdefault("npm_config_userconfig", str(Path.home() / ".npmrc"))
    settings.setdefault("npm_config_cache", str(Path.home() / ".npm"))
    terminal.send(shlex.join(["export", *(f"{name}={value}" for name, value in settings.items())]))


def pid_of(terminal: Terminal, pattern: str) -> int:
    for pid in terminal.processes():
        with suppress(OSError):
            if re.search(pattern, Path(f"/proc/{pid}/cmdline").read_text().replace("\0", " ")):
                return pid
    raise CheckError(f"no process matches `{pattern}`")


def follow(home: Path, archive: str | None) -> None:
    if archive:
        shutil.copy(archive, home)
    else:
        for file in files("examples/fleet", "clients/js", "package.json"):
            (home / file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / file, home / file)
    with closing(Terminal(home, find_programs())) as terminal:
        keep_npm_settings(terminal)
        if archive:
            # Only the programs of the archive may run.
            shutil.rmtree(home / "target")
        for step in read_steps(bool(archive)):
            terminal.check(step)
            if "npm start" in step.commands:
                log = home / f"{terminal.runs}.out"
        print(f"ok  the commands and excerpts of {PAGE}", flush=True)

        (example,) = home.glob("banyan-*/share/doc/banyan/examples/fleet" if archive else "examples/fleet")
        subprocess.run([ROOT / "interop/node_modules/.bin/tsc", "--project", example], check=True)
        print("ok  the types of the example", flush=True)

        running = {
            "example": str(example),
            "log": str(log),
            "van": pid_of(terminal, r"vehicle\.mjs acme van-5"),
            "nodes": {port: pid_of(terminal, rf"--http.127\.0\.0\.1:{port}") for port in (8080, 8081, 8082)},
        }
        subprocess.run(["node", ROOT / "interop/tutorial/page.mjs", json.dumps(running)], check=True)


def main() -> None:
    # Exit by an exception, so that the programs are stopped and their files removed.
    for ending in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(ending, lambda number, _frame: sys.exit(128 + number))
    try:
        require_free(ADDRESSES)
        with tempfile.TemporaryDirectory(prefix="banyan-tutorial-") as home:
            follow(Path(home), os.environ.get("ARCHIVE"))
    except (CheckError, subprocess.CalledProcessError) as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
