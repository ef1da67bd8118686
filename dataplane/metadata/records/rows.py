"""Converts between the engine's record types and database columns.

Absent values are NULL in the database and empty in the records. The read functions expect columns in the order of
`VERSION_FIELDS` and the other field lists.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from functools import lru_cache
from typing import Any

from dataplane.contracts.buckets import DefaultRetention, LockMode
from dataplane.contracts.checksums import SEALED_VALUE, Checksum, ChecksumAlgorithm, ChecksumType
from dataplane.contracts.objects import (
    NO_HEADERS,
    InlineBody,
    ObjectAttributes,
    ObjectHeaders,
    ObjectVersion,
    PackedBody,
    PartRecord,
)
from dataplane.contracts.seals import ObjectSeal
from dataplane.contracts.storage import BlobRecord, Encryption, ErasureProfile, TierCopy
from dataplane.erasure.profile import parse_profile
from dataplane.erasure.stripes import SEAL_BYTES
from dataplane.metadata.records.seal_column import read_seal, seal_fields

STANDARD = "STANDARD"

WRITTEN = "greatest(v.created, v.arrived)"
"""The SQL for `ObjectVersion.written` of the row `v`."""

VERSION_FIELDS = (
    "id",
    "version_id",
    "is_current",
    "size",
    "etag",
    "created",
    "delete_marker",
    "part_count",
    "content_type",
    "headers",
    "user_metadata",
    "tags",
    "checksum_algorithm",
    "checksum_value",
    "checksum_type",
    "storage_class",
    "owner",
    "retain_until",
    "lock_mode",
    "legal_hold",
    "acl",
    "seal",
    "restored_until",
    "replication",
    "pack_offset",
    "pack_checksum",
    "original_blob_id",
    "compressed_size",
    "arrived",
    "encryption_key_id",
    "wrapped_key",
    "body",
)
BLOB_FIELDS = (
    "id",
    "size",
    "k",
    "m",
    "segment_bytes",
    "stores",
    "encryption_key_id",
    "wrapped_key",
    "content_hash",
    "coded_as",
    "wanted_profile",
    "original_size",
    "storage_class",
    "tier_copy_id",
    "tier_id",
    "chunk_bytes",
)
PART_FIELDS = ("number", "size", "etag", "checksum_algorithm", "checksum_value", "checksum_type", "created")
ATTRIBUTE_FIELDS = (
    "content_type",
    "headers",
    "user_metadata",
    "tags",
    "storage_class",
    "owner",
    "retain_until",
    "lock_mode",
    "legal_hold",
    "acl",
    "seal",
)

DEFAULT_RETENTION_FIELDS = ("default_lock_mode", "default_lock_days", "default_lock_years")
"""The columns of the bucket state row that hold the default retention."""


def read_default_retention(row: Sequence[Any]) -> DefaultRetention | None:
    """Build the default retention from a row of DEFAULT_RETENTION_FIELDS, or return None if there is none."""
    mode, days, years = row
    return None if mode is None else DefaultRetention(LockMode(mode), days or 0, years or 0)


def read_version(bucket_id: int, key: str, row: Sequence[Any]) -> ObjectVersion:
    """Build a version from a row of VERSION_FIELDS followed by BLOB_FIELDS, which describe its blob or pack if any."""
    (
        row_id, version_id, is_current, size, etag, created, delete_marker, part_count, content_type, headers,
        user_metadata, tags, checksum_algorithm, checksum_value, checksum_type, storage_class, owner, retain_until,
        lock_mode, legal_hold, acl, seal, restored_until, replication, pack_offset, pack_checksum, original_blob_id,
        compressed_size, arrived, key_id, wrapped_key, body, blob_id,
    ) = row[: len(VERSION_FIELDS) + 1]  # fmt: skip
    encryption = Encryption(key_id, wrapped_key) if key_id is not None else None
    blob, packed = read_blob(row[len(VERSION_FIELDS) :]) if blob_id is not None else None, None
    if blob is not None and pack_offset is not None:
        length = (compressed_size or size) + (0 if encryption is None else SEAL_BYTES)
        packed = PackedBody(blob, pack_offset, length, pack_checksum, encryption, original_blob_id, compressed_size)
    return ObjectVersion(
        bucket_id,
        key,
        version_id,
        size,
        etag,
        created,
        is_current,
        delete_marker,
        read_headers(content_type, headers),
        user_metadata or {},
        tags or {},
        read_checksum(checksum_algorithm, checksum_value, checksum_type) if checksum_algorithm else None,
        storage_class or STANDARD,
        owner or "",
        part_count,
        retain_until,
        lock_mode or "",
        legal_hold,
        InlineBody(body, encryption, compressed_size) if body is not None else None,
        blob if packed is None else None,
        (),
        row_id,
        None if seal is None else read_seal(seal),
        acl=acl or "",
        replication=replication or "",
        restored_until=restored_until,
        packed=packed,
        compressed_size=compressed_size,
        arrived=arrived,
    )


def read_blob(row: Sequence[Any]) -> BlobRecord:
    """Build a `BlobRecord` from a row of BLOB_FIELDS."""
    (
        blob_id, size, k, m, segment_bytes, stores, key_id, wrapped_key, content_hash, coded_as, wanted, original_size,
        storage_class, copy_id, tier_id, chunk_bytes,
    ) = row  # fmt: skip
    return BlobRecord(
        blob_id,
        size,
        ErasureProfile(k, m),
        segment_bytes,
        tuple(stores),
        Encryption(key_id, wrapped_key) if key_id is not None else None,
        content_hash or b"",
        coded_as,
        parse_profile(wanted) if wanted is not None else None,
        original_size,
        storage_class,
        None if copy_id is None else TierCopy(copy_id, tier_id),
        chunk_bytes or 0,
    )


def read_part(row: Sequence[Any]) -> PartRecord:
    """Build a `PartRecord` from a row of PART_FIELDS followed by BLOB_FIELDS."""
    number, size, etag, checksum_algorithm, checksum_value, checksum_type, created = row[: len(PART_FIELDS)]
    return PartRecord(
        number,
        size,
        etag,
        read_blob(row[len(PART_FIELDS) :]),
        read_checksum(checksum_algorithm, checksum_value, checksum_type),
        created,
    )


def read_attributes(row: Sequence[Any]) -> ObjectAttributes:
    """Build `ObjectAttributes` from a row of ATTRIBUTE_FIELDS."""
    (
        content_type, headers, user_metadata, tags, storage_class, owner, retain_until, lock_mode, legal_hold, acl,
        seal,
    ) = row  # fmt: skip
    return ObjectAttributes(
        read_headers(content_type, headers),
        user_metadata or {},
        tags or {},
        storage_class or STANDARD,
        owner or "",
        retain_until,
        lock_mode or "",
        legal_hold,
        acl or "",
        None if seal is None else read_seal(seal),
    )


def read_headers(content_type: str | None, others: Mapping[str, str] | None) -> ObjectHeaders:
    if others:
        return ObjectHeaders(content_type=content_type or "", **others)
    return _headers_of_type(content_type) if content_type else NO_HEADERS


@lru_cache(maxsize=64)
def _headers_of_type(content_type: str) -> ObjectHeaders:
    return ObjectHeaders(content_type)


def read_checksum(algorithm: str | None, value: str | None, kind: str | None) -> Checksum | None:
    if algorithm is None:
        return None
    # A NULL value must be derived from the parts' checksums, which requires the object's key.
    value = SEALED_VALUE if value is None else value
    return Checksum(ChecksumAlgorithm(algorithm), value, ChecksumType(kind) if kind else ChecksumType.FULL_OBJECT)


def other_headers(headers: ObjectHeaders) -> str | None:
    """Return the headers other than Content-Type as JSON, or None if none are set."""
    if headers == _headers_of_type(headers.content_type):
        return None
    return json_or_none({name: value for name, value in asdict(headers).items() if value and name != "content_type"})


_encode_json = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode


def json_or_none(mapping: Mapping[str, Any]) -> str | None:
    return _encode_json(dict(mapping)) if mapping else None


def seal_or_none(seal: ObjectSeal | None) -> str | None:
    return None if seal is None else json_or_none(seal_fields(seal))


def storage_class_or_none(storage_class: str) -> str | None:
    return None if storage_class == STANDARD else storage_class


def checksum_type_or_none(checksum: Checksum | None) -> str | None:
    return None if checksum is None or checksum.type is ChecksumType.FULL_OBJECT else checksum.type.value


def attribute_parameters(attributes: ObjectAttributes) -> dict[str, Any]:
    """Return the query parameters for ATTRIBUTE_FIELDS. JSON values are text that the statement must cast."""
    return {
        "content_type": attributes.headers.content_type or None,
        "headers": other_headers(attributes.headers),
        "user_metadata": json_or_none(attributes.user_metadata),
        "tags": json_or_none(attributes.tags),
        "storage_class": storage_class_or_none(attributes.storage_class),
        "owner": attributes.owner or None,
        "retain_until": attributes.retain_until,
        "lock_mode": attributes.lock_mode or None,
        "legal_hold": attributes.legal_hold,
        "acl": attributes.acl or None,
        "seal": seal_or_none(attributes.seal),
    }


def checksum_parameters(checksum: Checksum | None) -> dict[str, Any]:
    return {
        "checksum_algorithm": checksum.algorithm.value if checksum else None,
        "checksum_value": checksum.value if checksum and checksum.value != SEALED_VALUE else None,
        "checksum_type": checksum_type_or_none(checksum),
    }
