"""Reads MinIO's secrets from its variables, and opens the data keys and configuration files that they protect."""

from __future__ import annotations

import base64
import binascii
import hmac
import json
import re
import struct
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers import Cipher
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305
from cryptography.hazmat.primitives.ciphers.algorithms import ChaCha20

from anvil.s3.errors import UsageError
from anvil_cli.minio_volume.errors import USE_MINIO, MissingKmsKey, UnreadableData, parsing
from dataplane.crypto.sealed_body import SealedBodyError, open_body, open_chunks

KMS_VARIABLE: Final = "MINIO_KMS_SECRET_KEY"
_KEY_BYTES: Final = 32
_IV_BYTES: Final = 16
_NONCE_BYTES: Final = 12
_JSON_OBJECT: Final = re.compile(rb'\{\s*"\w+"\s*:')
_JSON_ESCAPES: Final = {ord(character): f"\\u{ord(character):04x}" for character in "<>&\u2028\u2029"}


@dataclass(frozen=True, slots=True)
class MinioSecrets:
    """The root credentials and the KMS key, which MinIO does not store on its volume. Unknown values are empty."""

    root_user: str = ""
    root_password: str = field(default="", repr=False)
    kms_name: str = ""
    kms_key: bytes = field(default=b"", repr=False)

    @classmethod
    def parse(cls, root_user: str, root_password: str, kms_secret_key: str) -> MinioSecrets:
        """Raises `UsageError` if the value of MINIO_KMS_SECRET_KEY is invalid."""
        name, _, encoded = kms_secret_key.partition(":")
        try:
            key = base64.b64decode(encoded, validate=True)
        except binascii.Error, ValueError:
            key = b""
        if kms_secret_key and len(key) != _KEY_BYTES:
            raise UsageError(f"{KMS_VARIABLE} must be a name, a colon and 32 bytes in Base64; use MinIO's value")
        return cls(root_user, root_password, name, key)

    def open_data_key(self, name: str, sealed: bytes, context: Mapping[str, str]) -> bytes:
        """Return a key that MinIO's KMS has sealed with its key `name`. Raises `UnreadableData`."""
        if name.removeprefix("arn:aws:kms:") != self.kms_name or not self.kms_key:
            raise MissingKmsKey(
                f"it is encrypted with the key {name!r}; set {KMS_VARIABLE} as for MinIO. If the key is in KES or "
                f"another service, {USE_MINIO}"
            )
        with parsing("its sealed key"):
            if sealed.startswith(b'{"aead"'):
                fields = json.loads(sealed)
                data, iv, nonce = (base64.b64decode(fields[each]) for each in ("bytes", "iv", "nonce"))
            else:
                end = len(sealed) - _IV_BYTES - _NONCE_BYTES
                data, iv, nonce = sealed[:end], sealed[end:-_NONCE_BYTES], sealed[-_NONCE_BYTES:]
            text = json.dumps(dict(context), sort_keys=True, separators=(",", ":"), ensure_ascii=False)
            # MinIO chooses the cipher by the processor, and only its older format records the choice.
            aes, chacha = AESGCM(hmac.digest(self.kms_key, iv, "sha256")), ChaCha20Poly1305(_hchacha(self.kms_key, iv))
            for cipher in (aes, chacha):
                try:
                    return cipher.decrypt(nonce, data, text.translate(_JSON_ESCAPES).encode())
                except InvalidTag:
                    continue
        raise MissingKmsKey(f"{KMS_VARIABLE} does not decrypt it; set the value that MinIO had when it wrote this")

    def open_configuration(self, data: bytes, context: Mapping[str, str]) -> bytes:
        """Return the JSON of a configuration file, which may be encrypted. Raises `UnreadableData`."""
        if _JSON_OBJECT.match(data):
            return data
        if data[:1] == b"\x01" and data[5:7] == b'{"':
            with parsing("its encryption"):
                end = 5 + int.from_bytes(data[1:5], "little")
                header = json.loads(data[5:end])
                key = self.open_data_key(header["keyid"], base64.b64decode(header["kmskey"]), context)
                cipher = AESGCM(key) if header["algorithm"].startswith("AES") else ChaCha20Poly1305(key)
                return open_chunks(cipher, base64.b64decode(header["nonce"]), data[end:])
        if self.root_password:
            with suppress(SealedBodyError):
                return open_body(f"{self.root_user}:{self.root_password}", data)
        raise UnreadableData(
            "it is damaged, or encrypted with MinIO's root key; set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD"
        )


def _hchacha(key: bytes, iv: bytes) -> bytes:
    """Return HChaCha20, which is the first and last row of a ChaCha20 block before its input is added."""
    block = Cipher(ChaCha20(key, iv), mode=None).encryptor().update(bytes(64))
    rows = zip(
        struct.unpack("<8I", block[:16] + block[48:]), struct.unpack("<8I", b"expand 32-byte k" + iv), strict=True
    )
    return struct.pack("<8I", *((word - added) & 0xFFFFFFFF for word, added in rows))
