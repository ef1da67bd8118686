"""Records what a store serves and what each key may do there."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from botocore.exceptions import BotoCoreError, ClientError

from anvil_cli.minio_volume.layout import Finding
from anvil_cli.minio_volume.source import MinioVolume
from tests.support.programs.minio_access import Probe
from tests.support.programs.minio_volumes import OBJECT_FIELDS, add_content_md5, bucket_settings
from tests.support.s3_node import App

RIGHTS_BUCKET = "rights"
"""A private bucket with the objects `a/file` and `b/file`, which no step changes."""
_PROBES = (
    Probe("GET", f"/{RIGHTS_BUCKET}?list-type=2"),
    *(Probe("GET", f"/{RIGHTS_BUCKET}/{folder}/file") for folder in "ab"),
    *(Probe("DELETE", f"/{RIGHTS_BUCKET}/{folder}/absent") for folder in "ab"),
)
UNREADABLE = "unreadable"


class ServedVersion(NamedTuple):
    id: str
    modified: int
    etag: str = ""
    digest: str = ""
    """The SHA-256 of the content, `UNREADABLE`, or "" for a delete marker."""
    tags: tuple[tuple[str, str], ...] = ()
    headers: str = ""

    @property
    def write(self) -> tuple[str, int, str, str]:
        """The fields that never change."""
        return self.id, self.modified, self.etag, self.digest


ObjectName = tuple[str, str]
ServedObjects = dict[ObjectName, tuple[ServedVersion, ...]]
"""The versions by bucket and key. The latest comes first, and the others are sorted by ID."""


@dataclass(frozen=True)
class StoreState:
    objects: ServedObjects
    settings: dict[str, list[Any]]
    public_buckets: set[str]
    rights: dict[tuple[str, str], list[str]]
    """The allowed requests for each access key and secret."""


def plain_client(root: App) -> Any:
    """Return a client that sends a checksum only on request, and that the old MinIO accepts."""
    s3 = root.s3(request_checksum_calculation="when_required", response_checksum_validation="when_required")
    s3.meta.events.register("before-call.s3", add_content_md5)
    return s3


def observe(root: App, credentials: Iterable[tuple[str, str]]) -> StoreState:
    s3, state = plain_client(root), StoreState({}, {}, set(), {})
    for bucket in (each["Name"] for each in s3.list_buckets()["Buckets"]):
        state.settings[bucket] = bucket_settings(s3, bucket)
        if Probe("GET", f"/{bucket}?list-type=2").is_allowed(App(root.url, root.region)):
            state.public_buckets.add(bucket)
        for each in sorted(listed_versions(s3, bucket), key=lambda each: (not each["IsLatest"], each["VersionId"])):
            name = (bucket, each["Key"])
            state.objects[name] = (*state.objects.get(name, ()), _read_version(s3, bucket, each))
    for access_key, secret in credentials:
        app = replace(root, access_key=access_key, secret_key=secret)
        state.rights[access_key, secret] = [f"{each.method} {each.url}" for each in _PROBES if each.is_allowed(app)]
    s3.close()
    return state


def listed_versions(s3: Any, bucket: str) -> Iterator[dict[str, Any]]:
    for page in s3.get_paginator("list_object_versions").paginate(Bucket=bucket):
        yield from (*page.get("Versions", ()), *page.get("DeleteMarkers", ()))


def read_volume(volume: MinioVolume) -> ServedObjects:
    """Return the versions that the import finds in MinIO's files, without their headers."""
    found: dict[ObjectName, list[ServedVersion]] = {}
    for bucket in volume.bucket_names():
        for each in volume.scan(bucket):
            if isinstance(each, Finding):
                assert not each.is_loss, (bucket, each)
                continue
            digest = "" if each.is_marker else hashlib.sha256(volume.reader(each).whole()[1]).hexdigest()
            tags = volume.attributes(each, has_object_lock=False).tags
            version = ServedVersion(each.version_id, int(each.modified.timestamp()), each.etag, digest, tags)
            found.setdefault((bucket, each.place.key), []).append(version)
    return {name: (latest, *sorted(others)) for name, (latest, *others) in found.items()}


def _read_version(s3: Any, bucket: str, listed: dict[str, Any]) -> ServedVersion:
    version = ServedVersion(listed["VersionId"], int(listed["LastModified"].timestamp()))
    if "Size" not in listed:
        return version
    place = {"Bucket": bucket, "Key": listed["Key"], "VersionId": version.id}
    try:
        digest = hashlib.sha256(s3.get_object(**place)["Body"].read()).hexdigest()
    except (BotoCoreError, ClientError) as error:
        return version._replace(digest=UNREADABLE, headers=str(error))
    reply = s3.head_object(**place, ChecksumMode="ENABLED")
    headers = {name: reply[name] for name in OBJECT_FIELDS if name in reply and name != "TagCount"}
    headers["SSEKMSKeyId"] = "SSEKMSKeyId" in headers
    headers["HasLegalHold"] = headers.pop("ObjectLockLegalHoldStatus", "OFF") == "ON"  # OFF is the same as no hold.
    for name in ("ChecksumCRC32", "ChecksumSHA1", "ChecksumSHA256"):
        # MinIO's copy of a multipart object has one part, but keeps the checksum of the former parts.
        if name in reply and ("-" not in reply[name] or "-" in reply["ETag"]):
            headers[name] = reply[name]
    tags = tuple(sorted((tag["Key"], tag["Value"]) for tag in s3.get_object_tagging(**place)["TagSet"]))
    text = " ".join(f"{name}={value}" for name, value in headers.items())
    return version._replace(etag=reply["ETag"].strip('"'), digest=digest, tags=tags, headers=text)
