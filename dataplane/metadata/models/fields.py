"""PostgreSQL field types and functions that Django does not provide."""

from __future__ import annotations

from typing import Any

from django.db import models


class ClockTimestamp(models.Func):
    """The `clock_timestamp()` function, which returns the actual time instead of the transaction's start time."""

    function = "clock_timestamp"
    template = "%(function)s()"
    output_field = models.DateTimeField()


class CurrentTransaction(models.Func):
    """The `pg_current_xact_id()` function, which returns the 64-bit transaction id. It never wraps around."""

    function = "pg_current_xact_id"
    template = "%(function)s()"


class TransactionIdField(models.Field):
    """An `xid8` column."""

    def db_type(self, connection: Any) -> str:
        return "xid8"


class SmallIntegerArrayField(models.Field):
    """A `smallint[]` column, read as a list of int. Django's ArrayField would require `django.contrib.postgres`."""

    def db_type(self, connection: Any) -> str:
        return "smallint[]"


class RealArrayField(models.Field):
    """A `real[]` column: an array of single-precision floats. Such data compresses poorly."""

    def db_type(self, connection: Any) -> str:
        return "real[]"


class KeyField(models.TextField):
    """A text column that sorts by UTF-8 bytes, as S3 lists keys, regardless of the database's locale."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        kwargs["db_collation"] = "C"
        super().__init__(*args, **kwargs)

    def deconstruct(self) -> Any:
        name, path, args, kwargs = super().deconstruct()
        del kwargs["db_collation"]
        return name, path, args, kwargs


class TextVectorField(models.Field):
    """A `tsvector` column."""

    def db_type(self, connection: Any) -> str:
        return "tsvector"


class KeyArrayField(models.Field):
    """A `text[]` column whose elements sort like a `KeyField`."""

    def db_type(self, connection: Any) -> str:
        return 'text[] COLLATE "C"'


class UuidArrayField(models.Field):
    """A `uuid[]` column."""

    def db_type(self, connection: Any) -> str:
        return "uuid[]"
