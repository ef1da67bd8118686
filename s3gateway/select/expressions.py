"""Translates S3 Select expressions to DuckDB SQL.

The translation uses an allowlist: the operators, casts and functions that S3 documents, and the columns that the table
provides.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final, Protocol

from sqlglot import exp

from s3gateway.select import timestamps
from s3gateway.select.arithmetic import AGGREGATES, Aggregator, calculate, negate
from s3gateway.select.comparisons import compare, is_among, is_element
from s3gateway.select.conversions import as_boolean, as_count, as_nullable, as_text, as_time, cast, finite, unify
from s3gateway.select.errors import SelectError
from s3gateway.select.statement import WILDCARD, ExactName, PathStep
from s3gateway.select.terms import (
    DECIMAL_DIGITS,
    NULL,
    TEXTS,
    SqlTerm,
    ValueKind,
    bind,
    bind_term,
    can_fail,
    fixed_point_constant,
    text_constant,
    text_literal,
)


class ColumnResolver(Protocol):
    def column(self, path: tuple[PathStep, ...], *, is_alias: bool) -> SqlTerm | None:
        """Return the expression for a path within each record, or None if the path is known not to exist.

        `is_alias` says that the name is also an alias, which applies if it is not a column. Raises `SelectError`.
        """
        ...

    def absent(self, name: str, *, quoted: bool) -> SqlTerm:
        """Return the expression for a name that is neither a column nor an alias, or raise `SelectError`."""
        ...


Node = exp.Expr
_ARITHMETIC: Final[dict[type[Node], str]] = {exp.Add: "+", exp.Sub: "-", exp.Mul: "*", exp.Div: "/", exp.Mod: "%"}
_COMPARISONS: Final[dict[type[Node], str]] = {
    exp.EQ: "=", exp.NEQ: "<>", exp.LT: "<", exp.LTE: "<=", exp.GT: ">", exp.GTE: ">=",
}  # fmt: skip
_CASTING_FUNCTIONS: Final = {"int": "INT", "float": "DOUBLE", "string": "TEXT", "bool": "BOOLEAN"}
"""The function-style casts that Ceph also accepts."""
MAX_SQL_CHARACTERS: Final = 8 << 20
"""The limit on one translated expression. A chain of aliases that each use the last one twice grows exponentially."""


class SqlTranslator:
    """Translates the expressions of one statement."""

    def __init__(self, columns: ColumnResolver) -> None:
        self._columns = columns
        self._aliases: dict[str, SqlTerm] = {}
        self._aliases_of_records: set[str] = set()
        self._aggregator = Aggregator()
        self._in_aggregate = False
        self._record_references = 0
        """The number of references to a record's values outside of aggregates."""

    def define(self, alias: str, node: Node) -> SqlTerm:
        """Translate an expression and let later expressions refer to it as `alias`, as Ceph allows."""
        before = self._record_references
        term = self._aliases[alias.lower()] = self.term(node)
        if self._record_references > before:
            self._aliases_of_records.add(alias.lower())
        return term

    def source(self, table: Callable[[], str], condition: Node | None) -> str:
        """Return the FROM and WHERE clauses for the result columns that have been translated."""
        if self._aggregator.is_used and self._record_references:
            raise SelectError("UnsupportedSqlStructure", "Beside an aggregate, every column must be in an aggregate.")
        self._in_aggregate = True  # Neither place allows an aggregate.
        where = "" if condition is None else f" WHERE {self._holds(condition)}"
        return self._aggregator.source(table() + where)

    def term(self, node: Node) -> SqlTerm:
        """Translate an expression. Raises `SelectError` for anything that S3 Select does not support."""
        handler = _HANDLERS.get(type(node))
        if handler is None:
            raise SelectError("UnsupportedSyntax", f"Not supported: {type(node).__name__.upper()}.")
        try:
            term = handler(self, node)
        except RecursionError:  # The parser reads a chain of operators in a loop, but its tree is deep.
            raise SelectError(
                "UnsupportedSyntax", "It chains too many operators. Use IN instead of many ORs."
            ) from None
        if len(term.sql) > MAX_SQL_CHARACTERS:
            raise SelectError("UnsupportedSyntax", "It is too complex. Use fewer operators or aliases.")
        return term

    def path_of(self, node: Node) -> tuple[PathStep, ...] | None:
        """Return the path of a reference to a column or nested value, or None for any other expression."""
        if isinstance(node, exp.Column):
            parts = [node.args.get(name) for name in ("catalog", "db", "table", "this")]
            if parts[1] is not None and isinstance(parts[-1], exp.Star):
                parts.pop()  # As in MinIO, `s.a.*` is the object `s.a`.
            if any(isinstance(part, exp.Star) for part in parts):
                raise SelectError("UnsupportedSyntax", "* stands only for the whole record, as in SELECT s.*.")
            return tuple(_name(part) for part in parts if part is not None)
        if isinstance(node, exp.Dot) and isinstance(node.expression, exp.Identifier):
            before = self.path_of(node.this)
            return None if before is None else (*before, _name(node.expression))
        if isinstance(node, exp.Dot) and isinstance(node.expression, exp.Star):
            return self.path_of(node.this)
        if isinstance(node, exp.Bracket) and len(node.expressions) == 1:
            index = node.expressions[0]
            before = self.path_of(node.this)
            if before is not None and isinstance(index, exp.Star):
                return (*before, WILDCARD)
            if before is not None and isinstance(index, exp.Literal):
                return (*before, ExactName(index.name) if index.is_string else _index(index))
        return None

    def _reference(self, node: Node) -> SqlTerm:
        path = self.path_of(node)
        if path is None:
            raise SelectError("UnsupportedSyntax", "A path has names and numbers only.")
        name = ".".join(map(str, path))
        alias = self._aliases.get(name.lower())
        found = self._columns.column(path, is_alias=alias is not None)
        if not self._in_aggregate and (found is not None or name.lower() in self._aliases_of_records):
            self._record_references += 1
        return found or alias or self._columns.absent(name, quoted=isinstance(path[-1], ExactName))

    def _operands(self, node: Node) -> tuple[SqlTerm, SqlTerm]:
        _allow_only_args(node, "this", "expression", "typed", "safe")
        return self.term(node.this), self.term(node.expression)

    def _arithmetic(self, node: Node) -> SqlTerm:
        return calculate(_ARITHMETIC[type(node)], *self._operands(node))

    def _comparison(self, node: Node) -> SqlTerm:
        return SqlTerm(compare(_COMPARISONS[type(node)], *self._operands(node)), ValueKind.BOOLEAN)

    def _connective(self, node: Node) -> SqlTerm:
        word = " AND " if isinstance(node, exp.And) else " OR "
        operands = [self._as_boolean(each) for each in node.flatten()]
        return SqlTerm(f"({word.join(operands)})", ValueKind.BOOLEAN)

    def _holds(self, node: Node, *, negated: bool = False) -> str:
        """Translate a condition for which NULL means the same as false, evaluating AND and OR from left to right.

        DuckDB would reorder them, and convert values that an earlier operand is meant to exclude.
        """
        node = node.unnest()
        if isinstance(node, exp.Not):
            return self._holds(node.this, negated=not negated)
        if not isinstance(node, exp.And | exp.Or):
            return f"(NOT {self._as_boolean(node)})" if negated else self._as_boolean(node)
        *first, last = operands = [self._holds(each, negated=negated) for each in node.flatten()]
        needs_all = isinstance(node, exp.And) != negated
        if not any(map(can_fail, operands[1:])):  # Plain operators let DuckDB skip parts of a Parquet file.
            return f"({(' AND ' if needs_all else ' OR ').join(operands)})"
        decision = "IS NOT TRUE THEN FALSE" if needs_all else "THEN TRUE"
        return f"(CASE {' '.join(f'WHEN {each} {decision}' for each in first)} ELSE {last} END)"

    def _as_boolean(self, node: Node) -> str:
        return as_boolean(self.term(node))

    def _text(self, node: Node) -> str:
        return as_text(self.term(node))

    def _time(self, node: Node) -> SqlTerm:
        return as_time(self.term(node))

    def _paren(self, node: Node) -> SqlTerm:
        return self.term(node.this)

    def _literal(self, node: Node) -> SqlTerm:
        if node.args.get("is_string"):
            return text_constant(node.name)
        if not node.name.replace(".", "", 1).isdecimal():
            return SqlTerm(finite(f"CAST({text_literal(node.name)} AS DOUBLE)"), ValueKind.FLOAT)
        constant = fixed_point_constant(f"{node.name}0" if node.name.endswith(".") else node.name)
        if constant is None:
            raise SelectError("IntegerOverflow", f"A number has at most {DECIMAL_DIGITS} digits.")
        return constant

    def _boolean(self, node: Node) -> SqlTerm:
        return SqlTerm("TRUE" if node.this else "FALSE", ValueKind.BOOLEAN)

    def _null(self, _node: Node) -> SqlTerm:
        return NULL

    def _negative(self, node: Node) -> SqlTerm:
        return negate(self.term(node.this))

    def _not(self, node: Node) -> SqlTerm:
        return SqlTerm(f"(NOT {self._as_boolean(node.this)})", ValueKind.BOOLEAN)

    def _is(self, node: Node) -> SqlTerm:
        _allow_only_args(node, "this", "expression")
        target = node.expression
        if isinstance(target, exp.Null):
            return SqlTerm(f"({as_nullable(self.term(node.this))} IS NULL)", ValueKind.BOOLEAN)
        if isinstance(target, exp.Column) and target.name.lower() == "missing":
            return SqlTerm(f"({self.term(node.this).sql} IS NULL)", ValueKind.BOOLEAN)
        if isinstance(target, exp.Boolean):
            return SqlTerm(f"({self._as_boolean(node.this)} IS {self.term(target).sql})", ValueKind.BOOLEAN)
        raise SelectError("UnsupportedSyntax", "IS takes NULL, MISSING, TRUE or FALSE.")

    def _like(self, node: Node, escape: str = "") -> SqlTerm:
        _allow_only_args(node, "this", "expression", "negate")
        word = "NOT LIKE" if node.args.get("negate") else "LIKE"
        return SqlTerm(f"({self._text(node.this)} {word} {self._text(node.expression)}{escape})", ValueKind.BOOLEAN)

    def _escape(self, node: Node) -> SqlTerm:
        escape = self.term(node.expression)
        if not isinstance(node.this, exp.Like) or escape.kind not in TEXTS:
            raise SelectError("UnsupportedSyntax", "ESCAPE takes one character after LIKE.")
        return self._like(node.this, f" ESCAPE {escape.sql}")

    def _in(self, node: Node) -> SqlTerm:
        if (listed := node.args.get("field")) is not None:
            _allow_only_args(node, "this", "field")
            return SqlTerm(is_element(self.term(node.this), self.term(listed)), ValueKind.BOOLEAN)
        _allow_only_args(node, "this", "expressions")
        choices = [self.term(each) for each in node.expressions]
        return SqlTerm(is_among(self.term(node.this), choices), ValueKind.BOOLEAN)

    def _between(self, node: Node) -> SqlTerm:
        _allow_only_args(node, "this", "low", "high")
        term, low, high = (self.term(node.args[name]) for name in ("this", "low", "high"))
        sql = bind_term(lambda value: f"{compare('>=', value, low)} AND {compare('<=', value, high)}", term)
        return SqlTerm(sql, ValueKind.BOOLEAN)

    def _case(self, node: Node) -> SqlTerm:
        _allow_only_args(node, "this", "ifs", "default")
        subject = None if node.this is None else self.term(node.this)
        tests = [branch.this for branch in node.args["ifs"]]
        conditions = [
            self._holds(test) if subject is None else compare("=", subject, self.term(test)) for test in tests
        ]
        nodes = [*(branch.args["true"] for branch in node.args["ifs"]), node.args.get("default") or exp.Null()]
        *results, default = unify([self.term(each) for each in nodes])
        branches = " ".join(f"WHEN {test} THEN {then.sql}" for test, then in zip(conditions, results, strict=True))
        return replace(default, sql=f"(CASE {branches} ELSE {default.sql} END)")

    def _concat(self, node: Node) -> SqlTerm:
        left, right = map(as_text, self._operands(node))
        return SqlTerm(f"({left} || {right})", ValueKind.TEXT)

    def _cast(self, node: Node) -> SqlTerm:
        _allow_only_args(node, "this", "to")
        target = node.args["to"]
        return cast(self.term(node.this), target.this.value, [each.name for each in target.expressions])

    def _extract(self, node: Node) -> SqlTerm:
        return SqlTerm(timestamps.extract_sql(node.this.name, self._time(node.expression)), ValueKind.INTEGER)

    def _trim(self, node: Node) -> SqlTerm:
        _allow_only_args(node, "this", "expression", "position")
        name = {"LEADING": "ltrim", "TRAILING": "rtrim"}.get(str(node.args.get("position") or "").upper(), "trim")
        characters = node.args.get("expression")
        term = self.term(node.this)
        # A field that was padded can still be a number.
        kind = ValueKind.FIELD if term.kind is ValueKind.FIELD else _derived_kind(term)
        trimmed = text_literal(" ") if characters is None else self._text(characters)
        return SqlTerm(f"{name}({as_text(term)}, {trimmed})", kind)

    def _substring(self, node: Node) -> SqlTerm:
        """Translate SUBSTRING. Positions start at 1, and positions before that still count towards the length."""
        _allow_only_args(node, "this", "start", "length")
        if node.args.get("start") is None:
            raise SelectError("EvaluatorInvalidArguments", "SUBSTRING takes a position.")
        counts = [as_count(self.term(each)) for each in (node.args["start"], node.args.get("length")) if each]

        def body(text: str, start: str, length: str | None = None) -> str:
            # `greatest` and `least` ignore NULL.
            absent = f"{start} IS NULL" + ("" if length is None else f" OR {length} IS NULL")
            more = "" if length is None else f", greatest({length} + least({start}, 1) - 1, 0)"
            return f"CASE WHEN {absent} THEN NULL ELSE substring({text}, greatest({start}, 1){more}) END"

        term = self.term(node.this)
        return SqlTerm(bind(body, as_text(term), *counts), _derived_kind(term))

    def _function(self, node: Node) -> SqlTerm:
        name, arguments = node.name.lower(), node.expressions
        if name in AGGREGATES:
            return self._aggregate(name, arguments)
        if name in _CASTING_FUNCTIONS:
            _check_arity(name, arguments, 1)
            return cast(self.term(arguments[0]), _CASTING_FUNCTIONS[name])
        if name in ("char_length", "character_length"):
            _check_arity(name, arguments, 1)
            return SqlTerm(f"length({self._text(arguments[0])})", ValueKind.INTEGER)
        if name in ("lower", "upper"):
            _check_arity(name, arguments, 1)
            term = self.term(arguments[0])
            return SqlTerm(f"{name}({as_text(term)})", _derived_kind(term))
        if name == "coalesce":
            _check_arity(name, arguments, max(1, len(arguments)))
            terms = unify([self.term(each) for each in arguments])
            return replace(terms[0], sql=f"coalesce({', '.join(term.sql for term in terms)})")
        if name == "nullif":
            _check_arity(name, arguments, 2)
            term, other = map(self.term, arguments)
            sql = bind_term(
                lambda value: f"CASE WHEN {compare('=', value, other)} THEN NULL ELSE {value.sql} END", term
            )
            return replace(term, sql=sql, literal=None)
        return self._time_function(name, arguments)

    def _aggregate(self, name: str, arguments: list[Node]) -> SqlTerm:
        _check_arity(name, arguments, 1)
        if self._in_aggregate:
            raise SelectError("UnsupportedSqlStructure", f"{name.upper()} cannot be in WHERE or in an aggregate.")
        if isinstance(arguments[0], exp.Star):
            if name != "count":
                raise SelectError("UnsupportedSyntax", f"{name.upper()} takes no *.")
            return self._aggregator.count_records()
        self._in_aggregate = True
        term = self.term(arguments[0])
        self._in_aggregate = False
        return self._aggregator.aggregate(name, term)

    def _time_function(self, name: str, arguments: list[Node]) -> SqlTerm:
        if name == "utcnow":
            _check_arity(name, arguments, 0)
            return timestamps.NOW
        if name == "to_timestamp":
            _check_arity(name, arguments, 1)
            return cast(self.term(arguments[0]), "TIMESTAMP")
        if name == "to_string":
            _check_arity(name, arguments, 2)
            pattern = self.term(arguments[1]).literal
            if pattern is None:
                raise SelectError("EvaluatorInvalidTimestampFormatPattern", "It must be a constant in single quotes.")
            return SqlTerm(timestamps.format_sql(self._time(arguments[0]), pattern), ValueKind.TEXT)
        if name in ("date_add", "date_diff"):
            _check_arity(name, arguments, 3)
            part = arguments[0].name
            if name == "date_add":
                return timestamps.date_add(part, as_count(self.term(arguments[1])), self._time(arguments[2]))
            return SqlTerm(
                timestamps.date_diff_sql(part, self._time(arguments[1]), self._time(arguments[2])), ValueKind.INTEGER
            )
        raise SelectError("UnsupportedFunction", f"Not supported: {name.upper()}.")


