"""Parses JSON request bodies in the encodings that text editors use for files."""

from __future__ import annotations

from collections.abc import Mapping
from io import BytesIO
from typing import Any

from rest_framework.exceptions import ParseError
from rest_framework.parsers import JSONParser

from anvil.s3.text_files import unicode_encoding
from control.json_input import TOO_DEEP, is_too_deep


class AnyEncodingJSONParser(JSONParser):
    """A JSON parser that also accepts a byte-order mark and UTF-16, which are common in files saved on Windows."""

    def parse(self, stream: Any, media_type: str | None = None, parser_context: Mapping[str, Any] | None = None) -> Any:
        data = stream.read()
        context = dict(parser_context or {})
        if (encoding := unicode_encoding(data)) != "utf-8":
            try:
                data = data.decode(encoding).encode()
            except UnicodeError as error:
                raise ParseError(f"JSON parse error - {error}") from None
            context["encoding"] = "utf-8"
        try:
            document = super().parse(BytesIO(data), media_type, context)
            if not is_too_deep(document):
                return document
        except RecursionError:
            pass
        raise ParseError(f"JSON parse error - {TOO_DEEP}.")
