"""Querysets that are turned into SQL only once. The ORM takes several times longer to build a lookup than to run it.

    @CompiledQuery
    def apps_named(tenant_id: int, name: str) -> QuerySet[App]:
        return App.objects.filter(tenant_id=tenant_id, name=name)

    app = apps_named.first(7, "web")

The function is called once, with expressions for its arguments, so it may only compare columns with them. The values
reach the database unconverted, and must be texts or numbers. Django still runs the statement and builds the results.

Before raising Django's pin, check that querysets still use `Query.get_compiler`, and compilers `as_sql`.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable
from copy import copy
from functools import cached_property
from typing import Any, NamedTuple

from django.db import connections
from django.db.models import Expression, Field, QuerySet
from django.db.transaction import TransactionManagementError


class _Argument(Expression):
    def __init__(self, position: int) -> None:
        super().__init__(output_field=Field())
        self.position = position

    def as_sql(self, compiler: Any, connection: Any) -> tuple[str, Any]:
        return "%s", (self,)


class _Template(NamedTuple):
    queryset: QuerySet[Any, Any]
    compiler: Any
    sql: str
    parameters: tuple[Any, ...]


class CompiledQuery[*Arguments, Row]:
    """Calling it returns the rows of the queryset."""

    def __init__(self, build: Callable[[*Arguments], QuerySet[Any, Row]]) -> None:
        self._build: Callable[..., QuerySet[Any, Row]] = build

    def __call__(self, *arguments: *Arguments) -> list[Row]:
        template, values = self._template, list[object](arguments)
        compiler = copy(template.compiler)
        compiler.connection = connections[compiler.using]
        if compiler.query.select_for_update and compiler.connection.get_autocommit():
            raise TransactionManagementError("select_for_update cannot be used outside of a transaction.")
        bound = tuple(values[each.position] if isinstance(each, _Argument) else each for each in template.parameters)
        compiler.as_sql = lambda: (template.sql, bound)
        rows: Any = template.queryset.all()
        rows.query.get_compiler = lambda *_, **__: compiler
        return list(rows)

    def first(self, *arguments: *Arguments) -> Row | None:
        """Return the first row. Unlike `QuerySet.first`, this neither sorts nor limits the rows."""
        return next(iter(self(*arguments)), None)

    @cached_property
    def _template(self) -> _Template:
        queryset = self._build(*map(_Argument, range(len(inspect.signature(self._build).parameters))))
        compiler: Any = queryset.query.get_compiler(queryset.db)
        sql, parameters = compiler.as_sql()
        compiler.connection = None  # It belongs to this thread.
        return _Template(queryset, compiler, sql, tuple(parameters))