_HANDLERS: Final[dict[type[Node], Callable[[SqlTranslator, Node], SqlTerm]]] = {
    **dict.fromkeys(_ARITHMETIC, SqlTranslator._arithmetic),
    **dict.fromkeys(_COMPARISONS, SqlTranslator._comparison),
    exp.And: SqlTranslator._connective,
    exp.Anonymous: SqlTranslator._function,
    exp.Between: SqlTranslator._between,
    exp.Boolean: SqlTranslator._boolean,
    exp.Bracket: SqlTranslator._reference,
    exp.Case: SqlTranslator._case,
    exp.Cast: SqlTranslator._cast,
    exp.Column: SqlTranslator._reference,
    exp.DPipe: SqlTranslator._concat,
    exp.Dot: SqlTranslator._reference,
    exp.Escape: SqlTranslator._escape,
    exp.Extract: SqlTranslator._extract,
    exp.In: SqlTranslator._in,
    exp.Is: SqlTranslator._is,
    exp.Like: SqlTranslator._like,
    exp.Literal: SqlTranslator._literal,
    exp.Neg: SqlTranslator._negative,
    exp.Not: SqlTranslator._not,
    exp.Null: SqlTranslator._null,
    exp.Or: SqlTranslator._connective,
    exp.Paren: SqlTranslator._paren,
    exp.Substring: SqlTranslator._substring,
    exp.Trim: SqlTranslator._trim,
}


def _allow_only_args(node: Node, *names: str) -> None:
    """Raise `SelectError` if the node has arguments other than `names`, so that no syntax is silently ignored."""
    unexpected = {name for name, value in node.args.items() if value} - set(names)
    if unexpected:
        raise SelectError(
            "UnsupportedSyntax", f"Not supported: {type(node).__name__.upper()} with {sorted(unexpected)[0]}."
        )


def _check_arity(name: str, arguments: list[Node], count: int) -> None:
    if len(arguments) != count:
        raise SelectError("EvaluatorInvalidArguments", f"{name.upper()} was given {len(arguments)}, it takes {count}.")


def _index(literal: exp.Literal) -> int:
    if not literal.name.isdecimal():
        raise SelectError("UnsupportedSyntax", f"[{literal.name}] is no index.")
    return int(literal.name)


def _derived_kind(term: SqlTerm) -> ValueKind:
    """Return the kind of a string that a function makes from `term`. Text from the object may still spell a number."""
    return ValueKind.STRING if term.kind in (ValueKind.FIELD, ValueKind.STRING, ValueKind.JSON) else ValueKind.TEXT


def _name(node: Node) -> str:
    return ExactName(node.name) if node.args.get("quoted") else node.name
