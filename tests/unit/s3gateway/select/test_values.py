"""A query gives the right value or an error, also where DuckDB's own rules would give another value."""

from __future__ import annotations

import json
from pathlib import Path

import duckdb
import pytest

from s3gateway.select.errors import SelectError
from s3gateway.select.selection import ParquetInput
from tests.support.select_queries import CSV, DOCUMENT, LINES, Source, select

LONG = 1790000000000000002


def outcome(expression: str, data: str | bytes, source: Source = CSV, *, as_json: bool = False) -> str:
    """Return the records with spaces between them, or the error code. The FROM clause is optional."""
    columns, word, condition = expression.partition(" WHERE ")
    table = "" if "S3Object" in columns else " FROM S3Object s"
    try:
        return " ".join(select(f"SELECT {columns}{table}{word}{condition}", data, source, as_json=as_json).splitlines())
    except SelectError as error:
        return error.code


@pytest.mark.parametrize(
    ("rows", "expression", "expected"),
    [
        ("9|120|35|,x", "MAX(a), MIN(a), SUM(a), COUNT(a)", "120,9,164,4"),
        (" 9|120 ", "MAX(TRIM(a)), MAX(COALESCE(a, '0')), MAX(a) - MIN(a)", "120,120,111"),
        ("9|120", "MAX(CAST(a AS STRING))", "9"),
        ("01234|00501|900", "MIN(a), MAX(a), MAX(a) - MIN(a), MAX(a) > MIN(a)", "00501,01234,733,true"),
        ("0.5|0|1e2", "MIN(a), MAX(a)", "0,100"),
        ("2026-01-02|2026-10-01", "MAX(a)", "2026-10-01"),
        ("9|120|n/a", "MAX(a)", "CastFailed"),
        ("$9|$120", "MAX(SUBSTRING(a, 2))", "CastFailed"),
        ("9 kg|120 kg", "MAX(a)", "CastFailed"),
        ("0.1|0.2", "SUM(a), AVG(a)", "0.3,0.15"),
        (f"{LONG}|{LONG + 1}", "SUM(a), MAX(a)", f"{2 * LONG + 1},{LONG + 1}"),
        (f"{LONG}|{LONG + 1}", "AVG(a)", "IntegerOverflow"),
        ("1", "SUM(a), MAX(a), AVG(a) WHERE a = 2", ",,"),
        (f"{LONG - 1}|{LONG}|{LONG + 1}", f"a + 1 WHERE a = {LONG}", f"{LONG + 1}"),
        (f"{LONG - 1}|{LONG}|{LONG + 1}", f"a WHERE a IN (1, {LONG})", f"{LONG}"),
        (f"{LONG - 1}|{LONG}|{LONG + 1}", f"a WHERE a BETWEEN {LONG} AND {LONG}", f"{LONG}"),
        ("9,100|100,9|b,a|,1", "a WHERE a > b", "100 b"),
        ("9,n/a", "a > b", "CastFailed"),
        ("7,007", "a = b", "CastFailed"),
        ("7,007", "CAST(a AS STRING) = b, CAST(a AS DECIMAL) = b, b = '7', b = 7", "false,true,false,true"),
        ('"120,50"', "a WHERE a > 100", "CastFailed"),
        ('"1,350.00"', "a WHERE a = 1350", "CastFailed"),
        ("n/a|120|,x", "a WHERE a = 120", "120"),
        ("n/a|120|,x", "a WHERE a <> 'n/a' AND a > 100", "120"),
        ("n/a|120", "a WHERE a = 'n/a' OR a > 100", "n/a 120"),
        ("n/a|120", "SUM(a) WHERE a <> 'n/a'", "120"),
        ("n/a|120", "CASE WHEN a = 'n/a' THEN 0 ELSE a + 1 END", "0 121"),
        ("n/a|120", "a WHERE NOT (a = 'n/a' OR a < 100)", "120"),
        ('1,"x|2,y', "COUNT(*)", "CSVParsingError"),
        ('1,"5" disk|2,y', "b", "CSVParsingError"),
        ('1,5" disk|2, "y" \r|3,"z"', "b", '"5"" disk" y z'),
        ("NaN", "a > 100", "CastFailed"),
        ("1_000", "CAST(a AS FLOAT)", "CastFailed"),
        ("0x10", "CAST(a AS INT)", "CastFailed"),
        (",x", "CAST(a AS INT)", "CastFailed"),
        ("maybe", "a WHERE a = TRUE", "CastFailed"),
        ("2.7|-2.7|+1e2| 007", "CAST(a AS INT)", "2 -2 100 7"),
        ("0.123456789012345", "CAST(a AS DECIMAL), CAST(a AS DECIMAL(3, 2))", "0.123456789012345,0.12"),
        ("0.3,0.1", "a / b, a % b, a * 3, -a", "3.0,0.0,0.9,-0.3"),
        ("7", "a / 2, CAST(a AS INT) / 2, 100000 * 100000, CAST(2.7 AS INT)", "3.5,3,10000000000,2"),
        ("7", "CAST(a AS INT) / 2., -7. / 2", "3.5,-3.5"),
        ("1e308", "CAST(a AS FLOAT) * 10", "IntegerOverflow"),
        ("1", "a / 0", "ExternalEvalException"),
        ("1", "CAST(a AS FLOAT) % 0", "IntegerOverflow"),
        ("1", "COALESCE(NULL, 1.5, 0.25), CASE WHEN a = 1 THEN 0.125 ELSE 1.5 END", "1.50,0.125"),
        ("abc", "SUBSTRING(a, NULL) IS NULL", "true"),
        ("abc", "SUBSTRING(a, 1.5)", "CastFailed"),
        ("1", "0x10", "UnsupportedSyntax"),
        ("1", "a, COUNT(*)", "UnsupportedSqlStructure"),
        ("9|120", "a AS x, x || 'y' WHERE x > 100", "120,120y"),
        ("1,2|  |3,4", "COUNT(*)", "2"),
        ("1,2", "s.*", "1,2"),
        ("1,2", "t.*", "InvalidTableAlias"),
        ("01-02-03", "TO_TIMESTAMP(a)", "CastFailed"),
        ("9999-12-31T23:59:59.123456789Z", "TO_TIMESTAMP(a)", "9999-12-31T23:59:59.123456789Z"),
        ("1969-12-31T23:59:59.9999999Z", "TO_STRING(a, 'y n'), EXTRACT(SECOND FROM a)", "1969 999999900,59"),
        ("2020-01-01T00:00:00.0000001Z", "a > `2020T`, DATE_DIFF(second, a, `2020-01-01T00:00:01Z`)", "true,0"),
        ("2020-01-31T01:00+02:00", "DATE_ADD(month, 1, a)", "2020-02-29T23:00:00Z"),
        ("2020-01-31", "DATE_ADD(day, 1.5, a)", "CastFailed"),
        ("2020-01-31,yyyy", "TO_STRING(a, b)", "EvaluatorInvalidTimestampFormatPattern"),
    ],
)
def test_csv(rows: str, expression: str, expected: str) -> None:
    assert outcome(expression, "a,b\n" + rows.replace("|", "\n") + "\n") == expected


