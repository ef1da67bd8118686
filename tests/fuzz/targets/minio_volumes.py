"""The files of MinIO's volumes: metadata, compressed and encrypted content, and the C code that reads them."""

from __future__ import annotations

import base64
import io
import json
from collections.abc import Iterator, Sequence
from contextlib import suppress

import xxhash

from anvil.s3.client import ObjectPath
from anvil_cli.minio_volume import s2
from anvil_cli.minio_volume.configuration import VolumeConfiguration
from anvil_cli.minio_volume.content import VolumeObject
from anvil_cli.minio_volume.errors import UnreadableData
from anvil_cli.minio_volume.extension import NATIVE
from anvil_cli.minio_volume.highway_hash import python_digest, shard_digest
from anvil_cli.minio_volume.identities import read_identities
from anvil_cli.minio_volume.keys import MinioSecrets
from anvil_cli.minio_volume.layout import FoundObject, ReadableVersion
from anvil_cli.minio_volume.metadata import (
    DriveEntry,
    StoredPart,
    StoredVersion,
    parse_fs_json,
    parse_xl_json,
    parse_xl_meta,
)
from anvil_cli.minio_volume.server_settings import read_server_settings
from tests.fuzz.target import Target

_SECRETS = MinioSecrets.parse("", "", f"my-key:{base64.b64encode(bytes(range(32))).decode()}")
_PLACE = ObjectPath("logs", "s3/1.log")
_FS_JSON = {
    "meta": {"etag": "0" * 32, "X-Minio-Internal-compression": "golang/snappy/LZ77", "x-amz-tagging": "a=b"},
    "parts": [{"number": 1, "size": 9, "actualSize": 20}, {"number": 3, "size": 1, "actualSize": 5}],
}
_XL_JSON = _FS_JSON | {
    "stat": {"size": 10, "modTime": "2019-03-01T13:27:29.314097435Z"},
    "erasure": {"data": 2, "parity": 2, "blockSize": 1024, "index": 4, "checksum": [{"algorithm": "highwayhash256S"}]},
}
_ELEMENTS = b"\x0cabcd\x05\x04\x15\x00\x03\x0a\x02\x00\xf0\x01xy\x07\x01\x00\x00\x00\x19\x00\x01\x00"
"""A block with each kind of literal, copy and repetition."""


def run_xl_meta(data: bytes) -> None:
    for variant in (data, _with_checksum(data)):
        with suppress(UnreadableData):
            for entry in parse_xl_meta(io.BytesIO(variant)):
                _describe(entry, variant)


def run_json(data: bytes) -> None:
    with suppress(UnreadableData):
        _describe(parse_xl_json(data), data)
    with suppress(UnreadableData):
        _describe(DriveEntry(parse_fs_json(data, 10, 0)), data)


def run_codecs(data: bytes) -> None:
    """The C code must agree with the Python code."""
    assert shard_digest(data[:200]) == python_digest(data[:200])
    with suppress(UnreadableData):
        for _ in s2.decompress([data[:7], data[7:]]):
            pass
    size, elements = int.from_bytes(data[:2]), data[2:]
    assert NATIVE is None or NATIVE.expand_block(elements, size) == s2.python_expand(elements, size)


def run_configuration(data: bytes) -> None:
    configuration = VolumeConfiguration(_SameEverywhere(data), _SECRETS)
    with suppress(UnreadableData):
        configuration.pools()
    with suppress(UnreadableData):
        read_identities(configuration, _SECRETS)
    with suppress(UnreadableData):
        settings = read_server_settings(configuration, {})
        settings.has_provider("ldap")
        list(settings.omitted())
    for read in (configuration.bucket_settings, configuration.unknown_bucket_fields):
        with suppress(UnreadableData):
            read("logs")


class _SameEverywhere:
    """A layout in which every file has the same content."""

    def __init__(self, data: bytes) -> None:
        self._version = ReadableVersion(
            StoredVersion("null", 0, parts=(StoredPart(1, len(data), 0),)), lambda *_: iter([data])
        )

    def bucket_names(self) -> list[str]:
        return []

    def versions(self, bucket: str, key: str) -> Sequence[ReadableVersion]:
        return [self._version]

    def walk(self, bucket: str, folder: str = "") -> Iterator[FoundObject]:
        return (FoundObject(f"{folder}name/{file}", [self._version]) for file in ("identity.json", "policy.json"))


def _with_checksum(data: bytes) -> bytes:
    """Correct the checksum of an `xl.meta`, so that mutations reach the parser behind it."""
    end = 13 + int.from_bytes(data[9:13])
    return data[:end] + b"\xce" + xxhash.xxh64_digest(data[13:end])[4:] + data[end + 5 :]


def _describe(entry: DriveEntry, file: bytes) -> None:
    offset, length = entry.inline or (0, len(file))
    stored = file[offset + 32 : offset + length]
    found = VolumeObject(_PLACE, ReadableVersion(entry.version, lambda _, start: iter([stored[start:]])), _SECRETS)
    assert found.size >= 0 and found.stored.modified and found.etag.isascii()
    found.attributes()
    for value in found.headers().values():
        assert b"\n" not in value.encode()
    assert sum(map(len, found.read(0, found.size))) == found.size


TARGETS = (
    Target(
        "minio_xl_meta",
        run_xl_meta,
        list,
        (b"\xc0", b"\xff", b"\xdc\x27\x10", b"\xcf" + b"\xff" * 8, b"\xcb", b"\x91" * 40),
    ),
    Target(
        "minio_json",
        run_json,
        lambda: [json.dumps(each).encode() for each in (_FS_JSON, _XL_JSON)],
        (b"null", b"-1", b"1e999", b"\\ud800", b"\\n", b"[[[[", b"9999-12-31T23:59:59-23:00", b"true"),
    ),
    Target(
        "minio_codecs",
        run_codecs,
        lambda: [(288).to_bytes(2) + _ELEMENTS, b"\xff\x06\x00\x00S2sTwO\x00\x1f\x00\x00abcd\xa0\x02" + _ELEMENTS],
    ),
    Target(
        "minio_configuration",
        run_configuration,
        lambda: [
            b'{"credentials":{"secretKey":"s","parentUser":"a","sessionToken":"e30.e30."},"identity_ldap":{"_":[]}}',
            b"\x01\x00\x01\x00\x82\xa3pls\x91\x81\xa2cl\xa1d\xafQuotaConfigJSON\xc4\x02{}",
        ],
        (b"null", b"[]", b"\xc0", b"\x90"),
    ),
)
