"""Describes how a request body must be verified. Authentication passes this information to `s3gateway.body`.

The x-amz-content-sha256 header selects the method. The request's signature is the seed for chunk signatures.
"""

from __future__ import annotations

import enum
from dataclasses import dataclass, field

from s3gateway.auth.chunk_signature import ChunkSigner

EMPTY_SHA256 = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"


class PayloadKind(enum.Enum):
    UNSIGNED = "UNSIGNED-PAYLOAD"
    """A plain body without a hash, which is also the default for anonymous requests and presigned URLs."""
    SIGNED = "sha256"
    """A plain body with a hexadecimal SHA-256. It is compared at the end, and nothing is stored on a mismatch."""
    STREAMING_SIGNED = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
    STREAMING_SIGNED_TRAILER = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER"
    STREAMING_UNSIGNED_TRAILER = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"

    @property
    def chunked(self) -> bool:
        """Whether the body is in aws-chunked framing."""
        return self.value.startswith("STREAMING-")

    @property
    def trailing(self) -> bool:
        return self.value.endswith("-TRAILER")


@dataclass(frozen=True, slots=True)
class PayloadAuthentication:
    """The method and data for verifying a body.

    `sha256_hex` is set for SIGNED. `signer` is set for the two signed streaming kinds, and can be used only once
    because it is stateful.
    """

    kind: PayloadKind
    sha256_hex: str = ""
    signer: ChunkSigner | None = field(default=None, repr=False)


UNSIGNED = PayloadAuthentication(PayloadKind.UNSIGNED)
UNSIGNED_TRAILER = PayloadAuthentication(PayloadKind.STREAMING_UNSIGNED_TRAILER)
EMPTY = PayloadAuthentication(PayloadKind.SIGNED, EMPTY_SHA256)
