"""Defines views over the cities, and compares the answers of every node with the data set."""

import argparse
import json
import math
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterable
from itertools import groupby
from typing import Any

from cities import cities

Json = dict[str, Any]

BUILD_TIMEOUT_S = 300
VIEWS: dict[str, Json] = {
    "millions": {"where": "$.population >= 1000000", "key": "$.population", "value": "$.name"},
    "by-country": {"key": ["$.country", "$.name"], "value": "$.population"},
    "by-zone": {"map": "function (doc) { emit(doc.timezone.split('/'), doc.latitude) }"},
}


def call(url: str, method: str = "GET", body: Json | None = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json"}, method=method)
    try:
        with urllib.request.urlopen(request, timeout=60) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        raise SystemExit(f"{url}: {error.read().decode()}") from error
    except OSError as error:
        raise SystemExit(f"{url}: {error}") from error


def define(base: str, name: str) -> None:
    """Returns when every node has an index of its own; until then, a node forwards queries to another."""
    url, start = f"{base}/v1/views/{name}", time.monotonic()
    revision = call(url, "PUT", {"filter": "cities/#", **VIEWS[name]})["revision"]
    while time.monotonic() - start < BUILD_TIMEOUT_S:
        view = call(url)
        if view["revision"] == revision and all(node["state"] == "active" for node in view["nodes"]):
            print(f"{name}: {view['rows']:,} rows, built in {time.monotonic() - start:.1f} s", flush=True)
            return
        time.sleep(0.2)
    raise SystemExit(f"{name} is not built after {BUILD_TIMEOUT_S} s: see `banyanctl view show {name}`")


def query(base: str, name: str, parameters: str) -> list[Json]:
    items = []
    while True:
        page = call(f"{base}/v1/views/{name}/rows?{urllib.parse.quote(parameters, safe='=&')}")
        items += page["items"]
        if page["next"] is None:
            return items
        parameters = f"cursor={page['next']}"


def ordered(emitted: Iterable[tuple[Any, Any, str]]) -> list[Json]:
    """Rows from key, value and topic. Like Banyan, Python compares strings by code point."""
    rows: list[Json] = [{"key": key, "value": value, "topic": topic} for key, value, topic in emitted]
    return sorted(rows, key=lambda row: (row["key"], row["topic"].split("/")))


def grouped(rows: list[Json], level: int) -> list[Json]:
    """Like Banyan, `fsum` adds exactly and rounds once, so sums must be equal to the last bit."""
    groups = []
    for key, members in groupby(rows, lambda row: row["key"][:level] or None):
        values = [row["value"] for row in members]
        totals = {"count": len(values), "sum": math.fsum(values), "min": min(values), "max": max(values)}
        groups.append({"key": key, **totals})
    return groups


def expected_answers() -> list[tuple[str, str, list[Json]]]:
    """View, parameters and items of each query, computed without Banyan."""
    data = [(topic, json.loads(payload)) for topic, payload in cities().items()]
    millions = ordered((city["population"], city["name"], topic) for topic, city in data if city["population"] >= 1e6)
    by_country = ordered(([city["country"], city["name"]], city["population"], topic) for topic, city in data)
    by_zone = ordered((city["timezone"].split("/"), city["latitude"], topic) for topic, city in data)
    germany = [row for row in by_country if row["key"][0] == "Germany"]
    return [
        ("millions", "", millions),
        ("millions", "startkey=1e7&order=desc", [row for row in reversed(millions) if row["key"] >= 1e7]),
        ("by-country", "", by_country),
        ("by-country", "group_level=1", grouped(by_country, 1)),
        ("by-country", 'group_level=1&prefix=["Germany"]', grouped(germany, 1)),
        ("by-country", "group_level=0", grouped(by_country, 0)),
        ("by-zone", "", by_zone),
        ("by-zone", "group_level=2", grouped(by_zone, 2)),
    ]


def difference(found: list[Json], expected: list[Json]) -> str | None:
    if len(found) != len(expected):
        return f"{len(found)} items instead of {len(expected)}"
    return next((f"{item} instead of {right}" for item, right in zip(found, expected) if item != right), None)


def summary(items: list[Json]) -> str:
    if len(items) == 1:
        return f"count {items[0]['count']:,}, sum {items[0]['sum']:,.0f}"
    return f"{len(items):,} {'rows' if 'topic' in items[0] else 'groups'}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--http", default="http://127.0.0.1:8080,http://127.0.0.1:8081,http://127.0.0.1:8082", help="URL,..."
    )
    bases = parser.parse_args().http.split(",")
    for name in VIEWS:
        define(bases[0], name)
    failures = 0
    for name, parameters, expected in expected_answers():
        print(f"{name:<12}{parameters:<35}{summary(expected)}", flush=True)
        for base in bases:
            if problem := difference(query(base, name, parameters), expected):
                print(f"  {base}: {problem}")
                failures += 1
    print(f"{failures} answers differ" if failures else "every node agrees with the data set")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
