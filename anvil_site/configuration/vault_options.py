"""The options for keys that are kept in Vault or OpenBao.

Other programs read variables such as VAULT_ADDR too, so those are neither checked nor used without ANVIL_VAULT_AUTH.
"""

from __future__ import annotations

import dataclasses
import functools
from collections.abc import Mapping
from pathlib import Path

from anvil.s3.endpoints import redact_url
from anvil_site.configuration import option_kinds as kinds
from anvil_site.configuration.option_definition import option as _option
from anvil_site.configuration.provisioning_options import ProvisioningOptions
from anvil_site.configuration.wrapped_keys import ServerKey, unwrap_server_key
from dataplane.crypto.vault import CIPHERTEXT, KEY_NAME, KEY_NAME_RULE, VaultSettings, VaultTransit
from dataplane.errors import InvalidArgument, VaultUnavailable

_CLI_VARIABLES = ("VAULT_ADDR", "VAULT_NAMESPACE", "VAULT_CACERT")
_PATH = kinds.OptionKind("path", str)
_shared_client = functools.lru_cache(maxsize=4)(VaultTransit)


@dataclasses.dataclass(frozen=True, slots=True, kw_only=True)
class VaultOptions(ProvisioningOptions):
    vault_auth: str | None = _option(
        "ANVIL_VAULT_AUTH",
        kinds.choice("token", "approle", "kubernetes"),
        "",
        "Enables keys in Vault or OpenBao, and selects how to sign in. Without it, the VAULT_ options have no effect. "
        "Needs the extra `vault`.",
    )
    vault_address: str | None = _option(
        "VAULT_ADDR",
        kinds.OptionKind("URL", str),
        "",
        "The address of Vault, such as https://vault.example.com:8200. If ENV_FILE sets it, the environment and flags "
        "override VAULT_ADDR, VAULT_NAMESPACE and VAULT_CACERT only if they also set ANVIL_VAULT_AUTH.",
    )
    vault_ca_file: str | None = _option(
        "VAULT_CACERT", _PATH, "", "A PEM file with the authorities of Vault's certificate; by default the system's."
    )
    vault_namespace: str | None = _option(
        "VAULT_NAMESPACE", kinds.OptionKind("text", str), "", "The namespace of the transit engine and the auth method."
    )
    vault_transit_mount: str = _option(
        "VAULT_TRANSIT_MOUNT", kinds.TEXT, "transit", "The path at which the transit engine is mounted."
    )
    vault_transit_key: str | None = _option(
        "VAULT_TRANSIT_KEY", kinds.TEXT, "", "The transit key that wraps the server key and the previous keys."
    )
    vault_auth_mount: str | None = _option(
        "VAULT_AUTH_MOUNT", kinds.TEXT, "", "The path of the auth method below auth/; by default the method's name."
    )
    vault_token_file: str | None = _option(
        "VAULT_TOKEN_FILE", _PATH, "", "For `token`: the file with the token. It is read again when Vault answers 403."
    )
    vault_role_id: str | None = _option("VAULT_ROLE_ID", kinds.TEXT, "", "For `approle`: the role ID.")
    vault_secret_id_file: str | None = _option(
        "VAULT_SECRET_ID_FILE", _PATH, "", "For `approle`: the file with the secret ID. It is read at every sign-in."
    )
    vault_kubernetes_role: str | None = _option(
        "VAULT_KUBERNETES_ROLE", kinds.TEXT, "", "For `kubernetes`: the name of the role in Vault."
    )
    vault_kubernetes_token_file: str = _option(
        "VAULT_KUBERNETES_TOKEN_FILE",
        _PATH,
        "/var/run/secrets/kubernetes.io/serviceaccount/token",
        "For `kubernetes`: the file with the service account token. It is read at every sign-in.",
    )
    vault_timeout_seconds: float = _option(
        "VAULT_TIMEOUT_SECONDS", kinds.seconds(0.1, 60), "5", "Timeout of a request to Vault.", unit="seconds"
    )
    vault_cache_seconds: float = _option(
        "VAULT_KEY_CACHE_SECONDS",
        kinds.seconds(1, 86400),
        "60",
        "How long a process uses a named key that Vault has unwrapped. Its objects stay readable for at most this long "
        "after Vault is sealed.",
        unit="seconds",
    )

    @property
    def vault(self) -> VaultTransit | None:
        """The process's client for Vault, or None if Vault is not enabled. It connects on first use."""
        if self.vault_auth is None:
            return None
        credential_file, *role = self._sign_in_values().values()
        settings = VaultSettings(
            address=(self.vault_address or "").rstrip("/"),
            auth_method=self.vault_auth,
            credential_file=Path(credential_file),
            role="".join(role),
            auth_mount=(self.vault_auth_mount or "").strip("/").removeprefix("auth/"),
            transit_mount=self.vault_transit_mount.strip("/"),
            namespace=self.vault_namespace or "",
            ca_file=self.vault_ca_file or "",
            timeout_seconds=self.vault_timeout_seconds,
            cache_seconds=self.vault_cache_seconds,
        )
        return _shared_client(settings)

    @property
    def configured_keys(self) -> list[tuple[str, ServerKey]]:
        """The previous server keys and then the current one, if it is set, each with its id."""
        current = [(self.secret_encryption_key_id, self.secret_encryption_key)] if self.secret_encryption_key else []
        return [*self.secret_encryption_previous_keys, *current]

    def open_key(self, key: ServerKey) -> bytes:
        """Return the plaintext of a server key. Raises `VaultUnavailable`."""
        return key if isinstance(key, bytes) else unwrap_server_key(key, self.vault, self.vault_transit_key)

    def open_configured_keys(self) -> dict[str, bytes]:
        """Return the plaintext of all configured server keys by id. Raises `VaultUnavailable`."""
        keys: dict[str, bytes] = {}
        for key_id, key in self.configured_keys:
            try:
                plain = self.open_key(key)
            except VaultUnavailable as error:
                message = f"The server key {key_id!r} cannot be unwrapped. {error}"
                raise VaultUnavailable(message, is_transient=error.is_transient) from error
            if key_id == self.secret_encryption_key_id and keys.get(key_id, plain) != plain:
                raise InvalidArgument(
                    "server key id", key_id, "a previous key has it too. Set another ANVIL_SECRET_ENCRYPTION_KEY_ID."
                )
            keys[key_id] = plain
        return keys

    def vault_problems(self) -> list[str]:
        """Return an error message for each option for Vault that is missing or invalid."""
        if self.vault_auth is None:
            return []
        required: dict[str, tuple[str | None, str]] = {}
        for variable, value in {"VAULT_ADDR": self.vault_address, **self._sign_in_values()}.items():
            required[variable] = value, f"ANVIL_VAULT_AUTH is {self.vault_auth}"
        if any(isinstance(key, str) and CIPHERTEXT.fullmatch(key) for _, key in self.configured_keys):
            required["VAULT_TRANSIT_KEY"] = self.vault_transit_key, "a server key is a Vault ciphertext"
        problems = [f"{variable} is missing: {why}" for variable, (value, why) in required.items() if not value]
        if self.vault_address:
            try:
                kinds.SERVER_URL.parse(self.vault_address)
            except ValueError as error:
                problems.append(f"VAULT_ADDR: {redact_url(self.vault_address or '')!r} {error}")
        if self.vault_transit_key and not KEY_NAME.fullmatch(self.vault_transit_key):
            problems.append(f"VAULT_TRANSIT_KEY: {self.vault_transit_key!r} is not a key name: {KEY_NAME_RULE}")
        for variable, path in (
            ("VAULT_TRANSIT_MOUNT", self.vault_transit_mount),
            ("VAULT_AUTH_MOUNT", self.vault_auth_mount),
            ("VAULT_NAMESPACE", self.vault_namespace),
        ):
            if path and not all(KEY_NAME.fullmatch(part) for part in path.strip("/").split("/")):
                problems.append(f"{variable}: {path!r} is not a path in Vault: for each segment, {KEY_NAME_RULE}")
        return problems

    def _sign_in_values(self) -> dict[str, str]:
        """Return the auth method's credential file and then its role, if it has one, by variable."""
        if self.vault_auth == "approle":
            return {"VAULT_SECRET_ID_FILE": self.vault_secret_id_file or "", "VAULT_ROLE_ID": self.vault_role_id or ""}
        if self.vault_auth == "kubernetes":
            return {
                "VAULT_KUBERNETES_TOKEN_FILE": self.vault_kubernetes_token_file,
                "VAULT_KUBERNETES_ROLE": self.vault_kubernetes_role or "",
            }
        return {"VAULT_TOKEN_FILE": self.vault_token_file or ""}


def without_vault_cli_variables(environ: Mapping[str, str], env_file: Mapping[str, str]) -> dict[str, str]:
    """Return the environment without the variables of the `vault` command, if ENV_FILE names the node's Vault.

    Otherwise a command in an operator's shell would send the node's credential to the Vault that the shell points at.
    """
    ignored = _CLI_VARIABLES if env_file.get("VAULT_ADDR") and not environ.get("ANVIL_VAULT_AUTH") else ()
    return {name: value for name, value in environ.items() if name not in ignored}
