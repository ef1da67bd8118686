"""Value types for the SSE-C and SSE-KMS keys that protect objects in addition to the server key.

The cryptography is in `dataplane.crypto.object_keys`.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

DEFAULT_KEY: Final = "aws/s3"
"""The key for requests that name none. It is created on first use."""
_MAX_KEY_NAME: Final = 128


class SealKind(enum.StrEnum):
    """The kind of key that reading an object requires besides the server key. Values are stored: never rename them."""

    CUSTOMER = "customer"
    """SSE-C, in which the client sends the key with every request."""
    KMS = "aws:kms"
    KMS_DSSE = "aws:kms:dsse"


@dataclass(frozen=True, slots=True)
class CustomerKey:
    """The SSE-C key that a client sends with each request. It is never stored or logged."""

    key: bytes = field(repr=False)
    """The 32-byte key."""
    md5: str = field(repr=False)
    """The MD5 of the key in base64, as on the wire."""


@dataclass(frozen=True, slots=True)
class NamedKey:
    """A tenant's SSE-KMS key in plaintext. It is held only in memory and never logged."""

    id: str
    name: str
    tenant_id: int
    enabled: bool
    current: str
    """The key version that wraps new object keys. All other versions can still unwrap."""
    versions: Mapping[str, bytes] = field(repr=False)
    """The plaintext of each version. For a key in Vault, it is empty until Vault has unwrapped `wrapped_versions`."""
    vault_key: str = ""
    wrapped_versions: Mapping[str, str] = field(default_factory=dict, repr=False)


@dataclass(frozen=True, slots=True)
class ObjectSeal:
    """The encryption metadata of an SSE-C or SSE-KMS object, whose data is encrypted with its own object key.

    `wrapped_key` is the object key, wrapped by the customer key or named key and again by the server key
    `server_key_id`. `object_key` and `customer_key_md5` are never stored. They are set once the seal has been opened.
    """

    kind: SealKind
    server_key_id: str
    wrapped_key: bytes = field(repr=False)
    holder_key: str = ""
    """The ARN of the named key, or "" for a customer key."""
    holder_key_version: str = ""
    context: str = ""
    """The SSE-KMS encryption context, as the JSON from the header. The wrapped key is bound to it."""
    bucket_key: bool = False
    object_key: bytes = field(default=b"", repr=False)
    customer_key_md5: str = field(default="", repr=False)


def key_reference(given: str, tenant_name: str) -> str | None:
    """Extract a key's ID or name from an ARN, `alias/NAME` or a bare value.

    Return None if the key belongs to another tenant or the name is too long.
    """
    if given.startswith("arn:aws:kms:") and given.count(":") == 3:  # MinIO's ARNs have only the key's name.
        given = given.rpartition(":")[2]
    elif given.startswith("arn:"):
        *_, tenant, given = given.split(":", 5)
        if tenant != tenant_name:
            return None
    reference = given.removeprefix("key/").removeprefix("alias/")
    return reference if len(reference) <= _MAX_KEY_NAME else None
