#!/usr/bin/env python3
"""Logins after a restart of all three nodes, with tokens, generated passwords and chosen passwords.

Creating the users with chosen passwords costs one slow hash each: 8 minutes of CPU for 20,000.
"""

import base64
import csv
import json
import os
import secrets
import statistics
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import DIVIDED_CORES, NODES, URL, Cluster, addresses, metric, started, until
from script import new_parser, program, report, sized
from users import Admin, Http

# The size of one check in the file `password-cache`, without its share of a frame.
CHECK_BYTES = 40
GUESSES = sized(20, 2)


def import_users(kind: str, rows: list[str], columns: str, folder: Path, token: str, *arguments: str) -> None:
    command = [program("banyanctl"), "--endpoint", URL, "user", "import", str(folder / kind), "--role", "device"]
    (folder / kind).write_text("\n".join([columns, *rows]))
    began = time.monotonic()
    subprocess.run([*command, *arguments], env=os.environ | {"BANYAN_TOKEN": token}, stdout=subprocess.PIPE, check=True)
    report(f"{kind}: users created/s", len(rows) / (time.monotonic() - began))


def add_tokens(users: list[str], token: str) -> list[str]:
    def add(part: list[str]) -> list[str]:
        admin = Http(token)
        bodies = ({"user": user, "rules": ["allow write #"]} for user in part)
        return [json.loads(admin.ask("POST", "/v1/security/tokens", body)[1])["token"] for body in bodies]

    with ThreadPoolExecutor(16) as pool:
        return [each for part in pool.map(add, (users[at::16] for at in range(16))) for each in part]


def create_devices(count: int, folder: Path) -> dict[str, list[str]]:
    """Switches the rules on, and returns the lines for `banyan-bench connect --logins` of each kind."""
    admin = Admin("allow monitor")
    admin.add_role("device", "allow write devices/%u/#")
    token = admin.token

    names, passwords = [f"generated-{number}" for number in range(count)], folder / "passwords.csv"
    import_users("generated", names, "name", folder, token, "--generate-passwords", str(passwords))
    generated = [f"{row['name']}:{row['password']}" for row in csv.DictReader(passwords.read_text().splitlines())]
    chosen = [f"chosen-{number}:heron-{secrets.token_hex(4)}" for number in range(count)]
    import_users("chosen", [line.replace(":", ",") for line in chosen], "name,password", folder, token)
    return {"tokens": add_tokens(names, token), "generated": generated, "chosen": chosen}


def has_stored(cluster: Cluster, count: int) -> bool:
    files = [cluster.directory / str(node) / "password-cache" for node in NODES]
    return all(file.exists() and file.stat().st_size >= count * CHECK_BYTES for file in files)


def log_in(logins: list[str], folder: Path, shift: int) -> float:
    """Returns the logins a second. One process for each node stays within common limits of open files."""
    processes = []
    for node in NODES:
        part, file = logins[(node + shift) % len(NODES) :: len(NODES)], folder / f"logins-{node}"
        file.write_text("\n".join(part))
        command = f"connect --addresses {addresses([node])} --connections {len(part)} --logins {file} --idle 2"
        processes.append(subprocess.Popen([program("banyan-bench"), *command.split()], stdout=subprocess.PIPE))
    results = [json.loads(process.communicate()[0]) for process in processes]
    assert sum(result["connected"] for result in results) == len(logins), results
    return len(logins) / max(float(result["connect_s"]) for result in results)


def guess_ms(user: str) -> float:
    client = Http()
    client.headers = {"Authorization": "Basic " + base64.b64encode(f"{user}:{secrets.token_hex()}".encode()).decode()}
    began = time.monotonic()
    assert client.ask("GET", "/v1/security/me")[0] == 401
    return (time.monotonic() - began) * 1000


def main() -> None:
    parser = new_parser(__doc__)
    parser.add_argument("--devices", type=int, default=sized(20_000, 30), help="of each kind")
    parser.add_argument("--rounds", type=int, default=sized(3, 1))
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="banyan-bench-") as name:
        folder = Path(name)
        (folder / "key").write_text(secrets.token_hex())
        with started(DIVIDED_CORES | {"BANYAN_PASSWORD_CACHE_KEY_FILE": str(folder / "key")}) as cluster:
            logins = create_devices(options.devices, folder)
            until(lambda: has_stored(cluster, options.devices))
            rates, hashes = {kind: list[float]() for kind in logins}, dict.fromkeys(logins, 0.0)
            for number in range(options.rounds):
                for kind, lines in logins.items():
                    # Otherwise the restarted nodes would end the sessions of the previous kind during the measurement.
                    until(lambda: metric("banyan_sessions") == 0)
                    cluster.stop(*NODES)
                    cluster.start(*NODES)
                    rates[kind].append(log_in(lines, folder, number))
                    hashes[kind] += sum(metric("banyan_password_hashes_total", node) for node in NODES)
            for kind, values in rates.items():
                report(f"{kind}: logins/s", *values)
            for kind in "generated", "chosen":
                report(
                    f"{kind} / tokens", *(one / other for one, other in zip(rates[kind], rates["tokens"], strict=True))
                )
                report(f"{kind}: slow hashes in all rounds", hashes[kind])
            until(lambda: metric("banyan_sessions") == 0)
            kinds = "generated", "chosen", "unknown"
            times = [[guess_ms(f"{kind}-{number % options.devices}") for kind in kinds] for number in range(GUESSES)]
            for kind, column in zip(kinds, zip(*times, strict=True), strict=True):
                report(f"{kind}: wrong guess, ms", statistics.median(column))


if __name__ == "__main__":
    main()
