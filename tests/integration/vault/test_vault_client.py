"""Signing in to a real Vault, and wrapping keys with it."""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import jwt
import pytest
import trustme
from cryptography.hazmat.primitives.asymmetric import ec
from hvac.adapters import RawAdapter

from anvil_site.configuration.option_sources import load_options
from anvil_site.node.start import vault_keys
from dataplane.crypto.vault import VaultTransit
from dataplane.errors import InvalidArgument, VaultUnavailable
from tests.support.programs.vault_server import VaultServer

SECRET = bytes(range(32))
PLAIN = [(SECRET, "row 1")]
ACCOUNT = "system:serviceaccount:storage:anvil"


def test_a_ciphertext_is_bound_to_its_key_and_context(vault: VaultServer) -> None:
    client, name = vault.client(), vault.new_key()
    [text] = client.wrap(name, PLAIN)
    assert client.unwrap(name, [(text, "row 1")]) == [SECRET]
    for key, context in ((name, "row 2"), (name, ""), (vault.new_key(), "row 1")):
        with pytest.raises(VaultUnavailable, match="message authentication failed") as caught:
            client.unwrap(key, [(text, "row 1"), (text, context)])
        assert not caught.value.is_transient


def test_unknown_and_unsuitable_keys_are_refused_and_not_created(vault: VaultServer) -> None:
    client = vault.client(ANVIL_VAULT_AUTH="token", VAULT_TOKEN_FILE=vault.credential_file(vault.root_token))
    for name, message in (
        ("misspelt", "Vault has no transit/keys/misspelt"),
        ("a/b", "letters, digits"),
        (vault.new_key(type="rsa-2048"), "rsa-2048"),
        (vault.new_key(derived=True), "derivation"),
    ):
        with pytest.raises(InvalidArgument, match=message):
            client.wrap(name, PLAIN)
    assert "misspelt" not in vault.call("transit/keys", "LIST")["data"]["keys"]


def test_nothing_is_wrapped_that_the_policy_cannot_unwrap(vault: VaultServer) -> None:
    policy = 'path "transit/keys/*" {capabilities=["read"]}\npath "transit/encrypt/*" {capabilities=["update"]}'
    vault.call("sys/policies/acl/encrypt", policy=policy)
    client = vault.client(ANVIL_VAULT_AUTH="token", VAULT_TOKEN_FILE=vault.credential_file(vault.new_token("encrypt")))
    with pytest.raises(VaultUnavailable, match="denied access to transit/decrypt/"):
        client.wrap(vault.new_key(), PLAIN)


