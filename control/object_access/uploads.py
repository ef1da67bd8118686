"""Supports browser uploads, which send data directly to the S3 port using a presigned URL for each request.

Small files use a single request. Larger files use a multipart upload, which can retry parts and resume after a lost
connection.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Final

from anvil.s3.protocol import objects_query, read_parts, read_write_result
from control.object_access.client import DELIMITER, BucketClient, GatewayError, require_addressable
from control.object_access.previews import GENERIC_TYPES

MIB: Final = 1024 * 1024
MULTIPART_THRESHOLD_BYTES: Final = 16 * MIB
"""The size of the largest file sent in a single request, which is still cheap to retry."""
PART_BYTES: Final = 16 * MIB
MAX_PARTS: Final = 10_000
URL_SECONDS: Final = 3600
"""The lifetime of a presigned URL. A request must start within this time but may finish later."""
_PARTS_PER_PAGE: Final = 1_000


@dataclass(frozen=True, slots=True)
class BrowserUploads:
    objects: BucketClient
    endpoint: str
    """The URL at which the browser reaches the S3 port."""
    origin: str
    """The origin of the uploading page."""

    def begin(self, key: str, size: int, content_type: str) -> dict[str, Any]:
        """Start an upload. Return a presigned URL for a small file, or the upload ID and part size for a large one."""
        require_addressable(key)
        if size <= MULTIPART_THRESHOLD_BYTES:
            return self.whole(key)
        headers = {} if content_type in GENERIC_TYPES else {"content-type": content_type}
        reply = self.objects.request("POST", key, query=[("uploads", "")], headers=headers)
        return {"upload": read_write_result(reply.body).upload_id, "part_bytes": part_bytes(size)}

    def whole(self, key: str) -> dict[str, Any]:
        return {"url": self._url("PUT", key)}

    def part(self, key: str, upload_id: str, number: int) -> dict[str, Any]:
        return {"url": self._url("PUT", key, ("partNumber", str(number)), ("uploadId", upload_id))}

    def parts(self, key: str, upload_id: str) -> dict[str, Any]:
        """Return the ETags of the uploaded parts by number, or `{"gone": true}` if the upload no longer exists."""
        found: dict[int, str] = {}
        marker = "0"
        while True:
            query = [("uploadId", upload_id), ("max-parts", str(_PARTS_PER_PAGE)), ("part-number-marker", marker)]
            try:
                page, marker = read_parts(self.objects.request("GET", key, query=query).body)
            except GatewayError as refusal:
                if refusal.code == "NoSuchUpload":
                    return {"gone": True}
                raise
            found |= {part.number: part.etag for part in page}
            if not marker or len(found) >= MAX_PARTS:
                return {"parts": found}

    def finish(self, key: str, upload_id: str) -> dict[str, Any]:
        """Return a presigned URL for CompleteMultipartUpload.

        The browser sends that request itself, because it can take longer than a console request is allowed to.
        """
        return {"url": self._url("POST", key, ("uploadId", upload_id))}

    def cancel(self, key: str, upload_id: str) -> dict[str, Any]:
        try:
            self.objects.request("DELETE", key, query=[("uploadId", upload_id)])
        except GatewayError as refusal:
            if refusal.code != "NoSuchUpload":
                raise
        return {}

    def probe(self, prefix: str) -> dict[str, Any]:
        """Return a URL with which the browser can test whether the S3 port is reachable.

        It lists the open folder, which may be the only part of the bucket that the identity can access.
        """
        return {"url": self._url("GET", "", *objects_query(prefix or None, delimiter=DELIMITER, limit=1).items())}

    def _url(self, method: str, key: str, *query: tuple[str, str]) -> str:
        return self.objects.url(
            self.endpoint, method, key, query=query, origin=self.origin, expires_seconds=URL_SECONDS
        )


def part_bytes(size: int) -> int:
    """Return a part size, in whole MiB, that splits `size` bytes into at most 10,000 parts."""
    return max(PART_BYTES, -(-size // (MAX_PARTS * MIB)) * MIB)
