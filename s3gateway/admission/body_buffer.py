"""Buffers a whole request body, which IAM and S3 Vectors need before they can verify the signature."""

from __future__ import annotations

from s3gateway.admission.inflight import InflightRequest
from s3gateway.http.errors import S3Error
from s3gateway.http.stream import RequestStream


async def read_full_body(
    stream: RequestStream, flight: InflightRequest, *, max_bytes: int, free_bytes: int, step_bytes: int, weight: int = 1
) -> bytes:
    """Read the whole body, reserving worker memory as it arrives.

    The first `free_bytes` need no reservation. Each further `step_bytes` reserves `weight` times that amount. Raises
    `S3Error` if the body exceeds `max_bytes`, or `Overloaded`.
    """
    body = bytearray()
    reserved = 0
    while chunk := await stream.read():
        body += chunk
        if len(body) > max_bytes:
            raise S3Error("MaxMessageLengthExceeded", fields={"MaxMessageLengthBytes": str(max_bytes)})
        while len(body) > reserved + free_bytes:
            await flight.hold(step_bytes * weight)
            reserved += step_bytes
    return bytes(body)
