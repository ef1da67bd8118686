"""The `anvil stat` command, which prints the properties of objects and buckets."""

from __future__ import annotations

from argparse import Namespace
from typing import Any, Final

from anvil.s3.errors import CommandFailed, FatalError, NotFoundError, S3ResponseError, UsageError
from anvil.s3.protocol import read_document
from anvil_cli.names import escape_unprintable
from anvil_cli.output import iso_time
from anvil_cli.patterns import NameFilter
from anvil_cli.s3.locations import RemoteLocation
from anvil_cli.session import CommandSession

_HEADERS: Final = {
    "content_type": "content-type",
    "content_encoding": "content-encoding",
    "content_disposition": "content-disposition",
    "content_language": "content-language",
    "cache_control": "cache-control",
    "expires": "expires",
    "version_id": "x-amz-version-id",
    "storage_class": "x-amz-storage-class",
    "encryption": "x-amz-server-side-encryption",
    "encryption_key": "x-amz-server-side-encryption-aws-kms-key-id",
    "retention_mode": "x-amz-object-lock-mode",
    "retain_until": "x-amz-object-lock-retain-until-date",
    "legal_hold": "x-amz-object-lock-legal-hold",
    "replication": "x-amz-replication-status",
    "expiration": "x-amz-expiration",
    "restore": "x-amz-restore",
    "tag_count": "x-amz-tagging-count",
}
_HEADER_GROUPS: Final = {"checksum": "x-amz-checksum-", "metadata": "x-amz-meta-"}
_BUCKET_SETTINGS: Final = (
    ("versioning", "versioning", "Status"),
    ("object_lock", "object-lock", "ObjectLockEnabled"),
    ("encryption", "encryption", ".//SSEAlgorithm"),
)
"""The output field, the subresource and the XML element of each setting."""


def stat(session: CommandSession, arguments: Namespace, name_filter: NameFilter) -> None:
    locations = [session.parse_bucket(text) for text in arguments.places]
    if arguments.version_id and (len(locations) > 1 or not locations[0].place.key):
        raise UsageError("--version-id needs exactly one object: write s3://BUCKET/KEY")
    for location in locations:
        try:
            if location.place.key:
                fields = _object_fields(session, location, arguments.version_id)
            else:
                fields = _bucket_fields(session, location)
        except FatalError:
            raise
        except CommandFailed as error:
            session.output.failure(str(location), error)
        else:
            session.output.result(_as_text(fields) + ("\n" if len(locations) > 1 else ""), **fields)


def _object_fields(session: CommandSession, location: RemoteLocation, version_id: str) -> dict[str, Any]:
    if not version_id:
        location, _ = session.find(location)
    try:
        found, reply = session.store(location).head(location.place, version_id)
    except S3ResponseError as error:
        if not version_id or error.http_status not in (400, 404, 405):
            raise
        problem = "is a delete marker" if error.http_status == 405 else f"cannot be read ({error})"
        raise CommandFailed(f"version {version_id!r} {problem}; `anvil ls --versions` lists the versions") from error
    fields = {"name": str(location), "size": found.size, "modified": iso_time(found.modified), "etag": found.etag}
    headers = {name.lower(): value for name, value in reply.headers.items()}
    groups = {
        field: {name.removeprefix(prefix): value for name, value in headers.items() if name.startswith(prefix)}
        for field, prefix in _HEADER_GROUPS.items()
    }
    return {**fields, **{field: headers[name] for field, name in _HEADERS.items() if name in headers}, **groups}


def _bucket_fields(session: CommandSession, location: RemoteLocation) -> dict[str, Any]:
    connection, path = session.store(location).connection, f"/{location.place.bucket}"
    fields = {"name": str(location)}
    try:
        if region := connection.request("HEAD", path).header("x-amz-bucket-region"):
            fields["region"] = region
    except NotFoundError as error:
        session.store(location).explain_absence(location.place)
        raise CommandFailed("there is no such bucket; `anvil ls` lists the buckets") from error
    for field, subresource, element in _BUCKET_SETTINGS:
        try:
            document = read_document(connection.request("GET", path, {subresource: ""}).body)
            fields[field] = document.findtext(element) or "not configured"
        except NotFoundError:
            fields[field] = "not configured"
        except S3ResponseError as error:
            if error.http_status not in (403, 501):
                raise
            fields[field] = f"unknown ({error.code})"
    return fields


def _as_text(fields: dict[str, Any]) -> str:
    lines = []
    for field, value in fields.items():
        values = [f"{name}={each}" for name, each in value.items()] if isinstance(value, dict) else [value]
        lines += [escape_unprintable(f"{field.replace('_', ' '):<20} {each}") for each in values]
    return "\n".join(lines)
