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
import tomllib
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import check
from check import PLAYGROUND, ROOT, Terminal, find_programs, read, require_free, wait_until
from pages import CheckError, Step, steps, without_excerpts

PAGE = "docs/start/tutorial.md"
FINISHED = "examples/fleet/README.md"
ARCHIVE_HEADING = "## From the release archive"
ADDRESSES = PLAYGROUND + [("127.0.0.1", port) for port in (3000, 3001, 8443, 8444, 8445, 8883, 8884, 8885)]
DATA = "banyan-playground/fleet"
WEBHOOK_LINE = "webhook: deletion fleet/acme/van-1/alerts/low-battery"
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
    if not from_archive:
        return common
    # The section on the archive comes first, skips the build, and names another folder of the programs.
    return steps(PAGE, text)[len(common) :] + [
        replace(step, commands=step.commands.replace("cargo build\n", "").replace("target/debug", "../../../bin"))
        for step in common
    ]


def extra(commands: str, output: str = "…", *marks: str) -> Step:
    """A step that is not in the page."""
    return Step(__file__, commands, output, frozenset(marks))


def keep_npm_settings(terminal: Terminal) -> None:
    """The terminal has another home and no variables, but needs the user's settings for the registry, and the cache."""
    wanted = re.compile("npm_config_.*|.*_proxy|node_extra_ca_certs", re.IGNORECASE)
    settings = {name: value for name, value in os.environ.items() if wanted.fullmatch(name)}
    settings.setdefault("npm_config_userconfig", str(Path.home() / ".npmrc"))
    settings.setdefault("npm_config_cache", str(Path.home() / ".npm"))
    terminal.send(shlex.join(["export", *(f"{name}={value}" for name, value in settings.items())]))


def check_expired_presence(terminal: Terminal, question: Step) -> None:
    """The page's question for offline vehicles also finds one whose presence has expired, and `== false` does not."""
    for step in (
        extra("sed '/^.presence.$/a keep_s = 1' fleet.toml > brief.toml; banyanctl apply brief.toml --yes"),
        extra("van1 mosquitto_sub -t fleet/acme/van-1/desired -E"),
        extra("banyanctl get fleet/acme/van-1/presence || echo exit $?", "… exit 3", "eventually"),
        question,
        extra(question.commands.replace("!= true", "== false") + "echo end", "TOPIC end"),
        extra("banyanctl apply fleet.toml --yes"),
    ):
        terminal.check(step)
    print("ok  the question for offline vehicles, after presence has expired", flush=True)


def restart_node(terminal: Terminal, folder: Path, playground_log: Path) -> None:
    """Runs the command that the playground has printed for the killed node."""
    (command,) = re.findall(r"To restart it.*\s+(.*)", read(playground_log))
    terminal.send(f"(cd {shlex.quote(str(folder))} && {command}) </dev/null &>~/node-restarted.log &")
    terminal.check(extra("banyanctl health", "…3 of 3 members answer…", "eventually"))


def copy_clone(home: Path) -> None:
    for file in files("examples/fleet", "clients/js", "package.json"):
        (home / file).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / file, home / file)


def follow(home: Path, archive: str | None) -> None:
    if archive:
        shutil.copy(archive, home)
    else:
        copy_clone(home)
    with closing(Terminal(home, find_programs())) as terminal:
        keep_npm_settings(terminal)
        if archive:
            # Only the programs of the archive may run.
            shutil.rmtree(home / "target")
        page = read_steps(bool(archive))
        logs = []
        for step in page:
            terminal.check(step)
            if "serves" in step.marks:
                logs.append(home / f"{terminal.runs}.out")
        playground_log, application_log = logs
        if not wait_until(lambda: WEBHOOK_LINE in read(application_log)):
            raise CheckError(f"{PAGE}: the application has not printed `{WEBHOOK_LINE}`")
        print(f"ok  the commands and excerpts of {PAGE}", flush=True)

        (folder,) = home.glob("banyan-*/share/doc/banyan") if archive else (home,)
        example, own = folder / "examples/fleet", folder / "my-fleet"
        if tomllib.loads(read(own / "fleet.toml")) != tomllib.loads(read(example / "fleet.toml")):
            raise CheckError(f"{PAGE} builds other definitions than those of examples/fleet/fleet.toml")
        print("ok  the reader's file defines the same as the example's", flush=True)

        subprocess.run([ROOT / "interop/node_modules/.bin/tsc", "--project", example], check=True)
        print("ok  the types of the example", flush=True)

        restart_node(terminal, folder, playground_log)
        (question,) = (step for step in page if "$.presence.online != true" in step.commands)
        check_expired_presence(terminal, question)

        running = {
            "example": str(example),
            "log": str(application_log),
            "nodes": {port: int(read(folder / DATA / f"node-{port - 8079}/lock")) for port in (8080, 8081, 8082)},
        }
        subprocess.run(["node", ROOT / "interop/tutorial/page.mjs", json.dumps(running)], cwd=own, check=True)


def start_finished(home: Path) -> None:
    """The example's README starts the application without the tutorial."""
    copy_clone(home)
    login = "--login admin --login-file banyan-playground/example/admin-password"
    online = f"banyanctl query 'fleet/+/+' --where '$.presence.online == true' --count {login}"
    with closing(Terminal(home, find_programs())) as terminal:
        keep_npm_settings(terminal)
        for step in (*steps(FINISHED, read(ROOT / FINISHED)), extra(online, "7", "eventually")):
            terminal.check(step)
    print(f"ok  the commands of {FINISHED}", flush=True)


def main() -> None:
    # Exit by an exception, so that the programs are stopped and their files removed.
    for ending in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(ending, lambda number, _frame: sys.exit(128 + number))
    try:
        require_free(ADDRESSES)
        with tempfile.TemporaryDirectory(prefix="banyan-tutorial-") as home:
            follow(Path(home), os.environ.get("ARCHIVE"))
        with tempfile.TemporaryDirectory(prefix="banyan-tutorial-") as home:
            start_finished(Path(home))
    except (CheckError, subprocess.CalledProcessError) as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
