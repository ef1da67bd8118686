"""Reads the bucket settings and identities that MinIO keeps in `.minio.sys`."""

from __future__ import annotations

import base64
import json
from collections.abc import Iterator
from typing import Any, Final

import jwt

from anvil.s3.client import ObjectPath
from anvil_cli.minio_volume.activity import SYSTEM_DIRECTORY
from anvil_cli.minio_volume.content import VolumeObject
from anvil_cli.minio_volume.errors import UnreadableData, parsing, require
from anvil_cli.minio_volume.files import MAX_DOCUMENT_BYTES
from anvil_cli.minio_volume.keys import MinioSecrets
from anvil_cli.minio_volume.layout import Finding, Layout
from anvil_cli.minio_volume.metadata import unpack
from dataplane.access.minio_admin import BUILT_IN_POLICIES

_SETTINGS: Final = {
    "policy": ("PolicyConfigJSON", "policy.json"),
    "notification": ("NotificationConfigXML", "notification.xml"),
    "lifecycle": ("LifecycleConfigXML", "lifecycle.xml"),
    "object-lock": ("ObjectLockConfigXML", "object-lock.xml"),
    "versioning": ("VersioningConfigXML", "versioning.xml"),
    "encryption": ("EncryptionConfigXML", "bucket-encryption.xml"),
    "tagging": ("TaggingConfigXML", "tagging.xml"),
    "replication": ("ReplicationConfigXML", "replication.xml"),
    "quota": ("QuotaConfigJSON", "quota.json"),
}
"""For each setting, its field in `.metadata.bin`, and the file that held it before 2020."""
_IMPLIED_BY_LOCK: Final = {
    "object-lock": "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>",
    "versioning": "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
}
_BINARY_HEADER_BYTES: Final = 4
_IDENTITY_FOLDERS: Final = {
    "policies": ("policies/", "/policy.json"),
    "users": ("users/", "/identity.json"),
    "groups": ("groups/", "/members.json"),
    "svcaccts": ("service-accounts/", "/identity.json"),
    "user_mappings": ("policydb/users/", ".json"),
    "group_mappings": ("policydb/groups/", ".json"),
    "stsuser_mappings": ("policydb/sts-users/", ".json"),
}
"""For each file of `mc admin cluster iam export`, the text around a name in the keys below `config/iam/`."""
_MAX_IDENTITY_BYTES: Final = 256 << 20
_PROVIDER_ADDRESSES: Final = {"ldap": "server_addr", "openid": "config_url"}


