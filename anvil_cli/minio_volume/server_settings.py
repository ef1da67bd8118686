"""Finds the settings of `mc admin config` that matter after a move. Messages omit their values, which may be secret."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from anvil_cli.minio_volume.activity import SYSTEM_DIRECTORY
from anvil_cli.minio_volume.configuration import SERVER_SETTINGS, VolumeConfiguration
from anvil_cli.minio_volume.errors import parsing


class OmittedSetting(NamedTuple):
    name: str
    detail: str
    may_protect: bool
    """Whether it may restrict or record access, so that an import without it is incomplete."""


StoredSettings = dict[tuple[str, str], dict[str, str]]
"""The keys and values of each subsystem and target."""

ROOT_ACCESS: Final = "api root_access"
_EXPORTED_PAIR: Final = re.compile(r'(\w+)=(?:"(.*?)"(?= |$)|(\S*))')
_OFF: Final = ("off", "false", "0", "disabled")
_DEFAULT_TARGET: Final = "_"
_PROVIDER_ADDRESSES: Final = {"ldap": "server_addr", "openid": "config_url"}
_NO_POLICY_SERVICE: Final = "Anvil asks no external service for decisions; express its rules as policies"
_UNSUPPORTED: Final = {
    ("policy_plugin", "url"): _NO_POLICY_SERVICE,
    ("policy_opa", "url"): _NO_POLICY_SERVICE,
    ("identity_plugin", "url"): "plugins give no credentials at Anvil; use OpenID Connect or LDAP",
    ("identity_tls", "enable"): "client certificates give no credentials at Anvil; use OpenID Connect or LDAP",
    ("etcd", "endpoints"): "the identities are in etcd; import them from a running MinIO",
}
_HAS_VARIABLE: Final = {
    ("api", "cors_allow_origin"): "*",
    ("api", "requests_max"): "0",
    ("api", "stale_uploads_expiry"): "24h",
    ("site", "region"): "us-east-1",
    ("region", "name"): "us-east-1",
    ("storage_class", "standard"): "",
}
"""The defaults of the settings that Anvil reads only from MinIO's variables."""
_OPTIONAL_FEATURES: Final = ("audit_", "notify_", "logger_", "lambda_", "compression", "kms_")
"""The prefixes of the subsystems whose stored settings are empty or have `enable=off` unless they are in use."""
_OTHER_SUBSYSTEMS: Final = frozenset(
    (
        *(subsystem for subsystem, _ in (*_UNSUPPORTED, *_HAS_VARIABLE)),
        *("identity_ldap", "identity_openid", "batch", "browser", "cache", "callhome", "crawler", "credentials"),
        *("drive", "heal", "ilm", "scanner", "subnet"),
    )
)
_OTHER_API_KEYS: Final = frozenset(
    (
        *("root_access", "comment", "cluster_deadline", "requests_deadline", "ready_deadline", "list_quorum"),
        *("remote_transport_deadline", "extend_list_cache_life", "replication_priority", "replication_workers"),
        *("replication_failed_workers", "replication_max_workers", "replication_max_lrg_workers", "odirect"),
        *("transition_workers", "expiry_workers", "stale_uploads_cleanup_interval", "delete_cleanup_interval"),
        *("disable_odirect", "gzip_objects", "sync_events", "object_max_versions"),
    )
)


