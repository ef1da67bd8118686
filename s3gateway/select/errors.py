"""The error codes specific to SelectObjectContent, with AWS's messages. All have status 400.

See "SELECT Object Content Errors" at https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html.
"""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType


class SelectError(Exception):
    """A query was rejected or failed. `code` is a key of `MESSAGES`."""

    def __init__(self, code: str, detail: str = "") -> None:
        self.code = code
        self.message = f"{MESSAGES[code]} {detail}".rstrip()
        super().__init__(f"{code}: {self.message}")


MESSAGES: Mapping[str, str] = MappingProxyType(
    {
        "AmbiguousFieldName": "A name in the SQL expression matches several fields in the file.",
        "CastFailed": "An attempt to convert from one data type to another using CAST failed in the SQL expression.",
        "CSVParsingError": "Encountered an error parsing the CSV file. Check the file and try again.",
        "EvaluatorInvalidArguments": "Incorrect number of arguments in the function call in the SQL expression.",
        "EvaluatorInvalidTimestampFormatPattern": (
            "The timestamp format string in the SQL expression contains an invalid symbol."
        ),
        "ExpressionTooLong": "The SQL expression is too long: the maximum byte-length for an SQL expression is 256 KB.",
        "ExternalEvalException": "The query cannot be evaluated. Check the file and try again.",
        "IntegerOverflow": "An integer overflow or underflow occurred in the SQL expression.",
        "InvalidColumnIndex": "The column index in the SQL expression is not valid.",
        "InvalidCompressionFormat": (
            "The file is not in a supported compression format. Only GZIP and BZIP2 are supported."
        ),
        "InvalidDataSource": "Invalid data source type. Only CSV, JSON, and Parquet are supported.",
        "InvalidDataType": "The SQL expression contains a data type that is not valid.",
        "InvalidExpressionType": "The ExpressionType is not valid. Only SQL expressions are supported.",
        "InvalidFileHeaderInfo": "The FileHeaderInfo is not valid. Only NONE, USE, and IGNORE are supported.",
        "InvalidJsonType": "The JsonType is not valid. Only DOCUMENT and LINES are supported.",
        "InvalidQuoteFields": "The QuoteFields is not valid. Only ALWAYS and ASNEEDED are supported.",
        "InvalidRequestParameter": "The value of a parameter in the SelectRequest element is not valid.",
        "InvalidScanRange": "The provided scan range is not valid.",
        "InvalidTableAlias": "The SQL expression contains a table alias that is not valid.",
        "InvalidTextEncoding": "The encoding type is not valid. Only UTF-8 encoding is supported.",
        "JSONParsingError": "Encountered an error parsing the JSON file. Check the file and try again.",
        "LexerInvalidChar": "The SQL expression contains a character that is not valid.",
        "MissingHeaders": "Some headers in the query are missing from the file. Check the file and try again.",
        "MissingRequiredParameter": "The SelectRequest entity is missing a required parameter.",
        "ObjectSerializationConflict": (
            "The SelectRequest entity can only contain one of CSV, JSON or Parquet as its input, and one of CSV or "
            "JSON as its output."
        ),
        "OverMaxColumn": "The number of columns in the query is greater than the maximum allowable number of columns.",
        "OverMaxRecordSize": "The length of a record in the input or result is greater than the maximum allowed.",
        "ParquetParsingError": "Encountered an error parsing the Parquet file. Check the file and try again.",
        "ParseAsteriskIsNotAloneInSelectList": (
            "Other expressions are not allowed in the SELECT list when * is used without dot notation."
        ),
        "ParseExpectedDatePart": "Did not find the expected date part in the SQL expression.",
        "ParseSelectMissingFrom": "The SQL expression is missing a FROM clause after the SELECT list.",
        "TruncatedInput": "Object decompression failed. Check that the object is properly compressed.",
        "UnsupportedFunction": "Encountered an unsupported SQL function.",
        "UnsupportedScanRangeInput": "Scan range queries are not supported on this type of object.",
        "UnsupportedSqlOperation": "Encountered an unsupported SQL operation.",
        "UnsupportedSqlStructure": "Encountered an unsupported SQL structure. Check the SQL Reference.",
        "UnsupportedSyntax": "Encountered syntax that is not valid.",
    }
)
