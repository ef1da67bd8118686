"""What a client is told whose query names a column that the file does not have."""

from __future__ import annotations

import pytest

from s3gateway.select.errors import SelectError
from s3gateway.select.missing_header import missing_header
from s3gateway.select.object_input import first_record
from s3gateway.select.selection import CsvInput


def told(record: bytes, name: str = "city", source: CsvInput | None = None) -> str:
    source = source or CsvInput("USE")
    return missing_header(name, first_record(record, source)[0], record, source).message


def test_the_names_that_are_there() -> None:
    assert told(b"name, city \n").endswith("Not found: city. The first record has: 'name', ' city '.")
    assert told(b"Report 2024\n").endswith("The first record has: 'Report 2024'.")


@pytest.mark.parametrize(("delimiter", "called"), [(";", "a semicolon"), ("\t", "a tab"), ("|", "|")])
def test_the_delimiter_that_fits(delimiter: str, called: str) -> None:
    record = f"name{delimiter}City\n".encode()
    assert told(record).endswith(f"Its fields are separated by {called}: say so in FieldDelimiter.")
    assert "separated" not in told(record, "country")


def test_a_comma_where_another_was_asked_for() -> None:
    assert "separated by a comma" in told(b"name,city\n", source=CsvInput("USE", field_delimiter=";"))


def test_long_headers_are_cut() -> None:
    assert len(told(b",".join(b"%d" % number + b"x" * 500 for number in range(1000)))) < 3000


@pytest.mark.parametrize(
    ("head", "code", "cause"),
    [
        ("name,city\n".encode("utf-16"), "InvalidTextEncoding", "UTF-16"),
        (b"name,city\rann,Rome\r", "CSVParsingError", "RecordDelimiter"),
    ],
)
def test_files_that_are_saved_another_way(head: bytes, code: str, cause: str) -> None:
    with pytest.raises(SelectError, match=cause) as caught:
        first_record(head, CsvInput("USE"))
    assert caught.value.code == code
