"""Changes rows of the global database that are given as JSON, so that one of another version's schema fits too."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from typing import Any, Final

from django.db import IntegrityError, connection, transaction
from django.db.models import Model
from psycopg import sql

_RECORD: Final = "SELECT {columns} FROM jsonb_populate_record(NULL::{table}, %s)"
_INSERT: Final = sql.SQL(f"INSERT INTO {{table}} ({{columns}}) {_RECORD}")
_UPDATE: Final = sql.SQL(
    f"UPDATE {{table}} SET ({{columns}}) = ({_RECORD}) WHERE ({{key}}) = ({_RECORD.replace('columns', 'key')})"  # noqa: S608
)


def insert(model: type[Model], row: Mapping[str, Any]) -> bool:
    """Return False if the row conflicts with another, or refers to one that is missing. The other functions do too."""
    return _attempt(lambda: _execute(_INSERT, model, row))


def update(model: type[Model], row: Mapping[str, Any], values: Mapping[str, Any]) -> bool:
    return _attempt(lambda: _execute(_UPDATE, model, values, _key(model, row)))


def delete(model: type[Model], row: Mapping[str, Any]) -> bool:
    """Delete the row with those that belong to it."""
    return _attempt(model._default_manager.filter(**_key(model, row)).delete)


def _key(model: type[Model], row: Mapping[str, Any]) -> dict[str, Any]:
    return {field.attname: row[field.attname] for field in model._meta.pk_fields}


def _execute(template: sql.SQL, model: type[Model], *rows: Mapping[str, Any]) -> None:
    columns = [field.attname for field in model._meta.concrete_fields if field.attname in rows[0]]
    statement = template.format(
        table=sql.Identifier(model._meta.db_table),
        columns=sql.SQL(", ").join(map(sql.Identifier, columns)),
        key=sql.SQL(", ").join(map(sql.Identifier, rows[-1])),
    )
    with connection.cursor() as cursor:
        cursor.execute(statement.as_string(), [json.dumps(row) for row in rows])


def _attempt(change: Callable[[], object]) -> bool:
    try:
        with transaction.atomic(), connection.cursor() as cursor:
            change()
            cursor.execute("SET CONSTRAINTS ALL IMMEDIATE; SET CONSTRAINTS ALL DEFERRED")
    except IntegrityError:
        return False
    return True
