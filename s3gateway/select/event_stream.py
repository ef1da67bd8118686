"""Encodes the messages of a SelectObjectContent response in the AWS event stream format.

A message consists of the total length, the length of the headers, a CRC-32 of those two, the headers, the payload, and
a CRC-32 of all preceding bytes. See https://docs.aws.amazon.com/AmazonS3/latest/API/RESTSelectObjectAppendix.html.
"""

from __future__ import annotations

from struct import pack
from typing import Final
from zlib import crc32

_STRING: Final = 7


def _message(headers: dict[str, str], payload: bytes = b"") -> bytes:
    head = b"".join(
        pack(">B", len(name)) + name.encode() + pack(">BH", _STRING, len(value.encode())) + value.encode()
        for name, value in headers.items()
    )
    prelude = pack(">II", 16 + len(head) + len(payload), len(head))
    message = b"".join((prelude, pack(">I", crc32(prelude)), head, payload))
    return message + pack(">I", crc32(message))


def _event(name: str, payload: bytes = b"", content_type: str = "") -> bytes:
    headers = {":message-type": "event", ":event-type": name}
    if content_type:
        headers[":content-type"] = content_type
    return _message(headers, payload)


def _counters_event(name: str, scanned: int, processed: int, returned: int) -> bytes:
    text = (
        f'<?xml version="1.0" encoding="UTF-8"?><{name}><BytesScanned>{scanned}</BytesScanned><BytesProcessed>'
        f"{processed}</BytesProcessed><BytesReturned>{returned}</BytesReturned></{name}>"
    )
    return _event(name, text.encode(), "text/xml")


def records(payload: bytes) -> bytes:
    return _event("Records", payload, "application/octet-stream")


def progress(scanned: int, processed: int, returned: int) -> bytes:
    return _counters_event("Progress", scanned, processed, returned)


def stats(scanned: int, processed: int, returned: int) -> bytes:
    return _counters_event("Stats", scanned, processed, returned)


def failure(code: str, message: str) -> bytes:
    """Encode the error message that ends a stream that has already started."""
    return _message({":message-type": "error", ":error-code": code, ":error-message": message[:4096]})


CONTINUATION: Final = _event("Cont")
"""The event that keeps the connection alive while there are no records to send."""
END: Final = _event("End")
