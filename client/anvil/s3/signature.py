"""The parts of AWS Signature Version 4, and of the native API's signatures, that signing and verification share."""

from __future__ import annotations

import hashlib
import hmac
from collections.abc import Sequence
from typing import Final

ALGORITHM: Final = "AWS4-HMAC-SHA256"
TERMINATOR: Final = "aws4_request"
SERVICE: Final = "s3"
NATIVE_ALGORITHM: Final = "ANVIL1-HMAC-SHA256"


def signing_key(secret_key: str, date: str, region: str, service: str = SERVICE) -> bytes:
    key = hmac.digest(b"AWS4" + secret_key.encode(), date.encode(), "sha256")
    for part in (region, service, TERMINATOR):
        key = hmac.digest(key, part.encode(), "sha256")
    return key


def string_to_sign(amz_date: str, scope: str, canonical: bytes) -> bytes:
    return f"{ALGORITHM}\n{amz_date}\n{scope}\n{hashlib.sha256(canonical).hexdigest()}".encode()


def native_signature(access_key: str, secret_key: str, epoch_seconds: int, scopes: Sequence[str] | None = None) -> str:
    """Return the value that the native API accepts in place of the secret key around the given time.

    With `scopes`, it is valid only for requesting a token with those scopes. Without them, it is valid for all other
    calls.
    """
    purpose = ["call"] if scopes is None else ["token", *(hashlib.sha256(each.encode()).hexdigest() for each in scopes)]
    text = "\n".join([NATIVE_ALGORITHM, str(epoch_seconds), access_key, *purpose])
    return f"{NATIVE_ALGORITHM}.{epoch_seconds}.{hmac.digest(secret_key.encode(), text.encode(), 'sha256').hex()}"