class VolumeConfiguration:
    """All methods raise `UnreadableData`, because a setting that cannot be read is not an absent one."""

    def __init__(self, layout: Layout, secrets: MinioSecrets) -> None:
        self._layout = layout
        self._secrets = secrets

    def bucket_settings(self, bucket: str) -> dict[str, str]:
        """Return the bucket's documents by the name of their subresource."""
        data = self._read(f"buckets/{bucket}/.metadata.bin")
        with parsing(f"{SYSTEM_DIRECTORY}/buckets/{bucket}"):
            if data is None:
                found = {name: self._read(f"buckets/{bucket}/{file}") for name, (_, file) in _SETTINGS.items()}
                return {name: text.decode() for name, text in found.items() if text}
            fields = unpack(data[_BINARY_HEADER_BYTES:])
            settings = {name: fields[field].decode() for name, (field, _) in _SETTINGS.items() if fields.get(field)}
            return (_IMPLIED_BY_LOCK if fields.get("LockEnabled") else {}) | settings

    def pools(self) -> list[str]:
        """Return the arguments of `minio server` for the pools that hold data."""
        if (data := self._read("pool.bin")) is None:
            return []
        with parsing(f"{SYSTEM_DIRECTORY}/pool.bin"):
            pools = unpack(data[_BINARY_HEADER_BYTES:])["pls"] or ()
            return [str(pool["cl"]) for pool in pools if not (pool.get("dec") or {}).get("cmp")]

    def identity_files(self) -> dict[str, Any]:
        """Return the identities in the form of MinIO's export."""
        self._require_current_identities()
        files: dict[str, Any] = {}
        size = 0
        for file, (folder, suffix) in _IDENTITY_FOLDERS.items():
            files[file] = {}
            for key in self._keys(f"config/iam/{folder}", suffix):
                size += len(text := self._read_json_text(key) or b"")
                with parsing(f"{SYSTEM_DIRECTORY}/{key}"):
                    require(size <= _MAX_IDENTITY_BYTES)
                    name = key.removeprefix(f"config/iam/{folder}").removesuffix(suffix)
                    files[file][name] = _as_exported(file, json.loads(text))
        files["policies"] = {name: json.loads(text) for name, text in BUILT_IN_POLICIES.items()} | files["policies"]
        return files

    def providers(self) -> list[str]:
        """Return the kinds of identity provider in the stored configuration."""
        found = []
        with parsing(f"{SYSTEM_DIRECTORY}/config/config.json"):
            stored = json.loads(self._read_json_text("config/config.json") or b"{}")
            for kind, address in _PROVIDER_ADDRESSES.items():
                for pairs in (stored.get(f"identity_{kind}") or {}).values():
                    values = {pair["key"]: pair["value"] for pair in pairs or ()}
                    found += [kind] if values.get(address) and values.get("enable") != "off" else []
        return list(dict.fromkeys(found))

    def _require_current_identities(self) -> None:
        if self._layout.versions(SYSTEM_DIRECTORY, "config/iam/format.json"):
            return
        if next(self._keys("config/iam/users/", "/policy.json"), None):
            raise UnreadableData("they have a format from before August 2019; create them again at the target")

    def _keys(self, folder: str, suffix: str) -> Iterator[str]:
        for found in self._layout.walk(SYSTEM_DIRECTORY, folder):
            if not isinstance(found, Finding):
                yield from [found.key] if found.key.endswith(suffix) else []
            elif found.is_loss:
                raise UnreadableData(f"{SYSTEM_DIRECTORY}/{found.key}: {found.detail}")

    def _read_json_text(self, key: str) -> bytes | None:
        data = self._read(key)
        try:
            return data and self._secrets.open_configuration(data, {SYSTEM_DIRECTORY: f"{SYSTEM_DIRECTORY}/{key}"})
        except UnreadableData as error:
            raise UnreadableData(f"{SYSTEM_DIRECTORY}/{key}: {error}") from None

    def _read(self, key: str) -> bytes | None:
        try:
            for version in self._layout.versions(SYSTEM_DIRECTORY, key)[:1]:
                found = VolumeObject(ObjectPath(SYSTEM_DIRECTORY, key), version, self._secrets)
                with parsing("its size"):
                    require(found.size <= MAX_DOCUMENT_BYTES)
                return b"".join(found.read(0, found.size))
        except UnreadableData as error:
            raise UnreadableData(f"{SYSTEM_DIRECTORY}/{key}: {error}") from None
        return None


def _as_exported(file: str, stored: Any) -> Any:
    if file == "policies":
        return stored.get("Policy", stored)  # Older releases store the bare document.
    if file not in ("users", "svcaccts"):
        return stored
    key = stored["credentials"]
    exported = {"secretKey": key["secretKey"], "status": "off" if key.get("status") in ("off", "disabled") else "on"}
    if file == "users":
        return exported
    try:
        claims = jwt.decode(key["sessionToken"], options={"verify_signature": False})
    except jwt.PyJWTError as error:
        raise ValueError("The token is invalid.") from error
    policy = json.loads(base64.b64decode(claims.get("sessionPolicy", "")) or b"{}")
    details = {name: key.get(name) for name in ("name", "description", "expiration")}
    return exported | details | {"parent": key["parentUser"], "claims": claims, "sessionPolicy": policy}
