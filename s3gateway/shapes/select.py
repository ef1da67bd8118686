"""Parses `SelectObjectContentRequest` documents.

See https://docs.aws.amazon.com/AmazonS3/latest/API/API_SelectObjectContent.html.
"""

from __future__ import annotations

from typing import Any, Final

from s3gateway.http.errors import S3Error
from s3gateway.select.selection import (
    CsvInput,
    CsvOutput,
    JsonInput,
    JsonOutput,
    ParquetInput,
    ScanRange,
    SelectRequest,
)
from s3gateway.xml.reader import Element

_MAX_DELIMITER_CHARACTERS: Final = 2


def parse_selection(root: Element) -> SelectRequest:
    """Parse and validate a request. Raises MalformedXML or a more specific code from `s3gateway.select.errors`."""
    if root.name not in ("SelectObjectContentRequest", "SelectRequest"):
        raise root.malformed("is not allowed here; expected <SelectObjectContentRequest>")
    expression = root.raw_text_of("Expression")
    source, output = root.child("InputSerialization"), root.child("OutputSerialization")
    kind = root.text_of("ExpressionType")
    for name, value in (
        ("Expression", expression),
        ("ExpressionType", kind),
        ("InputSerialization", source),
        ("OutputSerialization", output),
    ):
        if value is None:
            raise S3Error("MissingRequiredParameter", f"The SelectRequest entity is missing {name}.")
    assert expression is not None and source is not None and output is not None
    if kind != "SQL":
        raise S3Error("InvalidExpressionType")
    compression: Any = source.text_of("CompressionType") or "NONE"
    if compression not in ("NONE", "GZIP", "BZIP2"):
        raise S3Error("InvalidCompressionFormat")
    input_format = _input(source)
    if isinstance(input_format, ParquetInput) and compression != "NONE":
        raise S3Error("InvalidCompressionFormat", "A Parquet object is compressed inside, not as a whole.")
    scan_range = _scan_range(root.child("ScanRange"))
    if scan_range is not None and (
        compression != "NONE"
        or isinstance(input_format, ParquetInput)
        or (isinstance(input_format, JsonInput) and not input_format.lines)
    ):
        raise S3Error("UnsupportedScanRangeInput")
    progress = root.child("RequestProgress")
    wants_progress = progress is not None and (progress.text_of("Enabled") or "").lower() == "true"
    return SelectRequest(expression, input_format, _output(output), compression, scan_range, wants_progress)


def _one_of(element: Element, names: tuple[str, ...]) -> Element:
    found = [child for child in element.children if child.name in names]
    if len(found) > 1:
        raise S3Error("ObjectSerializationConflict")
    if not found:
        raise S3Error("InvalidDataSource" if "Parquet" in names else "MissingRequiredParameter")
    return found[0]


def _input(element: Element) -> CsvInput | JsonInput | ParquetInput:
    form = _one_of(element, ("CSV", "JSON", "Parquet"))
    if form.name == "Parquet":
        return ParquetInput()
    if form.name == "JSON":
        kind = (form.text_of("Type") or "").upper()
        if kind not in ("LINES", "DOCUMENT"):
            raise S3Error("InvalidJsonType")
        return JsonInput(lines=kind == "LINES")
    header: Any = (form.text_of("FileHeaderInfo") or "NONE").upper()
    if header not in ("NONE", "USE", "IGNORE"):
        raise S3Error("InvalidFileHeaderInfo")
    record_delimiter = _characters(form, "RecordDelimiter", "\n", _MAX_DELIMITER_CHARACTERS)
    if record_delimiter != "\r\n" and (len(record_delimiter) > 1 or not record_delimiter.isascii()):
        raise _invalid("RecordDelimiter", record_delimiter, "one ASCII character, or CR and LF")
    field_delimiter = _characters(form, "FieldDelimiter", ",")
    if field_delimiter == record_delimiter:
        raise _invalid("FieldDelimiter", field_delimiter, "another character than RecordDelimiter")
    quote = _characters(form, "QuoteCharacter", '"', may_be_empty=True)
    escape = _characters(form, "QuoteEscapeCharacter", '"', may_be_empty=True)
    if field_delimiter in ("\r", "\n"):
        raise _invalid("FieldDelimiter", field_delimiter, "a character that is not a line break")
    for name, value in (("QuoteCharacter", quote), ("QuoteEscapeCharacter", escape)):
        if value in (field_delimiter, "\r", "\n"):
            raise _invalid(name, value, "a character that is neither FieldDelimiter nor a line break")
    default_comment = "" if "#" in (field_delimiter, record_delimiter, quote) else "#"
    return CsvInput(
        header,
        field_delimiter,
        record_delimiter,
        quote,
        escape,
        _characters(form, "Comments", default_comment, may_be_empty=True),
    )


def _output(element: Element) -> CsvOutput | JsonOutput:
    form = _one_of(element, ("CSV", "JSON"))
    record_delimiter = _characters(form, "RecordDelimiter", "\n", _MAX_DELIMITER_CHARACTERS)
    if form.name == "JSON":
        return JsonOutput(record_delimiter, (form.text_of("IncludeNulls") or "").lower() == "true")
    quoting = (form.text_of("QuoteFields") or "ASNEEDED").upper()
    if quoting not in ("ALWAYS", "ASNEEDED"):
        raise S3Error("InvalidQuoteFields")
    return CsvOutput(
        _characters(form, "FieldDelimiter", ","),
        record_delimiter,
        _characters(form, "QuoteCharacter", '"'),
        _characters(form, "QuoteEscapeCharacter", '"'),
        quoting == "ALWAYS",
    )


def _characters(element: Element, name: str, default: str, max_length: int = 1, *, may_be_empty: bool = False) -> str:
    value = element.raw_text_of(name)
    if value is None:
        return default
    if len(value) > max_length or (not value and not may_be_empty):
        raise _invalid(name, value, f"{'at most ' if may_be_empty or max_length > 1 else ''}{max_length} character(s)")
    return value


def _invalid(name: str, value: str, expected: str) -> S3Error:
    return S3Error(
        "InvalidRequestParameter",
        f"The value of {name} in the SelectRequest element is not valid: it takes {expected}.",
        fields={"ArgumentName": name, "ArgumentValue": value},
    )


def _scan_range(element: Element | None) -> ScanRange | None:
    """Parse a `ScanRange`.

    `End` is the last offset at which a record may start. Without `Start`, it is a number of bytes at the end of the
    object.
    """
    if element is None:
        return None
    start, end = (_position(element, name) for name in ("Start", "End"))
    if start is None and end is None:
        raise S3Error("InvalidScanRange", "A scan range has a start, an end or both.")
    if start is not None and end is not None:
        if end < start:
            raise S3Error("InvalidScanRange", f"The scan range ends at {end}, before it starts at {start}.")
        end += 1
    return ScanRange(start, end)


def _position(element: Element, name: str) -> int | None:
    text = element.text_of(name)
    if text is None:
        return None
    if not text.isascii() or not text.isdecimal() or len(text) > 15:
        raise S3Error("InvalidScanRange", f"{name} is a number of bytes, not {text}.")
    return int(text)
