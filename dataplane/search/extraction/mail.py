"""Reads e-mail messages and mbox files: their main headers, their bodies and their attachments."""

from __future__ import annotations

import base64
import email
import re
from collections.abc import Callable
from email.headerregistry import HeaderRegistry
from email.message import Message
from email.policy import EmailPolicy
from typing import Final

from dataplane.search.extraction.charsets import decode
from dataplane.search.extraction.file_kinds import FileLabel
from dataplane.search.extraction.results import TextPieces, encrypted_error, errors_as_gaps
from dataplane.search.extraction.text_files import read_text

type ReadAttachment = Callable[[bytes, FileLabel], TextPieces]

_HEADERS: Final = ("subject", "from", "to", "cc", "bcc", "reply-to", "date", "message-id")
_MBOX_SEPARATOR: Final = re.compile(rb"^From \S+ .*\d:\d\d.*+\n(?=[\w-]+:)", re.MULTILINE)
_UNSTRUCTURED: Final = HeaderRegistry(use_default_map=False)
"""Decodes a header as plain text. The structured parsers fail on malformed addresses, or drop parts of them."""
_POLICY: Final = EmailPolicy(header_factory=_UNSTRUCTURED)


def read_mail(data: bytes, read_attachment: ReadAttachment) -> TextPieces:
    data = data.removeprefix(b"\xef\xbb\xbf")
    for source in filter(None, _MBOX_SEPARATOR.split(data) if data.startswith(b"From ") else [data]):
        yield from errors_as_gaps(_read_part(email.message_from_bytes(source, policy=_POLICY), read_attachment))


def _read_part(part: Message, read_attachment: ReadAttachment) -> TextPieces:
    label = FileLabel(part.get_filename(""), f"{part.get_content_type()}; charset={part.get_content_charset('')}")
    for name, raw in part.raw_items():
        if name.lower() in _HEADERS:
            value, _ = decode(raw.encode(errors="surrogateescape"), label.content_type, whole=True)
            yield f"{name}: {_UNSTRUCTURED(name, ' '.join(value.split()))}\n"
    if label.name:
        yield f"{label.name}\n"
    if label.media_type == "multipart/encrypted" or part.get_param("smime-type") == "enveloped-data":
        yield encrypted_error().gap
    elif isinstance(body := part.get_payload(decode=True), bytes):
        is_body = not label.name and part.get_content_maintype() in ("text", "multipart")
        yield from read_text(body, label) if is_body else read_attachment(body, label)
        yield "\n\n"
    else:
        # The parser does not decode a forwarded message that is sent in base64.
        is_encoded = label.media_type == "message/rfc822" and part.get("content-transfer-encoding") == "base64"
        for child in part.get_payload():
            assert isinstance(child, Message)
            if is_encoded and not child.keys():
                yield from read_attachment(base64.b64decode(str(child.get_payload())), label)
            else:
                yield from errors_as_gaps(_read_part(child, read_attachment))
