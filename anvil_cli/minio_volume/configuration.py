"""Reads the files that MinIO keeps in `.minio.sys`, and decodes those of buckets and pools."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from anvil.s3.client import ObjectPath
from anvil_cli.minio_volume.activity import SYSTEM_DIRECTORY
from anvil_cli.minio_volume.content import VolumeObject
from anvil_cli.minio_volume.errors import UnreadableData, parsing, require
from anvil_cli.minio_volume.files import MAX_DOCUMENT_BYTES
from anvil_cli.minio_volume.keys import MinioSecrets
from anvil_cli.minio_volume.layout import Finding, Layout
from anvil_cli.minio_volume.metadata import unpack

SERVER_SETTINGS: Final = "config/config.json"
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
    "cors": ("CorsConfigXML", "cors.xml"),  # Only the fork silo stores this.
}
"""For each setting, its field in `.metadata.bin`, and the file that held it before 2020."""
LEGACY_BUCKET_FILES: Final = tuple(file for _, file in _SETTINGS.values())
_KNOWN_FIELDS: Final = (
    *("Name", "Created", "LockEnabled", "BucketTargetsConfigJSON", "BucketTargetsConfigMetaJSON"),
    *(field for field, _ in _SETTINGS.values()),
)
_IMPLIED_BY_LOCK: Final = {
    "object-lock": "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>",
    "versioning": "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
}
_BINARY_HEADER_BYTES: Final = 4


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

    def unknown_bucket_fields(self, bucket: str) -> list[str]:
        """Return the names of the bucket's settings that a fork has added and that are in use."""
        data = self._read(f"buckets/{bucket}/.metadata.bin")
        with parsing(f"{SYSTEM_DIRECTORY}/buckets/{bucket}"):
            used = [name for name, value in unpack(data[_BINARY_HEADER_BYTES:]).items() if value] if data else []
            return [name for name in used if name not in _KNOWN_FIELDS and not name.endswith("UpdatedAt")]

    def pools(self) -> dict[str, bool]:
        """Return each pool's argument of `minio server`, and whether it is active, that is, not decommissioned."""
        if (data := self._read("pool.bin")) is None:
            return {}
        with parsing(f"{SYSTEM_DIRECTORY}/pool.bin"):
            pools = unpack(data[_BINARY_HEADER_BYTES:])["pls"] or ()
            return {str(pool["cl"]): not (pool.get("dec") or {}).get("cmp") for pool in pools}

    def keys(self, folder: str) -> Iterator[str]:
        """Yield the files below a folder, including damaged ones. Fail if a directory cannot be listed."""
        for found in self._layout.walk(SYSTEM_DIRECTORY, folder):
            if not isinstance(found, Finding):
                yield found.key
            elif found.is_loss and found.key.endswith("/"):
                raise UnreadableData(f"{SYSTEM_DIRECTORY}/{found.key}: {found.detail}")
            elif found.is_loss:
                yield found.key

    def read_json_text(self, key: str) -> bytes | None:
        """Return the decrypted content of a file, or None if it does not exist."""
        data = self._read(key)
        try:
            return data and self._secrets.open_configuration(data, {SYSTEM_DIRECTORY: f"{SYSTEM_DIRECTORY}/{key}"})
        except UnreadableData as error:
            raise type(error)(f"{SYSTEM_DIRECTORY}/{key}: {error}") from None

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
