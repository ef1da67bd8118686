"""Checks that the given directories include every pool that MinIO was using.

Each pool has a copy of `pool.bin`, which names the pools only by their arguments of `minio server`. The drives may be
mounted elsewhere now, so a decommissioned pool is recognized by its content.
"""

from __future__ import annotations

from collections.abc import Sequence

from anvil.s3.errors import FatalError
from anvil_cli.minio_volume.activity import SYSTEM_DIRECTORY
from anvil_cli.minio_volume.configuration import SERVER_SETTINGS, VolumeConfiguration
from anvil_cli.minio_volume.drives import ErasureSet
from anvil_cli.minio_volume.erasure_layout import ErasureLayout
from anvil_cli.minio_volume.keys import MinioSecrets
from anvil_cli.minio_volume.layout import FoundObject


def require_all_pools(pools: Sequence[Sequence[ErasureSet]], configuration: VolumeConfiguration) -> None:
    """Raise `CommandFailed` if a pool that may hold data is missing, or if one holds data that MinIO does not serve."""
    recorded, members = configuration.pools(), []
    for sets in pools:
        layout = ErasureLayout(sets)
        own_record = VolumeConfiguration(layout, MinioSecrets()).pools()
        if not own_record or own_record.keys() == recorded.keys():
            members.append(layout)
        elif _holds_data(layout):
            raise FatalError(
                f"MinIO last ran without the pool of {sets[0].drives[0]}, whose content may be outdated. Omit its "
                "directories, or start MinIO once with all pools"
            )
    if len(members) >= len(recorded):
        return
    active = [arguments for arguments, is_active in recorded.items() if is_active]
    count, advice = len(members), "Give the directories of all pools"
    if retired := [arguments for arguments in recorded if arguments not in active]:
        # Decommissioning leaves expired objects behind, but always moves the server's settings.
        has_settings = any(each.versions(SYSTEM_DIRECTORY, SERVER_SETTINGS) for each in members)
        count = sum(map(_holds_data, members)) if has_settings else 0
        advice += f". An empty pool counts only together with the decommissioned {' '.join(retired)}"
    if count < len(active):
        raise FatalError(
            f"MinIO had its data in {' '.join(active)}, and these directories belong to {count} of those "
            f"{len(active)}. {advice}"
        )


def _holds_data(pool: ErasureLayout) -> bool:
    folders = [(SYSTEM_DIRECTORY, "config/"), *((bucket, "") for bucket in pool.bucket_names())]
    return any(
        isinstance(found, FoundObject) and not all(each.stored.is_marker for each in found.versions)
        for bucket, folder in folders
        for found in pool.walk(bucket, folder)
    )
