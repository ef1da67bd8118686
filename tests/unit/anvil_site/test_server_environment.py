"""Tests which variables `anvil server` takes from an environment that it shares with an application."""

from __future__ import annotations

import json
import os
from io import BytesIO, StringIO, TextIOWrapper
from pathlib import Path

import pytest
from django.core.management import call_command

from anvil_durability.storage_layout import StorageLayout
from anvil_site.configuration.minio_variables import ANY_REGION_VARIABLE
from anvil_site.configuration.option_sources import load_options, option_sources
from anvil_site.configuration.options import OPTIONS, Options
from anvil_site.management.serve_command import ServeCommand
from anvil_site.node.processes.environment import (
    RETAINED_VARIABLE,
    apply_prefixed_variables,
)
from anvil_site.server_registry import remove_application_variables, server_variables

SECRET = "s" * 40
DATABASES = {f"{name}_DATABASE_URL": f"postgresql://127.0.0.1/{name}" for name in ("GLOBAL", "REGIONAL")}


class Start:
    """Runs `anvil server` up to the point at which the node would start."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.data, self._monkeypatch = directory / "data", monkeypatch
        self.base, self.warnings = {"TMPDIR": str(directory)}, ""
        monkeypatch.setattr(ServeCommand, "handle", lambda *_, **__: None)

    def __call__(self, **variables: str) -> Options:
        self._monkeypatch.setattr(os, "environ", self.base | variables)
        errors = StringIO()
        call_command("server", str(self.data), stderr=errors)
        self.warnings = errors.getvalue()
        return load_options(os.environ)

    def record(self, variables: dict[str, str], region: str = "us-east-1", **more: object) -> None:
        """Write the record of a node that ran with these variables, in the format of version 0.4.0."""
        path = StorageLayout(self.data).recorded_options
        path.parent.mkdir(parents=True, exist_ok=True)
        document = {"values": {"REGION": region}, "sources": option_sources(variables), "key_id": "", "databases": {}}
        path.write_text(json.dumps(document | {"key_fingerprints": {}, "cluster_secret_fingerprints": []} | more))


@pytest.fixture
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Start:
    monkeypatch.chdir(tmp_path)  # Commands would select the ./anvil-data that `make serve` leaves in the checkout.
    return Start(tmp_path, monkeypatch)


@pytest.mark.parametrize("value", ["?!", "https://app.test", SECRET, "false", "64"])
def test_no_plain_name_stops_the_start_or_gives_a_secret_or_address(start: Start, value: str) -> None:
    default = start()
    risky = [
        option
        for option in OPTIONS
        if option.secret or option.variable.endswith(("_URL", "_ADDR", "_ADDRS", "_ISSUER", "_DOMAINS", "_PROXIES"))
    ]
    names = [name for option in risky for name in option.names if not name.startswith(("ANVIL_", "MINIO_"))]
    names += ["REGION", "LOG_LEVEL", "ENV_FILE", "WORKERS", "CACHE_TTL", "ENCRYPT_AT_REST", "STORAGE_PATH"]
    libraries = ["PGPORT", "AWS_ENDPOINT_URL", "https_proxy", "OTEL_EXPORTER_OTLP_ENDPOINT", "SSL_CERT_FILE"]
    assert start(**dict.fromkeys(names + libraries, value)) == default
    assert not os.environ.keys() & libraries
    assert "JWT_SECRET" in start.warnings
    assert value not in start.warnings


def test_the_prefix_selects_a_value_and_distinctive_names_need_none(start: Start) -> None:
    options = start(
        JWT_SECRET_FILE="/app/secret", ANVIL_JWT_SECRET=SECRET, https_proxy="http://app", ANVIL_HTTPS_PROXY="http://own",
        PACK_AFTER_SECONDS="7", DRAIN_SECONDS="soon",
    )  # fmt: skip
    assert (options.jwt_secret, options.pack_after_seconds) == (SECRET, 7)
    assert (os.environ["HTTPS_PROXY"], os.environ.get("https_proxy")) == ("http://own", None)
    assert "DRAIN_SECONDS is ignored: 'soon'" in start.warnings


def test_other_commands_read_both_names() -> None:
    environ = {"REGION": "eu", "LOG_LEVEL": "warn", "ANVIL_LOG_LEVEL": "error"}
    apply_prefixed_variables(environ)
    assert load_options(environ) == load_options({"REGION": "eu", "LOG_LEVEL": "error"})


@pytest.mark.parametrize("is_in_file", [False, True])
def test_a_new_node_still_joins_the_databases_of_its_deployment(start: Start, is_in_file: bool, tmp_path: Path) -> None:
    variables = DATABASES | {"ANVIL_SECRET_ENCRYPTION_KEY": "0" * 64, "JWT_SECRET": SECRET}
    (tmp_path / "env").write_text("".join(f"{name}={value}\n" for name, value in variables.items()))
    options = start(PGSSLMODE="verify-full", **{"ENV_FILE": str(tmp_path / "env")} if is_in_file else variables)
    assert options.global_database_url == DATABASES["GLOBAL_DATABASE_URL"]
    assert os.environ["PGSSLMODE"] == "verify-full"


def test_an_upgraded_node_keeps_only_the_names_that_it_used(start: Start) -> None:
    used = {"CORS_ALLOW_ORIGINS": "none", "TLS_DIRECTORY": "/certs", "HTTPS_PROXY": "http://egress"}
    start.record(used | {"JWT_SECRET_FILE": "/generated"})
    options = start(**used, JWT_SECRET="changeme")
    assert (options.tls_directory, options.jwt_secret) == (Path("/certs"), None)
    assert "*" not in options.cors_allow_origins
    assert "Still reading variables that may belong to an application: CORS_ALLOW_ORIGINS, HTTPS" in start.warnings

    start.record(dict(os.environ), retained_names=os.environ[RETAINED_VARIABLE].split(","))
    assert start(**used, API_LISTEN_ADDR=":1", HTTP_PROXY="http://app") == options
    assert ("HTTPS_PROXY" in os.environ, "HTTP_PROXY" in os.environ) == (True, False)


@pytest.mark.parametrize(("wanted", "accepts_any"), [("eu", False), ("asia", True), ("", True)])
def test_minios_region_may_change(start: Start, wanted: str, accepts_any: bool) -> None:
    start.record({}, region="eu", retained_names=[])
    assert start(MINIO_REGION=wanted).region == "eu"
    assert (ANY_REGION_VARIABLE in os.environ) == accepts_any


def test_commands_ignore_what_their_node_ignores(start: Start) -> None:
    shared = {"JWT_SECRET": "changeme", "STORAGE_PATH": "/app/uploads", "ENV_FILE": ".env", "REGION": "eu"}
    start(**shared)
    environ = start.base | shared | {"REGION": "typed-by-the-operator"}
    remove_application_variables(environ)
    assert environ == start.base | {"REGION": "typed-by-the-operator"}
    assert server_variables(environ)["STORAGE_PATH"] == str(start.data)
    other = start.base | shared | {"STORAGE_PATH": "/another/node"}
    remove_application_variables(other)
    assert other["JWT_SECRET"] == "changeme"


def test_config_escapes_what_the_locale_cannot_show(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "environ", {"STORAGE_PATH": "/données"})
    output = TextIOWrapper(written := BytesIO(), "ascii", write_through=True)
    call_command("config", stdout=output)
    assert rb"/donn\u00e9es" in written.getvalue()
