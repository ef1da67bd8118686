"""Decrypts objects, which MinIO stores as packages of the DARE format (https://github.com/minio/sio)."""

from __future__ import annotations

import base64
import hmac
import json
import posixpath
from collections.abc import Iterable, Iterator
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305

from anvil_cli.minio_volume.errors import MOUNT_DRIVES, USE_MINIO, UnreadableData, parsing, require
from anvil_cli.minio_volume.keys import MinioSecrets
from anvil_cli.minio_volume.metadata import StoredVersion
from anvil_cli.minio_volume.streams import BlockStream

PAYLOAD_BYTES: Final = 1 << 16
_HEADER_BYTES: Final = 16
_TAG_BYTES: Final = 16
PACKAGE_BYTES: Final = _HEADER_BYTES + PAYLOAD_BYTES + _TAG_BYTES
SSE_S3, SSE_KMS, SSE_C = "SSE-S3", "SSE-KMS", "SSE-C"
_VERSION: Final = 0x20
_SEAL_ALGORITHM: Final = "DAREv2-HMAC-SHA256"
_PREFIX: Final = "server-side-encryption-"
_SEALED_KEYS: Final = {SSE_S3: "s3-sealed-key", SSE_KMS: "kms-sealed-key", SSE_C: "sealed-key"}


def encryption_of(version: StoredVersion) -> str:
    """Return `SSE_S3`, `SSE_KMS`, `SSE_C`, or "" for an object that is not encrypted."""
    return next((kind for kind, name in _SEALED_KEYS.items() if _PREFIX + name in version.internal), "")


def kms_key_name(version: StoredVersion) -> str:
    return _field(version, "s3-kms-key-id").decode(errors="replace")


def plaintext_size(stored: int) -> int:
    return max(0, stored - -(-stored // PACKAGE_BYTES) * (PACKAGE_BYTES - PAYLOAD_BYTES))


def object_key(version: StoredVersion, bucket: str, key: str, secrets: MinioSecrets) -> bytes:
    """Return the key of an encrypted version. Raises `UnreadableData`."""
    kind = encryption_of(version)
    if kind == SSE_C:
        raise UnreadableData("only its owner has its SSE-C key; download it from MinIO with that key, and upload it")
    if _field(version, "seal-algorithm") != _SEAL_ALGORITHM.encode():
        raise UnreadableData(f"its encryption has an unknown format; {USE_MINIO}")
    path = posixpath.normpath(f"{bucket}/{key}")
    with parsing("its encryption"):
        names = ("iv", _SEALED_KEYS[kind], "s3-kms-sealed-key", "context")
        iv, sealed, sealed_data_key, context = (base64.b64decode(_field(version, name)) for name in names)
        data_key = secrets.open_data_key(
            kms_key_name(version), sealed_data_key, {bucket: path} | (json.loads(context or b"{}") or {})
        )
        return decrypt_value(derive_key(data_key, iv + f"{kind}{_SEAL_ALGORITHM}{path}".encode()), sealed)


def derive_key(key: bytes, purpose: bytes) -> bytes:
    return hmac.digest(key, purpose, "sha256")


def decrypt_value(key: bytes, data: bytes) -> bytes:
    return b"".join(decrypt(key, [data]))


def decrypt(key: bytes, blocks: Iterable[bytes], number: int = 0) -> Iterator[bytes]:
    """Yield the authenticated payload of each package, of which the first has this number. Raises `UnreadableData`."""
    stream, ciphers = BlockStream(blocks), (AESGCM(key), ChaCha20Poly1305(key))
    while header := stream.read(_HEADER_BYTES):
        sealed = stream.read(int.from_bytes(header[2:4], "little") + 1 + _TAG_BYTES)
        with parsing("its encrypted data"):
            require(header[0] == _VERSION and len(header) == _HEADER_BYTES)
            nonce = header[4:12] + (int.from_bytes(header[12:], "little") ^ number).to_bytes(4, "little")
            try:
                payload = ciphers[header[1]].decrypt(nonce, sealed, header[:4])
            except InvalidTag:
                raise UnreadableData(f"its encrypted data is damaged; {MOUNT_DRIVES}") from None
        yield payload
        number += 1


def _field(version: StoredVersion, name: str) -> bytes:
    return version.internal.get(_PREFIX + name, b"")
