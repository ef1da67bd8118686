"""Endpoints and credentials, from arguments and from the environment."""

from __future__ import annotations

from pathlib import Path

import grpc
import pytest

from anvil.client import Client, Unavailable
from anvil.client.connection.bearer import CallMetadata
from anvil.client.connection.config import ConnectionConfig, resolve_config
from tests.support.doubles.fake_store import SECRET, fake_store
from tests.support.programs.certificates import make_certificate

ENVIRONMENT = {"AWS_ENDPOINT_URL": "http://127.0.0.1:50051", "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "key"}


@pytest.mark.parametrize(
    ("endpoint", "target", "tls"),
    [
        ("http://127.0.0.1:9000", "127.0.0.1:9000", False),
        ("https://store.example.com/", "store.example.com:443", True),
        ("http://[::1]", "[::1]:80", False),
    ],
)
def test_endpoints(endpoint: str, target: str, tls: bool) -> None:
    assert resolve_config(endpoint, "id", "key", environ={}) == ConnectionConfig(target, tls, "id", "key")


@pytest.mark.parametrize(
    "endpoint",
    ["127.0.0.1:9000", "localhost", "ftp://a", "http://", "http://a/bucket", "http://id:key@a", "http://a:b"],
)
def test_what_is_no_endpoint(endpoint: str) -> None:
    with pytest.raises(ValueError) as caught:
        resolve_config(endpoint, "id", "key", environ={})
    assert "id:key" not in str(caught.value)


def test_the_environment_of_credentials_env() -> None:
    assert resolve_config(None, None, None, environ=ENVIRONMENT) == ConnectionConfig(
        "127.0.0.1:50051", False, "id", "key"
    )
    assert resolve_config(None, None, None, token="token", environ=ENVIRONMENT).token == "token"
    session = {**ENVIRONMENT, "AWS_SESSION_TOKEN": "session"}
    assert resolve_config(None, None, None, environ=session).session_token == "session"
    with pytest.raises(ValueError, match="AWS_ENDPOINT_URL, AWS_SECRET_ACCESS_KEY not set"):
        resolve_config(None, None, None, environ={"AWS_ACCESS_KEY_ID": "id"})


def test_keys_of_the_environment_go_to_no_other_endpoint() -> None:
    with pytest.raises(ValueError, match="client_id and client_secret are needed"):
        resolve_config("http://another", None, None, environ=ENVIRONMENT)


def test_secrets_are_not_printed() -> None:
    assert "key" not in repr(CallMetadata([("authorization", "Bearer id:key")]))
    assert "key" not in repr(resolve_config("http://a", "id", "key", session_token="key", environ={}))


def test_tls(tmp_path: Path) -> None:
    certificate, key = make_certificate(tmp_path)
    credentials = grpc.ssl_server_credentials([(key.read_bytes(), certificate.read_bytes())])
    with fake_store(lambda server: server.add_secure_port("127.0.0.1:0", credentials)) as store:
        with Client(store.url, "app", SECRET, ca_file=certificate) as client:
            client.bucket("photos").put("a", b"")
        with Client(store.url, "app", SECRET, timeout=0.5) as client, pytest.raises(Unavailable):
            client.bucket("photos").head("a")
