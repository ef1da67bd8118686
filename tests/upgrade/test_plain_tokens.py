"""The plain REST tokens, sessions and webhook URLs of earlier releases keep working, but leave the mirrors."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
import requests

from tests.support.crashes.drive_node import drive_node
from tests.support.waiting import wait_until
from tests.upgrade.checkout import only_for_release, software_or_skip

WITH_PLAIN_TOKENS = "c3079595"
pytestmark = [pytest.mark.timeout(900), only_for_release(WITH_PLAIN_TOKENS)]


def sign_in(console: str, credentials: dict[str, str]) -> tuple[str, str]:
    """Return a REST token and a session cookie."""
    fields = {"username": credentials["ANVIL_ADMIN_USER"], "password": credentials["ANVIL_ADMIN_PASSWORD"]}
    token = requests.post(f"{console}/api/v1/token/", fields, timeout=60).json()["token"]
    with requests.Session() as browser:
        csrf = browser.get(f"{console}/admin/login/").cookies["anvil_csrf"]
        browser.post(f"{console}/admin/login/", fields | {"csrfmiddlewaretoken": csrf}, allow_redirects=False)
        return token, str(browser.cookies["anvil_session"])


def statuses(console: str, token: str, cookie: str) -> list[int]:
    proofs = {"Authorization": f"Token {token}"}, {"Cookie": f"anvil_session={cookie}"}
    return [requests.get(f"{console}/api/v1/tenants/", headers=proof, timeout=60).status_code for proof in proofs]


def files_with(secret: str, folders: list[Path]) -> list[str]:
    found = subprocess.run(["grep", "-rlsF", secret, *folders], capture_output=True, text=True, check=False)
    return found.stdout.splitlines()


@pytest.mark.long
def test_no_mirror_keeps_a_token_or_session_after_the_upgrade(tmp_path: Path) -> None:
    with drive_node(tmp_path, 6, {}) as node:
        node.start(software=software_or_skip(WITH_PLAIN_TOKENS))
        mirrors, console = node.wait_mirrored(2), node.credentials["ANVIL_ADMIN_URL"].removesuffix("/admin/")
        old = sign_in(console, node.credentials)
        hook = {"tenant": "default", "name": "hook", "url": "http://127.0.0.1/token-of-a-third-party"}
        hooks, header = f"{console}/api/v1/webhooks/", {"Authorization": f"Token {old[0]}"}
        assert requests.post(hooks, json=hook, headers=header, timeout=60).ok
        plain = (*old, hook["url"])
        wait_until(lambda: all(files_with(each, mirrors) for each in plain), "mirrors hold the plain values")
        node.stop()

        node.start()
        wait_until(lambda: not any(files_with(each, mirrors) for each in plain), "mirrors are renewed", pause_seconds=2)
        assert requests.get(hooks, headers=header, timeout=60).json()["results"][0]["url"] == hook["url"]
        assert statuses(console, *old) == [200, 200]

        # A sign-in strengthens the password's hash, with which Django ends the person's other sessions.
        new = sign_in(console, node.credentials)
        assert not any(files_with(secret, [tmp_path]) for secret in new)
        assert statuses(console, *new) == [200, 200]
        assert statuses(console, *old) == [200, 401]
