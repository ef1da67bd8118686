"""Buffers a whole request body, which IAM and S3 Vectors need before they can verify the signature."""

from __future__ import annotations

from s3gateway.admission.inflight import Flight
from s3gateway.http.errors import S3Error
from s3gateway.http.stream import RequestStream


async def read_whole(
    stream: RequestStream, flight: Flight, *, most_bytes: int, free_bytes: int, step_bytes: int, weight: int = 1
) -> bytes:
    """Read the whole body, reserving worker memory as it arrives.

    The first `free_bytes` need no reservation. Each further `step_bytes` reserves `weight` times that amount. Raises
    `S3Error` if the body exceeds `most_bytes`, or `Overloaded`.
    """
    body = bytearray()
    held = 0
    while piece := await stream.read():
        body += piece
        if len(body) > most_bytes:
            raise S3Error("MaxMessageLengthExceeded", fields={"MaxMessageLengthBytes": str(most_bytes)})
        while len(body) > held + free_bytes:
            await flight.hold(step_bytes * weight)
            held += step_bytes
    return bytes(body)
