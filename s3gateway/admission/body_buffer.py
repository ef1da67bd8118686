"""Buffers the body of a request whose signature covers it, as in IAM, S3 Vectors and the Iceberg catalog.

Until the body is complete, only the access key can be checked, and access keys are not secret. Such a request therefore
uses neither the transfer memory nor its tenant's limits, but a separate budget and a separate share of the slots.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from dataplane.contracts.principals import Principal
from dataplane.tables.errors import CatalogError
from s3gateway.admission.inflight import InflightRequest
from s3gateway.admission.memory import declared_length
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request
from s3gateway.http.stream import RequestStream


async def read_full_body(
    request: S3Request,
    stream: RequestStream,
    flight: InflightRequest,
    identify: Callable[[], Awaitable[Principal | None]] | None,
    *,
    max_bytes: int,
    free_bytes: int,
) -> bytes:
    """Read the whole body. Call `flight.hold_verified` once the caller is authenticated.

    `identify` returns the caller that the headers name. If it raises, a body of more than `free_bytes` is refused with
    that error. A smaller one is still read, so that the failed authentication can be audited with its parameters.
    Raises `S3Error` if the body exceeds `max_bytes`, or `Overloaded`.
    """
    if stream.finished:
        return b""
    refusal: Exception | None = None
    try:
        if identify is not None and (principal := await identify()) is not None:
            flight.identify(principal)
    except (S3Error, CatalogError) as error:
        refusal = error
    length, body, is_reserved = declared_length(request), bytearray(), False
    with flight.receiving_unverified():
        while True:
            size = max(len(body), length or 0)
            if size > max_bytes:
                raise S3Error("MaxMessageLengthExceeded", fields={"MaxMessageLengthBytes": str(max_bytes)})
            if size > free_bytes and not is_reserved:
                if refusal is not None:
                    raise refusal
                await flight.hold_unverified(length or max_bytes)
                is_reserved = True
            if not (piece := await stream.read()):
                return bytes(body)
            body += piece