def test_an_error_names_the_value() -> None:
    with pytest.raises(SelectError, match=r"'1,350.00' is not a number"):
        select("SELECT * FROM S3Object WHERE a > 100", 'a\n"1,350.00"\n')


def test_names_that_several_columns_have() -> None:
    data = "id,Id,x,x\n1,2,3,4\n"
    assert outcome("id, Id, _4", data) == "1,2,4"
    assert outcome("ID", data) == outcome("x", data) == "AmbiguousFieldName"
    assert outcome("*", data, as_json=True) == '{"id":"1","Id":"2","x":"3","_4":"4"}'


@pytest.mark.parametrize(
    ("values", "expression", "expected"),
    [
        ('9|120|"n/a"', "MAX(s.a) WHERE s.a <> 'n/a'", '{"_1":120}'),
        ('9|120|"n/a"', "MAX(s.a)", "CastFailed"),
        ('9|120|"n/a"', "s.a WHERE s.a = 120", '{"a":120}'),
        ('9|"120"|null', "MAX(s.a), SUM(s.a), COUNT(s.a)", '{"_1":120,"_2":129,"_3":2}'),
        ('9|120|"n/a"', "s.a WHERE UPPER(s.a) <> 'N/A' AND s.a > 100", '{"a":120}'),
        ('1|"x1"', "s.a WHERE s.a = 'x1'", '{"a":"x1"}'),
        ('"9"|"120"', "MAX(s.a)", "CastFailed"),
        ('"x"|"y"', "MAX(s.a)", '{"_1":"y"}'),
        ("9|120", "s.a WHERE s.a > '100'", '{"a":120}'),
        ('1.0|"1"|"1.0"', "s.a WHERE s.a IN ('1', '2')", '{"a":1.0} {"a":"1"}'),
        (f"{LONG}|{LONG + 1}|0.5", f"s.a + 1 WHERE s.a = {LONG}", f'{{"_1":{LONG + 1}}}'),
        ("12345678901234567.89", "s.a, s.a + 0.01", '{"a":12345678901234567.89,"_2":12345678901234567.90}'),
        ('[0.12345678901234567891, "0.123456789 "]', "s.a", '{"a":[0.12345678901234567891,"0.123456789 "]}'),
        ("7|8", "s.a / 2", '{"_1":3} {"_1":4}'),
        ("7|0.5", "s.a / 2", '{"_1":3.5} {"_1":0.25}'),
        ("null", "s.a IS NULL, s.a IS MISSING, s.b IS MISSING", '{"_1":true,"_2":false,"_3":true}'),
        ('null|[1]|"1"', "COALESCE(s.a, 2)", '{"_1":2} {"_1":[1]} {"_1":"1"}'),
        ('{"Id":1}|{"id":2}|{"ID":3,"id":4}|5', "s.A.id", '{"id":1} {"id":2} {"id":4} {}'),
        ('{"Id":1}|{"id":2}', 's.A."Id"', '{"Id":1} {}'),
        ('{"Id":1}', 's."A".id', "{}"),
        ('{"Id":1,"ID":2}', "s.a.id", "AmbiguousFieldName"),
        ('{"x":1,"y":{"x":2}}', "s.a.x, s.a.y.x", '{"x":1,"_2":2}'),
        ('[{"x":1},{"x":2}]', "a.x FROM S3Object[*].A", '{"x":1} {"x":2}'),
        ('[{"x":1},{"y":2},{"X":0.12345678901234567891}]', "s.a[*].x", '{"x":[1,null,0.12345678901234567891]}'),
        ('[{"x":[1,2]},{"x":[3]}]|[]|null', "s.a[*].x[*]", '{"_1":[1,2,3]} {"_1":[]} {}'),
        ('{"x":1}', "s.a.*", '{"a":{"x":1}}'),
        ('["x","y"]|["z"]|[]|"x"', "s.a WHERE 'x' IN s.a", '{"a":["x","y"]} {"a":"x"}'),
        ('[{"x":1}]|[{"x":2}]|[]|null', "s.a WHERE 2 NOT IN s.a[*].x", '{"a":[{"x":1}]} {"a":[]}'),
        ("1|2", "s.a + 1 AS b WHERE b > 2", '{"b":3}'),
        ("1|2", "s.a + 1 AS a WHERE a > 1", '{"a":3}'),
    ],
)
def test_json(values: str, expression: str, expected: str) -> None:
    data = "".join(f'{{"a": {value}}}\n' for value in values.split("|"))
    assert outcome(expression, data, LINES, as_json=True) == expected


