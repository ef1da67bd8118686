"""A real Vault on loopback, with a private certificate authority and the policy from the manual.

It does not run in development mode, so it survives a restart and writes no token file.
"""

from __future__ import annotations

import json
import re
import secrets
import signal
import ssl
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any

import pytest
import trustme

from anvil_site.configuration.option_sources import load_options
from dataplane.crypto.vault import VaultTransit, require_vault
from tests.support.node_process import ROOT
from tests.support.ports import free_ports
from tests.support.programs.foreign_programs import Program, accepts, running
from tests.support.programs.other_stores import program
from tests.support.waiting import PATIENCE_SECONDS, wait_until


class VaultServer:
    def __init__(self, directory: Path, port: int, process: Program) -> None:
        self._directory, self._port, self._process = directory, port, process
        self.root_token = ""
        created = self.call("sys/init", secret_shares=1, secret_threshold=1)
        self.root_token, self._unseal_key = created["root_token"], created["keys"][0]
        self._unseal()
        self.call("sys/mounts/transit", type="transit")
        self.call("sys/auth/approle", type="approle")
        [policy] = re.findall(r"```hcl\n(.*?)```", (ROOT / "docs/security/keys.md").read_text(), re.DOTALL)
        self.call("sys/policies/acl/anvil", policy=policy)

    def call(self, path: str, method: str = "POST", **body: Any) -> Any:
        """Call Vault's API as its administrator."""
        tls = ssl.create_default_context(cafile=self._directory / "ca.pem")
        with closing(HTTPSConnection("127.0.0.1", self._port, context=tls, timeout=PATIENCE_SECONDS)) as connection:
            content = json.dumps(body) if method == "POST" else None
            connection.request(method, f"/v1/{path}", content, {"X-Vault-Token": self.root_token})
            response = connection.getresponse()
            text = response.read()
        assert response.status < 300, text
        return json.loads(text or b"{}")

    def new_key(self, **settings: Any) -> str:
        name = f"anvil-{secrets.token_hex(4)}"
        self.call(f"transit/keys/{name}", **settings)
        return name

    def new_token(self, policy: str = "anvil") -> str:
        return str(self.call("auth/token/create", policies=[policy])["auth"]["client_token"])

    def credential_file(self, text: str) -> str:
        file = self._directory / f"credential-{secrets.token_hex(4)}"
        file.write_text(f"{text}\n")
        return str(file)

    def options(self, **changes: str) -> dict[str, str]:
        """Return the options of a node that signs in with a new AppRole."""
        role = f"auth/approle/role/{secrets.token_hex(4)}"
        self.call(role, token_policies=["anvil"], token_ttl="1h")
        return {
            "ANVIL_VAULT_AUTH": "approle",
            "VAULT_ADDR": f"https://127.0.0.1:{self._port}",
            "VAULT_CACERT": str(self._directory / "ca.pem"),
            "VAULT_ROLE_ID": self.call(f"{role}/role-id", "GET")["data"]["role_id"],
            "VAULT_SECRET_ID_FILE": self.credential_file(self.call(f"{role}/secret-id")["data"]["secret_id"]),
            "VAULT_TIMEOUT_SECONDS": "30",
            **changes,
        }

    def client(self, **changes: str) -> VaultTransit:
        return require_vault(load_options(self.options(**changes)).vault)

    @contextmanager
    def sealed(self) -> Iterator[None]:
        self.call("sys/seal")
        try:
            yield
        finally:
            self._unseal()

    @contextmanager
    def stopped(self) -> Iterator[None]:
        self._process.kill()
        try:
            yield
        finally:
            self._process.start_again()
            wait_until(lambda: accepts(self._port), "Vault listens again")
            self._unseal()

    @contextmanager
    def frozen(self) -> Iterator[None]:
        self._process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._process.send_signal(signal.SIGCONT)

    def _unseal(self) -> None:
        assert not self.call("sys/unseal", key=self._unseal_key)["sealed"]


@pytest.fixture(scope="module")
def vault(tmp_path_factory: pytest.TempPathFactory) -> Iterator[VaultServer]:
    directory, [port] = tmp_path_factory.mktemp("vault"), free_ports(1)
    authority, pair = trustme.CA(), str(directory / "server.pem")
    authority.cert_pem.write_to_path(directory / "ca.pem")
    authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(pair)
    configuration = {
        "storage": {"file": {"path": str(directory / "data")}},
        "listener": {"tcp": {"address": f"127.0.0.1:{port}", "tls_cert_file": pair, "tls_key_file": pair}},
        "api_addr": f"https://127.0.0.1:{port}",
        "disable_clustering": True,
        "disable_mlock": True,
    }
    (directory / "vault.json").write_text(json.dumps(configuration))
    environment = {
        "HOME": str(directory),
        "CHECKPOINT_DISABLE": "1",
        # Libraries in Vault's binary can probe cloud metadata services when they are loaded.
        "AWS_EC2_METADATA_DISABLED": "true",
        "SNOWFLAKE_DISABLE_PLATFORM_DETECTION": "true",
    }
    command = [program("vault"), "server", f"-config={directory / 'vault.json'}"]
    with running(command, environment, directory / "vault.log", lambda: accepts(port)) as process:
        yield VaultServer(directory, port, process)
