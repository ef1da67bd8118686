"""Workloads for multipart uploads and server-side copies of large objects."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from benchmarks.bench.cells import UNHURRIED_SECONDS, Body
from benchmarks.bench.loadgen import Driver, Request
from benchmarks.workloads.versions import Version

PART_BYTES = 64 << 20
"""A 5 GiB object has 80 parts of this size. boto3 uses 8 MiB, and most other clients use more."""
CLIENTS = 4


def upload(  # noqa: PLR0917
    version: Version, driver: Driver, body: Body, key: str, size: int, part_bytes: int = PART_BYTES
) -> None:
    """Upload an object of `size` bytes in parts. Each part is a prefix of `body`."""
    target = version.target
    begun = version.s3.create_multipart_upload(Bucket=target.bucket, Key=key)["UploadId"]
    count, digest = size // part_bytes, body.sha256(part_bytes)

    def head(number: int) -> bytes:
        query = {"partNumber": str(number), "uploadId": begun}
        return target.head("PUT", key, query=query, body_bytes=part_bytes, body_sha256=digest)

    requests = [Request(head(number), part_bytes) for number in range(1, count + 1)]
    outcome = driver.run(
        target, requests, clients=CLIENTS, seconds=UNHURRIED_SECONDS, most=count, wrap=False, body=body.path
    )
    assert outcome.requests == count, outcome
    complete(version, key, begun)


def complete(version: Version, key: str, upload_id: str) -> None:
    named = {"Bucket": version.target.bucket, "Key": key, "UploadId": upload_id}
    pages = version.s3.get_paginator("list_parts").paginate(**named)
    parts = [{"PartNumber": part["PartNumber"], "ETag": part["ETag"]} for page in pages for part in page["Parts"]]
    version.s3.complete_multipart_upload(**named, MultipartUpload={"Parts": parts})


class Copies:
    """Copies an object in several ways, and deletes each copy immediately."""

    def __init__(self, version: Version, key: str, size: int) -> None:
        self._s3: Any = version.s3
        self._version = version
        self._size = size
        self._bucket = version.target.bucket
        self._source = {"Bucket": self._bucket, "Key": key}

    def ways(self) -> dict[str, Callable[[], None]]:
        return {
            "CopyObject": self.whole,
            "CopyObject that adds a SHA-256": self.with_checksum,
            "UploadPartCopy of the source's parts": self.parts,
            "UploadPartCopy of other ranges": self.other_ranges,
        }

    def whole(self) -> None:
        self._s3.copy_object(CopySource=self._source, Bucket=self._bucket, Key="copy")
        self._s3.delete_object(Bucket=self._bucket, Key="copy")

    def with_checksum(self) -> None:
        self._s3.copy_object(CopySource=self._source, Bucket=self._bucket, Key="copy", ChecksumAlgorithm="SHA256")
        self._s3.delete_object(Bucket=self._bucket, Key="copy")

    def parts(self) -> None:
        begun = self._begin()
        for number, start in enumerate(range(0, self._size, PART_BYTES), 1):
            self._copy_part(begun, number, start)
        complete(self._version, "copy", begun)
        self._s3.delete_object(Bucket=self._bucket, Key="copy")

    def other_ranges(self) -> None:
        """Copy ranges that straddle the source's parts. Each replaces the previous one to save disk space."""
        begun = self._begin()
        for start in range(PART_BYTES // 2, self._size - PART_BYTES, PART_BYTES):
            self._copy_part(begun, 1, start)
        self._s3.abort_multipart_upload(Bucket=self._bucket, Key="copy", UploadId=begun)

    def _begin(self) -> str:
        return str(self._s3.create_multipart_upload(Bucket=self._bucket, Key="copy")["UploadId"])

    def _copy_part(self, upload_id: str, number: int, start: int) -> None:
        self._s3.upload_part_copy(
            CopySource=self._source,
            CopySourceRange=f"bytes={start}-{start + PART_BYTES - 1}",
            Bucket=self._bucket,
            Key="copy",
            UploadId=upload_id,
            PartNumber=number,
        )
