"""Translates S3 Select expressions to DuckDB SQL.

The translation uses an allowlist: the operators, casts and functions that S3 documents, and the columns that the table
provides.
"""

from __future__ import annotations

import enum
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, Protocol

from sqlglot import exp

from s3gateway.select import timestamps
from s3gateway.select.errors import SelectError
from s3gateway.select.statement import PathStep


class ValueKind(enum.Enum):
    TEXT = "text"
    NUMBER = "number"
    BOOLEAN = "boolean"
    TIME = "time"
    OTHER = "other"


@dataclass(frozen=True, slots=True)
class SqlTerm:
    sql: str
    kind: ValueKind = ValueKind.OTHER


class ColumnResolver(Protocol):
    def column(self, path: tuple[PathStep, ...], *, quoted: bool) -> SqlTerm | None:
        """Return the expression for a path within each record, or None if the path is known not to exist.

        A `quoted` name is matched case-sensitively. Raises `SelectError`.
        """
        ...

    def absent(self, name: str, *, quoted: bool) -> SqlTerm:
        """Return the expression for a name that is neither a column nor an alias, or raise `SelectError`."""
        ...


def text_literal(value: str) -> str:
    return "'" + value.replace("'", "''") + "'"


def identifier(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


Node = exp.Expression
_ARITHMETIC: Final[dict[type[Node], str]] = {exp.Add: "+", exp.Sub: "-", exp.Mul: "*", exp.Div: "/", exp.Mod: "%"}
_COMPARISONS: Final[dict[type[Node], str]] = {
    exp.EQ: "=", exp.NEQ: "<>", exp.LT: "<", exp.LTE: "<=", exp.GT: ">", exp.GTE: ">=",
}  # fmt: skip
_TYPES: Final = {
    "BOOLEAN": ("BOOLEAN", ValueKind.BOOLEAN),
    "INT": ("BIGINT", ValueKind.NUMBER),
    "BIGINT": ("BIGINT", ValueKind.NUMBER),
    "FLOAT": ("DOUBLE", ValueKind.NUMBER),
    "DOUBLE": ("DOUBLE", ValueKind.NUMBER),
    "DECIMAL": ("DECIMAL", ValueKind.NUMBER),
    "TEXT": ("VARCHAR", ValueKind.TEXT),
    "VARCHAR": ("VARCHAR", ValueKind.TEXT),
    "CHAR": ("VARCHAR", ValueKind.TEXT),
    "TIMESTAMP": ("TIMESTAMP", ValueKind.TIME),
}
_CASTING_FUNCTIONS: Final = {"int": "INT", "float": "DOUBLE", "string": "TEXT", "bool": "BOOLEAN"}
"""The function-style casts that Ceph also accepts."""
_AGGREGATES: Final = {"avg", "count", "max", "min", "sum"}
_DECIMAL_DIGITS: Final = 38
MAX_COPIED_TERMS: Final = 5000


class SqlTranslator:
    """Translates the expressions of one statement."""

    def __init__(self, columns: ColumnResolver) -> None:
        self._columns = columns
        self._aliases: dict[str, int] = {}
        """The aliases defined so far, each with the number of terms in its expression."""
        self._terms = self._copied_terms = 0

    def define(self, alias: str, node: Node) -> SqlTerm:
        """Translate an expression and let later expressions refer to it as `alias`, as Ceph allows."""
        before = self._terms
        term = self.term(node)
        self._aliases[alias.lower()] = self._terms - before
        return term

    def term(self, node: Node) -> SqlTerm:
        """Translate an expression. Raises `SelectError` for anything that S3 Select does not support."""
        self._terms += 1
        kind = type(node)
        try:
            if kind in _ARITHMETIC:
                left, right = (self._number(each) for each in self._operands(node))
                return SqlTerm(f"({left} {_ARITHMETIC[kind]} {right})", ValueKind.NUMBER)
            if kind in _COMPARISONS:
                left, right = _comparable(*(self.term(each) for each in self._operands(node)))
                return SqlTerm(f"({left} {_COMPARISONS[kind]} {right})", ValueKind.BOOLEAN)
            if kind in (exp.And, exp.Or):
                left, right = (self._as_boolean(each) for each in self._operands(node))
                return SqlTerm(f"({left} {'AND' if kind is exp.And else 'OR'} {right})", ValueKind.BOOLEAN)
            handler = _HANDLERS.get(kind)
            if handler is None:
                raise SelectError("UnsupportedSyntax", f"Not supported: {kind.__name__.upper()}.")
            return handler(self, node)
        except RecursionError:  # The parser reads a chain of operators in a loop, but its tree is deep.
            raise SelectError(
                "UnsupportedSyntax", "It chains too many operators. Use IN instead of many ORs."
            ) from None

    def path_of(self, node: Node) -> tuple[PathStep, ...] | None:
        """Return the path of a reference to a column or nested value, or None for any other expression."""
        if isinstance(node, exp.Column):
            parts = [node.args.get(name) for name in ("catalog", "db", "table", "this")]
            if any(isinstance(part, exp.Star) for part in parts):
                raise SelectError("ParseAsteriskIsNotAloneInSelectList")
            return tuple(part.name for part in parts if part is not None)
        if isinstance(node, exp.Dot) and isinstance(node.expression, exp.Identifier):
            before = self.path_of(node.this)
            return None if before is None else (*before, node.expression.name)
        if isinstance(node, exp.Bracket) and len(node.expressions) == 1:
            index = node.expressions[0]
            before = self.path_of(node.this)
            if before is not None and isinstance(index, exp.Literal):
                return (*before, index.name if index.is_string else _index(index))
        return None

    def _reference(self, node: Node) -> SqlTerm:
        path = self.path_of(node)
        if path is None:
            raise SelectError("UnsupportedSyntax", "A path has names and numbers only.")
        last = node.this if isinstance(node, exp.Column) else None
        quoted = isinstance(last, exp.Identifier) and bool(last.args.get("quoted"))
        found = self._columns.column(path, quoted=quoted)
        if found is not None:
            return found
        name = ".".join(map(str, path))
        size = self._aliases.get(name.lower())
        return self._columns.absent(name, quoted=quoted) if size is None else self._alias_reference(name, size)

    def _alias_reference(self, alias: str, size: int) -> SqlTerm:
        """Return a reference to an alias, limiting the total expansion.

        DuckDB inlines aliases, so a chain in which each uses the previous one twice grows exponentially.
        """
        self._terms += size
        self._copied_terms += size
        if self._copied_terms > MAX_COPIED_TERMS:
            raise SelectError("UnsupportedSyntax", f"Aliases stand for more than {MAX_COPIED_TERMS} terms.")
        return SqlTerm(identifier(alias))

    def _operands(self, node: Node) -> tuple[Node, Node]:
        _allow_only_args(node, "this", "expression", "typed", "safe")
        return node.this, node.expression

    def _number(self, node: Node) -> str:
        term = self.term(node)
        return f"CAST({term.sql} AS DOUBLE)" if term.kind is ValueKind.TEXT else term.sql

    def condition(self, node: Node) -> str:
        """Translate the condition of a WHERE clause."""
        return self._as_boolean(node)

    def _as_boolean(self, node: Node) -> str:
        term = self.term(node)
        return term.sql if term.kind is ValueKind.BOOLEAN else f"TRY_CAST({term.sql} AS BOOLEAN)"

    def _text(self, node: Node) -> str:
        term = self.term(node)
        return term.sql if term.kind is ValueKind.TEXT else f"CAST({term.sql} AS VARCHAR)"

    def _time(self, node: Node) -> str:
        term = self.term(node)
        return term.sql if term.kind is ValueKind.TIME else timestamps.parse_sql(term.sql)

    def _paren(self, node: Node) -> SqlTerm:
        return self.term(node.this)

    def _literal(self, node: Node) -> SqlTerm:
        if node.args.get("is_string"):
            return SqlTerm(text_literal(node.name), ValueKind.TEXT)
        whole, point, fraction = node.name.partition(".")
        if not (whole + fraction).isdecimal():
            return SqlTerm(f"CAST({text_literal(node.name)} AS DOUBLE)", ValueKind.NUMBER)
        if len(whole + fraction) > _DECIMAL_DIGITS:
            raise SelectError("IntegerOverflow", f"A number has at most {_DECIMAL_DIGITS} digits.")
        if not point:
            return SqlTerm(node.name, ValueKind.NUMBER)
        return SqlTerm(f"CAST({node.name} AS DECIMAL({_DECIMAL_DIGITS},{len(fraction)}))", ValueKind.NUMBER)

    def _boolean(self, node: Node) -> SqlTerm:
        return SqlTerm("TRUE" if node.this else "FALSE", ValueKind.BOOLEAN)

    def _null(self, _node: Node) -> SqlTerm:
        return SqlTerm("NULL")

    def _negative(self, node: Node) -> SqlTerm:
        return SqlTerm(f"(-{self._number(node.this)})", ValueKind.NUMBER)

    def _not(self, node: Node) -> SqlTerm:
        return SqlTerm(f"(NOT {self._as_boolean(node.this)})", ValueKind.BOOLEAN)

    def _is(self, node: Node) -> SqlTerm:
        target = node.expression
        if isinstance(target, exp.Null) or (isinstance(target, exp.Column) and target.name.lower() == "missing"):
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
        if not isinstance(node.this, exp.Like) or escape.kind is not ValueKind.TEXT:
            raise SelectError("UnsupportedSyntax", "ESCAPE takes one character after LIKE.")
        return self._like(node.this, f" ESCAPE {escape.sql}")

    def _in(self, node: Node) -> SqlTerm:
        _allow_only_args(node, "this", "expressions")
        terms = [self.term(each) for each in node.expressions]
        if len({term.kind for term in terms}) == 1:
            left, values = self.term(node.this), []
            for term in terms:
                operand, value = _comparable(left, term)
                values.append(value)
            return SqlTerm(f"({operand} IN ({', '.join(values)}))", ValueKind.BOOLEAN)
        return SqlTerm(
            "("
            + " OR ".join(self.term(exp.EQ(this=node.this, expression=each)).sql for each in node.expressions)
            + ")",
            ValueKind.BOOLEAN,
        )

    def _between(self, node: Node) -> SqlTerm:
        _allow_only_args(node, "this", "low", "high")
        low = self.term(exp.GTE(this=node.this, expression=node.args["low"]))
        high = self.term(exp.LTE(this=node.this, expression=node.args["high"]))
        return SqlTerm(f"({low.sql} AND {high.sql})", ValueKind.BOOLEAN)

    def _case(self, node: Node) -> SqlTerm:
        _allow_only_args(node, "this", "ifs", "default")
        branches, kinds = [], set()
        for branch in node.args["ifs"]:
            condition = branch.this if node.this is None else exp.EQ(this=node.this, expression=branch.this)
            result = self.term(branch.args["true"])
            branches.append(f"WHEN {self._as_boolean(condition)} THEN {result.sql}")
            kinds.add(result.kind)
        default = node.args.get("default")
        if default is not None:
            result = self.term(default)
            branches.append(f"ELSE {result.sql}")
            kinds.add(result.kind)
        return SqlTerm(f"(CASE {' '.join(branches)} END)", kinds.pop() if len(kinds) == 1 else ValueKind.OTHER)

    def _concat(self, node: Node) -> SqlTerm:
        left, right = (self._text(each) for each in self._operands(node))
        return SqlTerm(f"({left} || {right})", ValueKind.TEXT)

    def _cast(self, node: Node) -> SqlTerm:
        _allow_only_args(node, "this", "to")
        target = node.args["to"]
        return self._cast_to(node.this, target.this.value, [each.name for each in target.expressions])

    def _cast_to(self, node: Node, name: str, sizes: list[str]) -> SqlTerm:
        if name not in _TYPES:
            raise SelectError("InvalidDataType", f"Not supported: {name}.")
        target, kind = _TYPES[name]
        if kind is ValueKind.TIME:
            return SqlTerm(self._time(node), ValueKind.TIME)
        if target == "DECIMAL":
            if len(sizes) > 2 or not all(size.isdecimal() for size in sizes):
                raise SelectError("InvalidDataType", "DECIMAL takes a precision and a scale.")
            target = f"DECIMAL({', '.join(sizes or ('38', '10'))})"
        return SqlTerm(f"CAST({self.term(node).sql} AS {target})", kind)

    def _extract(self, node: Node) -> SqlTerm:
        return SqlTerm(timestamps.extract_sql(node.this.name, self._time(node.expression)), ValueKind.NUMBER)

    def _trim(self, node: Node) -> SqlTerm:
        _allow_only_args(node, "this", "expression", "position")
        name = {"LEADING": "ltrim", "TRAILING": "rtrim"}.get(str(node.args.get("position") or "").upper(), "trim")
        characters = node.args.get("expression")
        more = "" if characters is None else f", {self._text(characters)}"
        return SqlTerm(f"{name}({self._text(node.this)}{more})", ValueKind.TEXT)

    def _substring(self, node: Node) -> SqlTerm:
        """Translate SUBSTRING. Positions start at 1, and positions before that still count towards the length."""
        _allow_only_args(node, "this", "start", "length")
        text, start = self._text(node.this), self._number(node.args["start"])
        length = node.args.get("length")
        more = "" if length is None else f", greatest({self._number(length)} + least({start}, 1) - 1, 0)::BIGINT"
        return SqlTerm(f"substring({text}, greatest({start}, 1)::BIGINT{more})", ValueKind.TEXT)

    def _function(self, node: Node) -> SqlTerm:
        name, arguments = node.name.lower(), node.expressions
        if name in _AGGREGATES:
            return self._aggregate(name, arguments)
        if name in _CASTING_FUNCTIONS:
            _check_arity(name, arguments, 1)
            return self._cast_to(arguments[0], _CASTING_FUNCTIONS[name], [])
        if name in ("char_length", "character_length"):
            _check_arity(name, arguments, 1)
            return SqlTerm(f"length({self._text(arguments[0])})", ValueKind.NUMBER)
        if name in ("lower", "upper"):
            _check_arity(name, arguments, 1)
            return SqlTerm(f"{name}({self._text(arguments[0])})", ValueKind.TEXT)
        if name == "coalesce":
            terms = [self.term(each) for each in arguments]
            _check_arity(name, arguments, max(1, len(arguments)))
            return SqlTerm(f"coalesce({', '.join(term.sql for term in terms)})", terms[0].kind)
        if name == "nullif":
            _check_arity(name, arguments, 2)
            term, same = self.term(arguments[0]), self.term(exp.EQ(this=arguments[0], expression=arguments[1]))
            return SqlTerm(f"(CASE WHEN {same.sql} THEN NULL ELSE {term.sql} END)", term.kind)
        return self._time_function(name, arguments)

    def _aggregate(self, name: str, arguments: list[Node]) -> SqlTerm:
        _check_arity(name, arguments, 1)
        if isinstance(arguments[0], exp.Star):
            if name != "count":
                raise SelectError("UnsupportedSyntax", f"{name.upper()} takes no *.")
            return SqlTerm("count(*)", ValueKind.NUMBER)
        if name in ("avg", "sum"):
            return SqlTerm(f"{name}({self._number(arguments[0])})", ValueKind.NUMBER)
        term = self.term(arguments[0])
        return SqlTerm(f"{name}({term.sql})", ValueKind.NUMBER if name == "count" else term.kind)

    def _time_function(self, name: str, arguments: list[Node]) -> SqlTerm:
        if name == "utcnow":
            _check_arity(name, arguments, 0)
            return SqlTerm(timestamps.NOW, ValueKind.TIME)
        if name == "to_timestamp":
            _check_arity(name, arguments, 1)
            return SqlTerm(self._time(arguments[0]), ValueKind.TIME)
        if name == "to_string":
            _check_arity(name, arguments, 2)
            if not isinstance(arguments[1], exp.Literal | exp.Column):
                raise SelectError("EvaluatorInvalidTimestampFormatPattern", "It is a text.")
            return SqlTerm(timestamps.format_sql(self._time(arguments[0]), arguments[1].name), ValueKind.TEXT)
        if name in ("date_add", "date_diff"):
            _check_arity(name, arguments, 3)
            part = arguments[0].name
            if name == "date_add":
                sql = timestamps.date_add_sql(part, self._number(arguments[1]), self._time(arguments[2]))
                return SqlTerm(sql, ValueKind.TIME)
            return SqlTerm(
                timestamps.date_diff_sql(part, self._time(arguments[1]), self._time(arguments[2])), ValueKind.NUMBER
            )
        raise SelectError("UnsupportedFunction", f"Not supported: {name.upper()}.")


_HANDLERS: Final[dict[type[Node], Callable[[SqlTranslator, Node], SqlTerm]]] = {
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


def _comparable(left: SqlTerm, right: SqlTerm) -> tuple[str, str]:
    """Cast a text operand to the type of the other operand.

    Text that is not a valid number or boolean matches nothing.
    """
    return _coerce(left, right.kind), _coerce(right, left.kind)


def _coerce(term: SqlTerm, kind: ValueKind) -> str:
    if term.kind is ValueKind.TEXT and kind is ValueKind.NUMBER:
        return f"TRY_CAST({term.sql} AS DOUBLE)"
    if term.kind is ValueKind.TEXT and kind is ValueKind.BOOLEAN:
        return f"TRY_CAST({term.sql} AS BOOLEAN)"
    if term.kind is ValueKind.TEXT and kind is ValueKind.TIME:
        return timestamps.parse_sql(term.sql)
    return term.sql
