"""Runs the program of docs/develop/recipes.md, and then its functions with competing clients and lost answers."""

import io
import itertools
import re
from concurrent.futures import ThreadPoolExecutor
from email.message import Message
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

PAGE = Path(__file__).resolve().parents[2] / "docs/develop/recipes.md"
CLIENTS = 4
requests = itertools.count()


def open_unreliably(request: Request, timeout: float) -> io.BytesIO:
    """Of seven requests, one is lost, and two take effect without their answer."""
    turn = next(requests) % 7
    if turn == 0:
        raise ConnectionRefusedError
    with urlopen(request, timeout=timeout) as response:
        answer = io.BytesIO(response.read())
    if turn == 2:
        raise ConnectionResetError
    if turn == 4:
        raise HTTPError(request.full_url, 504, "outcome unknown", Message(), None)
    return answer


def get(recipes: dict[str, Any], topic: str) -> Any:
    return recipes["transact"]([], [{"get": {"topic": topic}}])["results"][0].get("json")


def check_counter(recipes: dict[str, Any]) -> None:
    with ThreadPoolExecutor(CLIENTS) as pool:
        numbers = sorted(pool.map(recipes["add"], ["counters/test"] * 24))
    assert numbers == list(range(1, 25)), numbers
    assert get(recipes, "counters/test") == 24


def check_exclusion(recipes: dict[str, Any]) -> None:
    def append_token(_: int) -> int:
        lock = recipes["Lock"]("locks/test", 600)
        assert lock.run({"put": {"topic": "tokens", "json": [*(get(recipes, "tokens") or []), lock.token]}})
        assert lock.release()
        return int(lock.token)

    with ThreadPoolExecutor(CLIENTS) as pool:
        tokens = sorted(set(pool.map(append_token, range(8))))
    assert get(recipes, "tokens") == tokens, tokens


def check_expiry(recipes: dict[str, Any]) -> None:
    def expires_at() -> Any:
        return recipes["transact"]([], [{"get": {"topic": "locks/test"}}])["results"][0]["expires_at"]

    former = recipes["Lock"]("locks/test", 1)
    owner = recipes["Lock"]("locks/test", 600)
    assert owner.token > former.token
    assert not former.renew()
    assert not former.run({"put": {"topic": "stale", "json": 1}})
    assert not former.release()
    assert get(recipes, "stale") is None
    before = expires_at()
    assert owner.renew()
    assert expires_at() > before
    assert owner.release()


def main() -> None:
    recipes: dict[str, Any] = {}
    for block in re.findall(r"^```python\n(.*?)^```$", PAGE.read_text(encoding="utf-8"), re.MULTILINE | re.DOTALL):
        exec(block, recipes)  # noqa: S102 - the page is the program under test
    assert get(recipes, "report/2") == "done"
    recipes["urlopen"] = open_unreliably
    for check in (check_counter, check_exclusion, check_expiry):
        check(recipes)


if __name__ == "__main__":
    main()
