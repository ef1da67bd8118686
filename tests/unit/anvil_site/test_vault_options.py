"""The options for Vault, and their independence from the variables of the `vault` command."""

from __future__ import annotations

from pathlib import Path

import pytest

from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import load_options
from dataplane.errors import VaultUnavailable

ENABLED = {"ANVIL_VAULT_AUTH": "token", "VAULT_ADDR": "https://vault.test:8200", "VAULT_TOKEN_FILE": "absent"}
WRAPPED = {"ANVIL_SECRET_ENCRYPTION_KEY": "vault:v1:AAAA"}


@pytest.mark.parametrize("address", ["https://other.test", "unix://agent", "not a URL"])
def test_the_variables_of_the_vault_command_enable_nothing(address: str) -> None:
    stray = {"VAULT_ADDR": address, "VAULT_CACERT": "$UNSET/ca", "VAULT_TOKEN_FILE": "absent", "VAULT_TOKEN": "t"}
    assert load_options(stray).vault is None
    with pytest.raises(VaultUnavailable, match="ANVIL_VAULT_AUTH"):
        load_options(stray | WRAPPED).open_configured_keys()


def test_they_do_not_redirect_the_credential_in_an_env_file(tmp_path: Path) -> None:
    (tmp_path / "env").write_text("".join(f"{name}={value}\n" for name, value in ENABLED.items()))
    shell = {"ENV_FILE": str(tmp_path / "env"), "VAULT_ADDR": "https://other.test", "VAULT_NAMESPACE": "team"}
    options = load_options(shell)
    assert (options.vault_address, options.vault_namespace) == (ENABLED["VAULT_ADDR"], None)
    assert load_options(shell | {"ANVIL_VAULT_AUTH": "token"}).vault_address == "https://other.test"


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"VAULT_ADDR": ""}, "VAULT_ADDR is missing"),
        ({"VAULT_ADDR": "vault.test:8200"}, "is not a URL"),
        ({"ANVIL_VAULT_AUTH": "approle"}, "VAULT_ROLE_ID is missing"),
        ({"ANVIL_VAULT_AUTH": "kubernetes"}, "VAULT_KUBERNETES_ROLE is missing"),
        (WRAPPED, "VAULT_TRANSIT_KEY is missing"),
        ({"VAULT_TRANSIT_KEY": "transit/keys/a"}, "is not a key name"),
        ({"VAULT_TRANSIT_MOUNT": "a?b"}, "is not a path in Vault"),
        ({"ANVIL_SECRET_ENCRYPTION_KEY": "vault:v1:..."}, "is not a ciphertext"),
        ({"ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS": "vault:v1:AAAA"}, "ID:vault:v1"),
    ],
)
def test_mistakes_are_named(changes: dict[str, str], message: str) -> None:
    with pytest.raises(InvalidOptions, match=message):
        load_options(ENABLED | changes)