def test_an_indented_document_gives_one_line_for_each_record() -> None:
    records = [{"id": 1, "text": 'a "b" \\ c'}, {"id": 2, "tags": [1, 2]}]
    data = json.dumps(records, indent=2)
    for expression, expected in (
        ("SELECT * FROM S3Object", [{"_1": records}]),
        ("SELECT s.* FROM S3Object[*][*] s", records),
        ("SELECT * FROM S3Object[*]._1[*]", records),
    ):
        assert list(map(json.loads, select(expression, data, DOCUMENT, as_json=True).splitlines())) == expected


def test_json_numbers_keep_their_digits_in_csv() -> None:
    data = '{"a": 12345678901234567.89, "b": [1e400, true]}'
    assert outcome("*", data, LINES) == '12345678901234567.89,"[1e400,true]"'


@pytest.fixture(scope="module")
def parquet(tmp_path_factory: pytest.TempPathFactory) -> bytes:
    file: Path = tmp_path_factory.mktemp("parquet") / "object.parquet"
    columns = """
        100::TINYINT AS tiny, 18446744073709551615::UBIGINT AS huge, 0.1::FLOAT AS single, 'NaN'::DOUBLE AS nan,
        1.25::DECIMAL(9, 2) AS price, {'n': '9', 'price': 0.50, 'list': [1, 2]} AS nested,
        MAP {1: 'a', 2: 'b'} AS names,
        TIMESTAMP_NS '2020-01-02 03:04:05.000000006' AS fine, TIMESTAMPTZ '2020-01-02 03:00+01' AS zoned,
        DATE '2020-01-02' AS day
    """
    duckdb.connect().execute(f"COPY (SELECT {columns}) TO '{file}'")
    return file.read_bytes()


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("tiny * tiny, huge - 1, -huge", "10000,18446744073709551614,-18446744073709551615"),
        ("single = 0.1, nan > 1, nan", "true,,NaN"),
        ("price = '1.251', price * 1.1, CAST(price AS INT)", "false,1.375,1"),
        ("s.nested.n > 8.6, s.nested.list[1], s.names[1]", "true,2,a"),
        ("nested", '"{""n"":""9"",""price"":0.50,""list"":[1,2]}"'),
        ("fine, fine > `2020-01-02T03:04:05Z`", "2020-01-02T03:04:05.000000006Z,true"),
        ("zoned, s.day, s.day = '2020-01-02', s.day < zoned", "2020-01-02T02:00:00Z,2020-01-02,true,true"),
    ],
)
def test_parquet(parquet: bytes, expression: str, expected: str) -> None:
    assert outcome(expression, parquet, ParquetInput()) == expected
