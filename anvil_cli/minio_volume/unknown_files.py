"""Finds the files in `.minio.sys` that no known release of MinIO writes. A fork may keep settings in them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from anvil_cli.minio_volume.activity import REMOVAL_FILE, SYSTEM_DIRECTORY
from anvil_cli.minio_volume.configuration import LEGACY_BUCKET_FILES, SERVER_SETTINGS, VolumeConfiguration
from anvil_cli.minio_volume.drives import VolumeDrives
from anvil_cli.minio_volume.errors import UnreadableData
from anvil_cli.minio_volume.identities import RECORD_KINDS
from anvil_cli.minio_volume.layout import Finding, directory_entries

_TOP_LEVEL: Final = (
    *("format.json", "pool.bin", "rebalance.bin", "backend-encrypted", "buckets", "config", "multipart", "tmp"),
    *("batch-jobs", "background-ops", "ilm", "speedtest"),
    REMOVAL_FILE,
)
_IN_BUCKET: Final = (
    *(".metadata.bin", ".usage-cache.bin", ".metacache", ".replication", "listener.json", "bucket-targets.json"),
    *LEGACY_BUCKET_FILES,
)
_IN_CONFIG: Final = (
    *(SERVER_SETTINGS, "config/history/", "config/tier-config.bin", "config/site-replication/state.json"),
    *("config/iam/format.json", "config/iam/sts/", "config/iam/policydb/service-accounts/"),
)
_DESKTOP_FILE: Final = ".DS_Store"


def find_unknown_files(
    drives: VolumeDrives, configuration: VolumeConfiguration, buckets: Iterable[str]
) -> Iterator[str]:
    """Yield paths relative to `.minio.sys`. Raises `UnreadableData`."""
    yield from _unknown_entries(drives, "", _TOP_LEVEL)
    if drives.sets:  # The layout of plain files keeps the metadata of objects in these folders.
        for bucket in buckets:
            yield from _unknown_entries(drives, f"buckets/{bucket}/", _IN_BUCKET)
    for key in configuration.keys("config/"):
        is_identity = any(key.startswith(kind.prefix) and key.endswith(kind.suffix) for kind in RECORD_KINDS.values())
        if not (is_identity or key.startswith(_IN_CONFIG) or key.endswith(_DESKTOP_FILE)):
            yield key


def _unknown_entries(drives: VolumeDrives, folder: str, known_prefixes: tuple[str, ...]) -> list[str]:
    names = set()
    for drive in drives.present:
        for entry in directory_entries(f"{drive}/{SYSTEM_DIRECTORY}/{folder}", folder):
            if isinstance(entry, Finding):
                raise UnreadableData(f"{SYSTEM_DIRECTORY}/{entry.key}: {entry.detail}")
            if not entry.name.startswith((*known_prefixes, _DESKTOP_FILE)):
                names.add(folder + entry.name)
    return sorted(names)
