"""Parses backup locations and opens the corresponding targets."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from anvil.s3.client import ObjectPath, S3Client
from anvil.s3.connection import S3Connection
from anvil.s3.endpoints import Endpoint, endpoint_from_environment, read_aliases
from anvil.s3.errors import UsageError
from anvil.s3.request_signing import Credential
from anvil_cli.s3.locations import ENVIRONMENT_ALIAS, LocalLocation, parse_location
from anvil_durability.backup.targets.base import BackupTarget, FolderTarget
from anvil_durability.backup.targets.s3 import S3Target
from control.backup_destination import BackupDestination


def parse_backup_location(text: str, environment: Mapping[str, str]) -> BackupDestination:
    """Parse `/folder`, `s3://BUCKET/FOLDER` or `ALIAS:BUCKET/FOLDER`. Raise `UsageError` if it is invalid."""
    aliases = read_aliases(environment)
    found = parse_location(text, aliases)
    if isinstance(found, LocalLocation):
        return BackupDestination(str(Path(found.path).absolute()))
    if not found.place.bucket:
        raise UsageError(f"{text!r} names no bucket: write s3://BUCKET/FOLDER or ALIAS:BUCKET/FOLDER")
    if found.alias == ENVIRONMENT_ALIAS and not environment.get("AWS_ENDPOINT_URL"):
        raise UsageError(
            f"{text} would be on this node itself: set AWS_ENDPOINT_URL and the credential of another store, or name "
            "an alias of it (`anvil alias set NAME URL`)"
        )
    endpoint = endpoint_from_environment(environment) if found.alias == ENVIRONMENT_ALIAS else aliases[found.alias]
    folder, credential = found.folder(), endpoint.credential or Credential("", "")
    return BackupDestination(
        str(folder),
        folder.place.bucket,
        folder.place.key,
        endpoint.url,
        endpoint.region,
        credential.access_key,
        credential.secret_key,
        credential.session_token,
    )


def open_target(place: BackupDestination) -> BackupTarget:
    if place.is_local:
        return FolderTarget(Path(place.text))
    return S3Target(open_store(place), ObjectPath(place.bucket, place.folder), f"{place.text.rstrip('/')}/")


def open_store(place: BackupDestination) -> S3Client:
    credential = Credential(place.access_key, place.secret_key, place.session_token) if place.access_key else None
    return S3Client(S3Connection(Endpoint(place.endpoint_url, place.endpoint_region, credential)))
