"""Checks an object's content against the stored ETags and checksums of the object and its parts.

ETags that are not MD5s and absent checksums are skipped. So are encrypted checksums, which can be read only with the
object's key (`dataplane.crypto.object_keys`).
"""

from __future__ import annotations

import base64
import hashlib
import re
from collections.abc import Sequence

from dataplane.checksums import Md5Digest, RunningDigest, new_digest
from dataplane.contracts.checksums import Checksum, ChecksumType
from dataplane.ports import Digest

_MD5 = re.compile(r"[0-9a-f]{32}")
_MD5_OF_PARTS = re.compile(r"[0-9a-f]{32}-[0-9]+")


class ContentCheck:
    """A content check for one object or part. Feed the data to `digests`, then call `fault`."""

    def __init__(self, etag: str, checksum: Checksum | None) -> None:
        self._etag = etag if _MD5.fullmatch(etag) else ""
        checksum = _readable(checksum)
        self._checksum = checksum if checksum is not None and checksum.type is ChecksumType.FULL_OBJECT else None
        self._md5 = Md5Digest() if self._etag else None
        self._running = new_digest(self._checksum.algorithm) if self._checksum else None

    @property
    def digests(self) -> list[Digest]:
        return [digest for digest in (self._md5, self._running) if digest is not None]

    def fault(self) -> str:
        """Describe the mismatch with the stored ETag or checksum, or return "" if there is none."""
        if self._md5 is not None and self._md5.hexdigest() != self._etag:
            return f"the bytes do not match their ETag {self._etag}"
        if self._running is not None and self._checksum is not None and _base64(self._running) != self._checksum.value:
            return f"the bytes do not match their {self._checksum.algorithm.value} {self._checksum.value}"
        return ""


class MultipartCheck:
    """A check of a multipart object's ETag and checksum, computed from those of its parts or from the full content."""

    def __init__(self, etag: str, checksum: Checksum | None) -> None:
        self._etag = etag if _MD5_OF_PARTS.fullmatch(etag) else ""
        checksum = self._checksum = _readable(checksum)
        self._md5 = hashlib.md5(usedforsecurity=False)
        self._composite = checksum is not None and checksum.type is ChecksumType.COMPOSITE
        self._running = new_digest(checksum.algorithm) if checksum is not None else None
        self._parts = 0

    @property
    def digests(self) -> Sequence[Digest]:
        """The digests that must be fed the content of all parts, in order."""
        return [self._running] if self._running is not None and not self._composite else []

    def add(self, etag: str, checksum: Checksum | None) -> None:
        self._parts += 1
        if _MD5.fullmatch(etag):
            self._md5.update(bytes.fromhex(etag))
        else:
            self._etag = ""
        if not self._composite or self._running is None or self._checksum is None:
            return
        if checksum is None or checksum.algorithm is not self._checksum.algorithm:
            self._running = None
        else:
            self._running.update(base64.b64decode(checksum.value))

    def fault(self) -> str:
        if self._etag and f"{self._md5.hexdigest()}-{self._parts}" != self._etag:
            return f"the parts do not make the ETag {self._etag}"
        if self._running is None or self._checksum is None:
            return ""
        value = _base64(self._running) + (f"-{self._parts}" if self._composite else "")
        if value != self._checksum.value:
            return f"the bytes do not match their {self._checksum.algorithm.value} {self._checksum.value}"
        return ""


def _readable(checksum: Checksum | None) -> Checksum | None:
    return None if checksum is None or checksum.sealed else checksum


def _base64(running: RunningDigest) -> str:
    return base64.b64encode(running.digest()).decode()
