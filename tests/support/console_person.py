"""A person signed in to the console of a running node, without a browser: pages, forms and questions of scripts."""

from __future__ import annotations

import json
import urllib.error
import urllib.parse
import urllib.request
from http.cookiejar import CookieJar
from typing import Any

from tests.support.node_process import RunningNode


class _Stay(urllib.request.HTTPRedirectHandler):
    def redirect_request(self, *_: Any) -> None:
        return None


class ConsolePerson:
    """Methods take paths relative to `/admin/`, and return the status and the text or the target of a redirect."""

    def __init__(self, node: RunningNode, username: str, password: str) -> None:
        self._url = node.credentials["ANVIL_ADMIN_URL"]
        self.cookies = CookieJar()
        self._opener = urllib.request.build_opener(urllib.request.HTTPCookieProcessor(self.cookies), _Stay())
        self.get("login/")
        status, _ = self.post("login/?next=/admin/", username=username, password=password, next="/admin/")
        assert status == 302, f"{username} could not sign in"

    def replace_password(self, old: str) -> str:
        """Replace a generated password, as a new member must, and return the new one."""
        new = old[::-1]
        assert self.post("password_change/", old_password=old, new_password1=new, new_password2=new)[0] == 302
        return new

    def get(self, path: str) -> tuple[int, str]:
        return self._send(path, None, "")

    def post(self, path: str, **fields: str | list[str]) -> tuple[int, str]:
        body = urllib.parse.urlencode(fields, doseq=True).encode()
        return self._send(path, body, "application/x-www-form-urlencoded")

    def request(self, path: str, **question: Any) -> tuple[int, Any]:
        status, text = self._send(path, json.dumps(question).encode(), "application/json")
        return status, json.loads(text) if text.startswith("{") else text

    def download(self, path: str, /, **fields: str | list[str]) -> Any:
        """Submit a form and return the unread response, which the caller must close."""
        return self._open(
            path, urllib.parse.urlencode(fields, doseq=True).encode(), "application/x-www-form-urlencoded"
        )

    def _send(self, path: str, body: bytes | None, content_type: str) -> tuple[int, str]:
        with self._open(path, body, content_type) as reply:
            return reply.status, reply.headers["Location"] or reply.read().decode()

    def _open(self, path: str, body: bytes | None, content_type: str) -> Any:
        token = next((cookie.value or "" for cookie in self.cookies if cookie.name == "anvil_csrf"), "")
        headers = {"X-CSRFToken": token, "Content-Type": content_type} if body is not None else {}
        try:
            reply = self._opener.open(urllib.request.Request(urllib.parse.urljoin(self._url, path), body, headers))
        except urllib.error.HTTPError as error:
            reply = error
        return reply
