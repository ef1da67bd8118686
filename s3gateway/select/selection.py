"""The validated parameters of a SelectObjectContent request."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal


@dataclass(frozen=True, slots=True)
class CsvInput:
    header: Literal["NONE", "USE", "IGNORE"] = "NONE"
    field_delimiter: str = ","
    record_delimiter: str = "\n"
    quote: str = '"'
    escape: str = '"'
    comment: str = ""


@dataclass(frozen=True, slots=True)
class JsonInput:
    lines: bool
    """Whether there is one value per line. Otherwise the input is any number of values in any layout."""


@dataclass(frozen=True, slots=True)
class ParquetInput:
    pass


@dataclass(frozen=True, slots=True)
class CsvOutput:
    field_delimiter: str = ","
    record_delimiter: str = "\n"
    quote: str = '"'
    escape: str = '"'
    quote_always: bool = False


@dataclass(frozen=True, slots=True)
class JsonOutput:
    record_delimiter: str = "\n"
    include_nulls: bool = False
    """Whether null columns are written instead of omitted. This is an extension of S3."""


@dataclass(frozen=True, slots=True)
class ScanRange:
    """Selects the records that start in [start, stop), or in the last `stop` bytes if `start` is None."""

    start: int | None
    stop: int | None

    def within(self, size: int) -> tuple[int, int]:
        if self.start is None:
            return max(0, size - (self.stop or 0)), size
        return self.start, size if self.stop is None else min(self.stop, size)


@dataclass(frozen=True, slots=True)
class SelectRequest:
    expression: str
    source: CsvInput | JsonInput | ParquetInput
    output: CsvOutput | JsonOutput
    compression: Literal["NONE", "GZIP", "BZIP2"] = "NONE"
    scan_range: ScanRange | None = None
    progress: bool = False
