"""Users of the nodes of cluster.py, and their keep-alive connections."""

import base64
import http.client
import json
from typing import Any

from cluster import HTTP, call

PASSWORD = "seven-quiet-herons-wade"


class Http:
    def __init__(self, token: str = "", offset: int = 0) -> None:
        self.connection = http.client.HTTPConnection("127.0.0.1", HTTP + offset, timeout=60)
        self.headers = {"Authorization": f"Bearer {token}"} if token else {}

    def open(self, method: str, path: str, body: object = None, key: str = "") -> http.client.HTTPResponse:
        headers = self.headers | ({"Idempotency-Key": key} if key else {})
        self.connection.request(method, path, None if body is None else json.dumps(body), headers)
        return self.connection.getresponse()

    def ask(self, method: str, path: str, body: object = None, key: str = "") -> tuple[int, bytes]:
        response = self.open(method, path, body, key)
        return response.status, response.read()


class Admin:
    """Creates the user `admin`, and enforces the rules. Anonymous clients stay connected if `of_everyone` has rules."""

    def __init__(self, *of_everyone: str) -> None:
        call("/v1/security", "PUT", {"mode": "observe"})
        call("/v1/security/users/admin", "PUT", {"roles": ["admin"], "password": PASSWORD})
        login = "Basic " + base64.b64encode(f"admin:{PASSWORD}".encode()).decode()
        self.token = str(call("/v1/security/tokens", "POST", {"rules": ["allow admin"]}, login=login)["token"])
        self.add_role("everyone", *of_everyone)
        self.call("/v1/security", "PUT", {"mode": "enforce"})

    def call(self, path: str, method: str = "GET", body: object = None) -> Any:
        return call(path, method, body, login=f"Bearer {self.token}")

    def add_role(self, name: str, *rules: str, **settings: object) -> None:
        self.call(f"/v1/security/roles/{name}", "PUT", {"rules": rules, **settings})

    def add_user(self, name: str, roles: list[str], **settings: str) -> str:
        """Returns its token."""
        self.call(f"/v1/security/users/{name}", "PUT", {"roles": roles, **settings})
        return str(self.call("/v1/security/tokens", "POST", {"user": name, "rules": ["allow admin"]})["token"])
