"""Adds up the objects, old versions and unfinished uploads of folders.

Listings are requested with `x-anvil-usage`, to which Anvil responds with sums. Other stores and older nodes ignore the
parameter and send an ordinary page, which is added up here.
"""

from __future__ import annotations

from collections import Counter
from typing import Final, NamedTuple

from anvil.s3 import protocol
from anvil.s3.bucket_requests import BucketRequests
from anvil.s3.errors import MalformedResponse, S3ResponseError
from anvil.s3.protocol import Version

Usage = Counter[str]
"""Amounts by the names in `protocol.USAGE_FIELDS`."""
Position = tuple[str, str]
"""A key and a version ID or upload ID, after which a listing continues."""
START: Final[Position] = ("", "")


class UsagePage(NamedTuple):
    amounts: list[tuple[str, Usage]]
    """Amounts by key or folder. Nothing is counted twice, so each also belongs to all folders above it."""
    next: Position | None


def enclosing_folders(name: str, prefix: str, depth: int) -> list[str]:
    """Return `prefix` and the folders below it, down to `depth` levels, that contain a key or folder."""
    folders = [prefix]
    for part in name[len(prefix) :].split("/", depth)[:-1]:
        folders.append(f"{folders[-1]}{part}/")
    return folders


def usage_of_version(version: Version) -> Usage:
    if version.is_marker:
        return Counter(deleted_objects=int(version.is_latest))
    if version.is_latest:
        return Counter(objects=1, size=version.size)
    return Counter(old_versions=1, old_versions_size=version.size)


def version_usage(objects: BucketRequests, prefix: str, depth: int, after: Position) -> UsagePage:
    query = protocol.versions_query(prefix, after=after) | _usage_query(depth, after)
    body = objects.send("GET", "", query).body
    if (sums := protocol.read_usage(body)) is not None:
        return _page(*sums, after)
    page = protocol.read_versions(body)
    if page.root_tag != "ListVersionsResult":
        raise S3ResponseError(501, "NotImplemented", "The store does not list versions.")
    amounts = [(each.key, usage_of_version(each)) for each in page.versions]
    return _page(amounts, (page.next_key, page.next_version) if page.is_truncated else None, after)


def upload_usage(objects: BucketRequests, prefix: str, depth: int, after: Position) -> UsagePage:
    body = objects.send("GET", "", protocol.uploads_query(prefix, after) | _usage_query(depth, after)).body
    if (sums := protocol.read_usage(body)) is not None:
        return _page(*sums, after)
    uploads, position = protocol.read_uploads(body)
    return _page([(key, usage_of_upload(objects, key, upload_id)) for key, upload_id, _ in uploads], position, after)


def _usage_query(depth: int, after: Position) -> dict[str, str]:
    """Ask for sums, unless an ordinary page has ended within a key."""
    return {} if after[1] else {"x-anvil-usage": str(depth)}


def _page(amounts: list[tuple[str, Usage]], position: Position | None, after: Position) -> UsagePage:
    if position in (after, START):
        raise MalformedResponse("a truncated listing does not say where it resumes")
    return UsagePage(amounts, position)


def usage_of_upload(objects: BucketRequests, key: str, upload_id: str) -> Usage:
    usage, query = Counter(uploads=1), {"uploadId": upload_id}
    while True:
        try:
            parts, marker = protocol.read_parts(objects.send("GET", key, query).body)
        except S3ResponseError as error:
            if error.http_status != 404:
                raise
            return Counter()  # The upload ended after it was listed.
        usage["uploads_size"] += sum(part.size for part in parts)
        if not marker:
            return usage
        query["part-number-marker"] = marker