class ServerSettings:
    """The stored settings together with MinIO's variables, which override them."""

    def __init__(self, stored: StoredSettings, environ: Mapping[str, str], *, is_legacy: bool = False) -> None:
        self._stored = stored
        self._environ = environ
        self._is_legacy = is_legacy

    def stored_values(self, name: str) -> list[tuple[str, str, str]]:
        """Return the targets, keys and values for a name of the form `SUBSYSTEM[:TARGET][ KEY]`."""
        place, _, wanted_key = name.partition(" ")
        return sorted(
            (target, key, value)
            for (subsystem, target), values in self._stored.items()
            for key, value in values.items()
            if value and place in (subsystem, f"{subsystem}:{target}") and wanted_key in ("", key)
        )

    @property
    def allows_root(self) -> bool:
        return self._value("api", "root_access") in ("", "on")

    def has_provider(self, kind: str) -> bool:
        subsystem, address = f"identity_{kind}", _PROVIDER_ADDRESSES[kind]
        prefix = f"{_variable(subsystem, address)}_"
        targets = [_DEFAULT_TARGET, *(target for name, target in self._stored if name == subsystem)]
        targets += [name.removeprefix(prefix) for name in self._environ if name.startswith(prefix)]
        return any(self._is_set(subsystem, address, target) for target in targets)

    def omitted(self) -> Iterator[OmittedSetting]:
        if self._is_legacy:
            yield OmittedSetting("config.json", "its format is from 2019 or earlier; compare it yourself", False)
        if not self.allows_root:
            detail = "MinIO locks out the root user; after the import, give `anvil server` MINIO_API_ROOT_ACCESS=off"
            yield OmittedSetting(ROOT_ACCESS, detail, True)
        for (subsystem, key), detail in _UNSUPPORTED.items():
            if self._is_set(subsystem, key):
                yield OmittedSetting(subsystem, detail, True)
        for (subsystem, key), default in _HAS_VARIABLE.items():
            variable = _variable(subsystem, key)
            if not self._environ.get(variable) and self._value(subsystem, key) not in ("", default):
                detail = f"its stored value does not apply at Anvil; set {variable}"
                yield OmittedSetting(f"{subsystem} {key}", detail, key == "cors_allow_origin")
        for (subsystem, target), values in self._stored.items():
            if any(values.values()) and values.get("enable", "").lower() not in _OFF:
                yield from self._omitted_target(subsystem, target, values)

    def _omitted_target(self, subsystem: str, target: str, values: Mapping[str, str]) -> Iterator[OmittedSetting]:
        name = subsystem if target == _DEFAULT_TARGET else f"{subsystem}:{target}"
        unknown = "this setting is unknown to Anvil; check whether you need it"
        if subsystem.startswith(_OPTIONAL_FEATURES):
            if not self._environ.get(_variable(subsystem, "enable", target)):
                detail = "its stored values do not apply at Anvil; set it up again"
                yield OmittedSetting(name, detail, subsystem.startswith("audit_"))
        elif subsystem not in _OTHER_SUBSYSTEMS:
            yield OmittedSetting(name, unknown, True)
        elif subsystem == "api":  # A fork stores the defaults of its additional keys too.
            for key in sorted(values.keys() - _OTHER_API_KEYS):
                if values[key] and (subsystem, key) not in _HAS_VARIABLE:
                    yield OmittedSetting(f"{name} {key}", unknown, False)

    def _is_set(self, subsystem: str, key: str, target: str = _DEFAULT_TARGET) -> bool:
        is_enabled = self._value(subsystem, "enable", target).lower() not in _OFF
        return is_enabled and bool(self._value(subsystem, key, target))

    def _value(self, subsystem: str, key: str, target: str = _DEFAULT_TARGET) -> str:
        given = self._environ.get(_variable(subsystem, key, target), "").strip()
        return given or self._stored.get((subsystem, target), {}).get(key, "")


def read_server_settings(configuration: VolumeConfiguration, environ: Mapping[str, str]) -> ServerSettings:
    """Read the settings of a volume. Raises `UnreadableData`."""
    with parsing(f"{SYSTEM_DIRECTORY}/{SERVER_SETTINGS}"):
        document = json.loads(configuration.read_json_text(SERVER_SETTINGS) or b"{}")
        is_legacy = isinstance(document.get("version"), str)
        stored = {
            (subsystem, target): {str(pair["key"]): str(pair["value"] or "") for pair in pairs or ()}
            for subsystem, targets in (() if is_legacy else document.items())
            for target, pairs in (targets or {}).items()
        }
    return ServerSettings(stored, environ, is_legacy=is_legacy)


def parse_exported_settings(text: str) -> ServerSettings:
    """Parse the export of a running server, in which its variables and its disabled subsystems are comments."""
    stored: StoredSettings = {}
    for name, pairs in re.findall(r"^(\w\S*) (.*)$", text, re.MULTILINE):
        subsystem, _, target = name.partition(":")
        values = {key: quoted or plain for key, quoted, plain in _EXPORTED_PAIR.findall(pairs)}
        if (subsystem, "enable") in _UNSUPPORTED:
            values.setdefault("enable", "on")  # The export omits this value.
        stored[subsystem, target or _DEFAULT_TARGET] = values
    return ServerSettings(stored, dict(re.findall(r"^# (MINIO_[^=\s]+)=(.*)$", text, re.MULTILINE)))


def _variable(subsystem: str, key: str, target: str = _DEFAULT_TARGET) -> str:
    return f"MINIO_{subsystem}_{key}".upper() + ("" if target == _DEFAULT_TARGET else f"_{target}")
