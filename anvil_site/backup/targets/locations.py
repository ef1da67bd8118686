"""Parses backup locations and opens the corresponding targets."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from anvil.s3.connection import Connection
from anvil.s3.endpoints import Endpoint, endpoint_of_environment, read_aliases
from anvil.s3.errors import UsageMistaken
from anvil.s3.request_signing import Credential
from anvil_cli.s3.client import Place, Store
from anvil_cli.s3.locations import ENVIRONMENT, Local, location
from anvil_site.backup.targets.base import FolderTarget, Target
from anvil_site.backup.targets.s3 import S3Target
from control.backup_destination import BackupPlace


def parse_place(text: str, environment: Mapping[str, str]) -> BackupPlace:
    """Parse `/folder`, `s3://BUCKET/FOLDER` or `ALIAS:BUCKET/FOLDER`. Raise `UsageMistaken` if it is invalid."""
    aliases = read_aliases(environment)
    found = location(text, aliases)
    if isinstance(found, Local):
        return BackupPlace(str(Path(found.path).absolute()))
    if not found.place.bucket:
        raise UsageMistaken(f"{text!r} names no bucket: write s3://BUCKET/FOLDER or ALIAS:BUCKET/FOLDER")
    if found.alias == ENVIRONMENT and not environment.get("AWS_ENDPOINT_URL"):
        raise UsageMistaken(
            f"{text} would be on this node itself: set AWS_ENDPOINT_URL and the credential of another store, or name "
            "an alias of it (`anvil alias set NAME URL`)"
        )
    endpoint = endpoint_of_environment(environment) if found.alias == ENVIRONMENT else aliases[found.alias]
    folder, credential = found.folder(), endpoint.credential or Credential("", "")
    return BackupPlace(
        str(folder),
        folder.place.bucket,
        folder.place.key,
        endpoint.url,
        endpoint.region,
        credential.access_key,
        credential.secret_key,
        credential.session_token,
    )


def target_at(place: BackupPlace) -> Target:
    if place.is_local:
        return FolderTarget(Path(place.text))
    credential = Credential(place.access_key, place.secret_key, place.session_token) if place.access_key else None
    store = Store(Connection(Endpoint(place.endpoint_url, place.endpoint_region, credential)))
    return S3Target(store, Place(place.bucket, place.folder), f"{place.text.rstrip('/')}/")
