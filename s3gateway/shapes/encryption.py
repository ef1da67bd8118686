"""Parses and validates the server-side encryption headers, including SSE-C keys."""

from __future__ import annotations

import base64
import binascii
import hashlib
import json
from collections.abc import Mapping
from typing import Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.seals import CustomerKey, NamedKey
from s3gateway.http.errors import S3Error, invalid_argument, not_implemented
from s3gateway.http.request import header_text

SSE: Final = b"x-amz-server-side-encryption"
KMS_KEY: Final = SSE + b"-aws-kms-key-id"
CONTEXT: Final = SSE + b"-context"
BUCKET_KEY: Final = SSE + b"-bucket-key-enabled"
CUSTOMER: Final = SSE + b"-customer-"
CUSTOMER_ALGORITHM: Final = CUSTOMER + b"algorithm"
COPY_SOURCE_CUSTOMER: Final = b"x-amz-copy-source-server-side-encryption-customer-"

_KEY_BYTES: Final = 32
_KNOWN: Final = frozenset(
    (SSE, KMS_KEY, CONTEXT, BUCKET_KEY, *(CUSTOMER + name for name in (b"algorithm", b"key", b"key-md5")))
)
_CUSTOMER_REQUESTS: Final = "Requests specifying Server Side Encryption with Customer provided keys must provide"


def customer_key(headers: Mapping[bytes, bytes], prefix: bytes = CUSTOMER) -> CustomerKey | None:
    """Return the validated SSE-C key, or None if there is none.

    `prefix` selects the headers of the target object or of the copy source. Error messages never include the key.
    """
    algorithm, key, md5 = (headers.get(prefix + name) for name in (b"algorithm", b"key", b"key-md5"))
    if algorithm is None and key is None and md5 is None:
        return None
    if algorithm is None:
        raise _invalid_sse_argument(f"{_CUSTOMER_REQUESTS} a valid encryption algorithm.")
    if header_text(algorithm) != "AES256":
        raise S3Error(
            "InvalidEncryptionAlgorithmError",
            "The Encryption request you specified is not valid. Supported value: AES256.",
            fields={"ArgumentName": SSE.decode(), "ArgumentValue": header_text(algorithm)},
        )
    if key is None:
        raise _invalid_sse_argument(f"{_CUSTOMER_REQUESTS} an appropriate secret key.")
    if md5 is None:
        raise _invalid_sse_argument(f"{_CUSTOMER_REQUESTS} the client calculated MD5 of the secret key.")
    try:
        plain = base64.b64decode(key, validate=True)
    except binascii.Error:
        plain = b""
    if len(plain) != _KEY_BYTES:
        raise _invalid_sse_argument("The secret key was invalid for the specified algorithm.")
    computed = base64.b64encode(hashlib.md5(plain, usedforsecurity=False).digest())
    if computed != md5.strip():
        raise _invalid_sse_argument("The calculated MD5 hash of the key did not match the hash that was provided.")
    return CustomerKey(plain, computed.decode())


def check_encryption(headers: Mapping[bytes, bytes]) -> None:
    """Reject unknown or incomplete encryption headers, so that a request for encryption is never silently ignored."""
    for name in headers:
        if name.startswith(SSE):
            if name not in _KNOWN:
                raise not_implemented(header_text(name))
            if SSE not in headers and CUSTOMER_ALGORITHM not in headers:
                check_kms_headers(headers, "")
                customer_key(headers)


def server_side_algorithm(headers: Mapping[bytes, bytes]) -> str | None:
    """Return the requested algorithm (`AES256`, `aws:kms` or `aws:kms:dsse`), or None to use the bucket's default."""
    value = headers.get(SSE)
    if value is None:
        return None
    algorithm = header_text(value)
    if any(name.startswith(CUSTOMER) for name in headers):
        raise invalid_argument(
            SSE.decode(),
            algorithm,
            "Server Side Encryption with Customer provided key is incompatible with the encryption method specified",
        )
    if algorithm not in ("AES256", "aws:kms", "aws:kms:dsse"):
        raise invalid_argument(SSE.decode(), algorithm, "The encryption method specified is not supported")
    check_kms_headers(headers, algorithm)
    return algorithm


def check_kms_headers(headers: Mapping[bytes, bytes], algorithm: str) -> None:
    if not algorithm.startswith("aws:") and (KMS_KEY in headers or CONTEXT in headers):
        raise invalid_argument(
            SSE.decode(),
            algorithm,
            "Server Side Encryption with AWS KMS managed key requires HTTP header "
            "x-amz-server-side-encryption : aws:kms",
        )


def kms_context(headers: Mapping[bytes, bytes]) -> str:
    """Return the KMS encryption context as canonical JSON, or "" if absent. The wrapped object key is bound to it."""
    raw = headers.get(CONTEXT)
    if raw is None:
        return ""
    try:
        context = json.loads(base64.b64decode(raw, validate=True))
    except ValueError, RecursionError:
        context = None
    if not isinstance(context, dict) or not all(isinstance(value, str) for value in context.values()):
        raise invalid_argument(
            CONTEXT.decode(),
            header_text(raw),
            "The header 'x-amz-server-side-encryption-context' shall be Base64-encoded UTF-8 string holding JSON which "
            "represents a string-string map",
        )
    return json.dumps(context, separators=(",", ":"), sort_keys=True)


def bucket_key_enabled(headers: Mapping[bytes, bytes]) -> bool | None:
    """Parse the bucket-key-enabled header, or return None to use the bucket's default."""
    raw = headers.get(BUCKET_KEY)
    value = None if raw is None else header_text(raw).lower()
    if value not in (None, "true", "false"):
        raise invalid_argument(BUCKET_KEY.decode(), value or "", "It must be true or false.")
    return None if value is None else value == "true"


def key_arn(bucket: BucketRecord, key: NamedKey) -> str:
    return f"arn:aws:kms:{bucket.region}:{bucket.tenant_name}:key/{key.id}"


def _invalid_sse_argument(message: str) -> S3Error:
    return S3Error("InvalidArgument", message, fields={"ArgumentName": SSE.decode(), "ArgumentValue": "null"})
