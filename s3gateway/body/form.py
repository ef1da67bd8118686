"""Parses a browser's `multipart/form-data` upload, collecting the leading fields and then streaming the file.

As in S3, anything after the file is read and ignored, so a truncated form stores nothing.
"""

from __future__ import annotations

from typing import Final

from python_multipart.exceptions import FormParserError
from python_multipart.multipart import MultipartParser, parse_options_header

from s3gateway.http.errors import S3Error
from s3gateway.http.request import header_text, raw_header_text
from s3gateway.http.stream import PieceSource

MAX_FIELD_BYTES: Final = 20 * 1024
"""AWS's limit on the form data before the file. It applies separately to the data after the file."""
_FORM_TYPE: Final = b"multipart/form-data"
_FILE: Final = "file"


def form_boundary(content_type: bytes) -> bytes:
    """Return the multipart boundary from a Content-Type header.

    Raises PreconditionFailed if the body is not a form, and MalformedPOSTRequest if the boundary is missing.
    """
    kind, options = parse_options_header(content_type.decode("latin-1"))
    if kind != _FORM_TYPE:
        raise S3Error(
            "PreconditionFailed", fields={"Condition": "Bucket POST must be of the enclosure-type multipart/form-data"}
        )
    boundary = options.get(b"boundary", b"")
    if not boundary:
        raise S3Error("MalformedPOSTRequest")
    return boundary


class UploadForm:
    """A streaming upload form. `open()` reads the fields, and `read()` then returns the file's data, ending with b"".

    `fields` maps lowercase names to untrimmed values. The values of a repeated field are joined with commas. Both
    methods raise `S3Error` for a malformed form.
    """

    def __init__(self, source: PieceSource, boundary: bytes) -> None:
        self.fields: dict[str, str] = {}
        self.file_name = ""
        """The name of the uploaded file, without the path that some browsers include."""
        self._source = source
        try:
            self._parser = MultipartParser(
                boundary,
                {
                    "on_part_begin": self._begin_part,
                    "on_header_field": self._on_header_name,
                    "on_header_value": self._on_header_value,
                    "on_header_end": self._end_header,
                    "on_headers_finished": self._begin_data,
                    "on_part_data": self._on_data,
                    "on_part_end": self._end_part,
                    "on_end": self._end,
                },
                max_header_size=MAX_FIELD_BYTES,
            )
        except FormParserError:
            raise S3Error("MalformedPOSTRequest") from None
        self._started = False
        self._file_started = False
        self._ended = False
        self._file: list[bytes] = []
        self._other_bytes = 0
        self._file_bytes = 0
        self._bounds: tuple[int, int | None] = 0, None
        self._begin_part()

    async def open(self) -> None:
        """Read up to the start of the file. Raises IncorrectNumberOfFilesInPostRequest if there is no file."""
        while not self._file_started:
            await self._advance()
            if self._ended and not self._file_started:
                raise S3Error("IncorrectNumberOfFilesInPostRequest")

    def bound(self, min_bytes: int, max_bytes: int | None) -> None:
        """Set the file size limits outside of which `read` raises EntityTooSmall or EntityTooLarge."""
        self._bounds = min_bytes, max_bytes

    async def read(self) -> bytes:
        while not self._file and not self._ended:
            await self._advance()
        piece = b"".join(self._file)
        self._file.clear()
        self._file_bytes += len(piece)
        minimum, maximum = self._bounds
        if maximum is not None and self._file_bytes > maximum:
            raise self._out_of_bounds("EntityTooLarge", MaxSizeAllowed=maximum)
        if not piece and self._file_bytes < minimum:
            raise self._out_of_bounds("EntityTooSmall", MinSizeAllowed=minimum)
        return piece

    def _out_of_bounds(self, code: str, **bound: int) -> S3Error:
        fields = {"ProposedSize": self._file_bytes, **bound}
        return S3Error(code, fields={name: str(value) for name, value in fields.items()})

    async def _advance(self) -> None:
        piece = await self._source.read()
        # The parser would skip whatever precedes the first boundary.
        if not piece or not (self._started or piece.startswith(b"-")):
            raise S3Error("MalformedPOSTRequest")
        self._started = True
        try:
            self._parser.write(piece)
        except FormParserError:
            raise S3Error("MalformedPOSTRequest") from None

    # ------------------------------------------------------------ what the parser finds

    def _begin_part(self) -> None:
        self._header_name, self._header_value = bytearray(), bytearray()
        self._disposition = b""
        self._name = ""
        self._value = bytearray()

    def _on_header_name(self, data: bytes, start: int, end: int) -> None:
        self._count(end - start)
        self._header_name += data[start:end]

    def _on_header_value(self, data: bytes, start: int, end: int) -> None:
        self._count(end - start)
        self._header_value += data[start:end]

    def _end_header(self) -> None:
        if self._header_name.lower() == b"content-disposition":
            self._disposition = bytes(self._header_value)
        self._header_name.clear()
        self._header_value.clear()

    def _begin_data(self) -> None:
        _, options = parse_options_header(self._disposition)
        self._name = header_text(options.get(b"name", b"")).lower()
        if not self._name:
            raise S3Error("MalformedPOSTRequest")
        if self._name == _FILE:
            if self._file_started:
                raise S3Error("IncorrectNumberOfFilesInPostRequest")
            self._file_started = True
            self._other_bytes = 0
            path = raw_header_text(options.get(b"filename", b""))
            self.file_name = path.replace("\\", "/").rpartition("/")[2]

    def _on_data(self, data: bytes, start: int, end: int) -> None:
        if self._name == _FILE:
            self._file.append(data if end - start == len(data) else data[start:end])
            return
        self._count(end - start)
        if not self._file_started:
            self._value += data[start:end]

    def _end_part(self) -> None:
        if self._file_started:
            return
        value = raw_header_text(bytes(self._value))
        self.fields[self._name] = f"{self.fields[self._name]},{value}" if self._name in self.fields else value

    def _end(self) -> None:
        self._ended = True

    def _count(self, size: int) -> None:
        self._other_bytes += size
        if self._other_bytes > MAX_FIELD_BYTES:
            raise S3Error(
                "MaxPostPreDataLengthExceededError", fields={"MaxPostPreDataLengthBytes": str(MAX_FIELD_BYTES)}
            )