def test_the_token_file_is_read_again(vault: VaultServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("VAULT_TOKEN", vault.root_token)
    file, name, token = tmp_path / "token", vault.new_key(), vault.new_token()
    client = vault.client(ANVIL_VAULT_AUTH="token", VAULT_TOKEN_FILE=str(file))
    with pytest.raises(VaultUnavailable, match="No such file") as caught:
        client.wrap(name, PLAIN)
    assert caught.value.is_transient
    file.write_text(token)
    assert client.wrap(name, PLAIN)
    vault.call("auth/token/revoke", token=token)
    for content, message in ((token, "denied access"), (f"{token}\nmore", "on one line")):
        file.write_text(content)
        with pytest.raises(VaultUnavailable, match=message) as caught:
            client.wrap(name, PLAIN)
        assert token not in str(caught.value)
    file.write_text(f"{vault.new_token()}\r\n", encoding="utf-16")
    assert client.wrap(name, PLAIN)


def test_approle_signs_in_again_only_when_its_token_is_gone(vault: VaultServer) -> None:
    def accessors() -> set[str]:
        return set(vault.call("auth/token/accessors", "LIST")["data"]["keys"])

    client, name, before = vault.client(), vault.new_key(), accessors()
    for _ in range(3):
        with pytest.raises(VaultUnavailable, match="denied access to transit/keys/foreign"):
            client.wrap("foreign", PLAIN)
    [accessor] = accessors() - before
    vault.call("auth/token/revoke-accessor", accessor=accessor)
    assert client.wrap(name, PLAIN)


@pytest.mark.parametrize("processes", [1, 8])
def test_retries_with_a_wrong_secret_id_do_not_lock_the_role(
    vault: VaultServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, processes: int
) -> None:
    settings, name = vault.client().settings, vault.new_key()
    clients, correct = [VaultTransit(settings) for _ in range(processes)], settings.credential_file.read_text()
    for client in clients if processes > 1 else ():
        client.share_rejections(tmp_path)
    settings.credential_file.write_text("outdated")
    with ThreadPoolExecutor(processes) as pool:
        for seconds in range(0, 900, 120):
            monkeypatch.setattr("dataplane.crypto.vault.time", Mock(monotonic=Mock(return_value=seconds)))
            for attempt in [pool.submit(client.wrap, name, PLAIN) for client in clients]:
                assert "invalid role or secret ID" in str(attempt.exception())
    settings.credential_file.write_text(correct)
    assert all(client.wrap(name, PLAIN) for client in clients)


def test_a_starting_node_waits_for_a_valid_secret_id(vault: VaultServer, monkeypatch: pytest.MonkeyPatch) -> None:
    name = vault.new_key()
    [key] = vault.client().wrap(name, [(SECRET, "")])
    environ = vault.options(VAULT_TRANSIT_KEY=name, ANVIL_SECRET_ENCRYPTION_KEY=key)
    file = Path(environ["VAULT_SECRET_ID_FILE"])
    correct = file.read_text()
    file.write_text("outdated")
    monkeypatch.setattr(vault_keys, "time", Mock(wraps=time, sleep=lambda _: file.write_text(correct)))
    vault_keys.wait_for_server_keys(load_options(environ))
    assert file.read_text() == correct


def test_a_lockout_is_explained(vault: VaultServer) -> None:
    client = vault.client()
    for attempt in range(6):
        client.settings.credential_file.write_text(f"outdated-{attempt}")
        with pytest.raises(VaultUnavailable, match="invalid role" if attempt < 5 else "sys/locked-users"):
            client.wrap("anvil-any", PLAIN)


def test_a_vault_that_ignores_associated_data_wraps_only_server_keys(
    vault: VaultServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Dropping the parameter from each request imitates Vault before 1.13."""
    send = RawAdapter.request

    def request(*arguments: Any, json: Any) -> Any:
        for item in (json or {}).get("batch_input", ()):
            del item["associated_data"]
        return send(*arguments, json=json)

    monkeypatch.setattr(RawAdapter, "request", request)
    client, name = vault.client(), vault.new_key()
    with pytest.raises(VaultUnavailable, match="ignores associated data"):
        client.wrap(name, PLAIN)
    [text] = client.wrap(name, [(SECRET, "")])
    assert client.unwrap(name, [(text, "row 1")]) == [SECRET]


@pytest.fixture
def token_review() -> Iterator[tuple[str, set[str]]]:
    """Yield the URL of a mock of the TokenReview API, and the set of tokens that it accepts."""
    valid: set[str] = set()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            user = {"username": ACCOUNT, "uid": "1"}
            status = {"authenticated": review["spec"]["token"] in valid, "user": user, "audiences": ["vault"]}
            self.send_response(201)
            self.end_headers()
            self.wfile.write(json.dumps({"status": status}).encode())

        def log_message(self, *_: Any) -> None:
            pass

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}", valid
        server.shutdown()


def test_kubernetes_sign_in(vault: VaultServer, token_review: tuple[str, set[str]]) -> None:
    url, valid = token_review
    vault.call("sys/auth/pods", type="kubernetes")
    authority = trustme.CA().cert_pem.bytes().decode()
    vault.call("auth/pods/config", kubernetes_host=url, disable_local_ca_jwt=True, kubernetes_ca_cert=authority)
    bound = {"bound_service_account_names": "anvil", "bound_service_account_namespaces": "storage"}
    vault.call("auth/pods/role/node", token_policies="anvil", audience="vault", **bound)
    pod = {"namespace": "storage", "serviceaccount": {"name": "anvil", "uid": "1"}}
    claims = {
        "sub": ACCOUNT,
        "aud": ["vault"],
        "iat": int(time.time()),
        "exp": int(time.time()) + 3600,
        "kubernetes.io": pod,
    }
    old, new = (jwt.encode(claims, jwt.Key.load(ec.generate_private_key(ec.SECP256R1()), "ES256")) for _ in range(2))
    valid.add(new)
    client = vault.client(
        ANVIL_VAULT_AUTH="kubernetes",
        VAULT_AUTH_MOUNT="pods",
        VAULT_KUBERNETES_ROLE="node",
        VAULT_KUBERNETES_TOKEN_FILE=vault.credential_file(old),
    )
    with pytest.raises(VaultUnavailable, match="refused the sign-in at auth/pods/login"):
        client.wrap(vault.new_key(), PLAIN)
    client.settings.credential_file.write_text(new)
    assert client.wrap(vault.new_key(), PLAIN)


def test_connection_mistakes_are_explained(vault: VaultServer, tmp_path: Path) -> None:
    (tmp_path / "text").write_text("not a certificate")
    for changes, message in (
        ({"VAULT_CACERT": ""}, "certificate verify failed.*VAULT_CACERT"),
        ({"VAULT_CACERT": str(tmp_path / "absent")}, "does not exist"),
        ({"VAULT_CACERT": str(tmp_path / "text")}, "VAULT_CACERT"),
        ({"VAULT_AUTH_MOUNT": "other"}, "VAULT_AUTH_MOUNT"),
    ):
        with pytest.raises(VaultUnavailable, match=message) as caught:
            vault.client(**changes).wrap("anvil-any", PLAIN)
        assert not caught.value.is_transient


def test_server_keys_are_checked_after_they_are_unwrapped(vault: VaultServer) -> None:
    name = vault.new_key()
    current, same, other, long = vault.client().wrap(
        name, [(key, "") for key in (SECRET, SECRET, bytes(32), bytes(64))]
    )
    environ = vault.options(VAULT_TRANSIT_KEY=name, ANVIL_SECRET_ENCRYPTION_KEY=current)

    def keys(previous: str) -> dict[str, bytes]:
        return load_options(environ | {"ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS": previous}).secret_keys[1]

    assert keys(f"primary:{same},a:{other},b:{SECRET.hex()}") == {"primary": SECRET, "a": bytes(32), "b": SECRET}
    with pytest.raises(InvalidArgument, match="a previous key has it too"):
        keys(f"primary:{other}")
    with pytest.raises(VaultUnavailable, match=r"'a' cannot be unwrapped.*64 bytes"):
        keys(f"a:{long}")
