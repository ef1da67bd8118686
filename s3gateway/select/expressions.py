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
from s3gateway.select.errors import Refused
from s3gateway.select.statement import PathStep


class Kind(enum.Enum):
    TEXT = "text"
    NUMBER = "number"
    BOOLEAN = "boolean"
    TIME = "time"
    OTHER = "other"


@dataclass(frozen=True, slots=True)
class Term:
    sql: str
    kind: Kind = Kind.OTHER


class Columns(Protocol):
    def column(self, path: tuple[PathStep, ...], *, quoted: bool) -> Term | None:
        """Return the expression for a path within each record, or None if the path is known not to exist.

        A `quoted` name is matched case-sensitively. Raises `Refused`.
        """
        ...

    def absent(self, name: str, *, quoted: bool) -> Term:
        """Return the expression for a name that is neither a column nor an alias, or raise `Refused`."""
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
    "BOOLEAN": ("BOOLEAN", Kind.BOOLEAN),
    "INT": ("BIGINT", Kind.NUMBER),
    "BIGINT": ("BIGINT", Kind.NUMBER),
    "FLOAT": ("DOUBLE", Kind.NUMBER),
    "DOUBLE": ("DOUBLE", Kind.NUMBER),
    "DECIMAL": ("DECIMAL", Kind.NUMBER),
    "TEXT": ("VARCHAR", Kind.TEXT),
    "VARCHAR": ("VARCHAR", Kind.TEXT),
    "CHAR": ("VARCHAR", Kind.TEXT),
    "TIMESTAMP": ("TIMESTAMP", Kind.TIME),
}
_CASTING_FUNCTIONS: Final = {"int": "INT", "float": "DOUBLE", "string": "TEXT", "bool": "BOOLEAN"}
"""The function-style casts that Ceph also accepts."""
_AGGREGATES: Final = {"avg", "count", "max", "min", "sum"}
_DECIMAL_DIGITS: Final = 38
MAX_COPIED_TERMS: Final = 5000


class Translator:
    """Translates the expressions of one statement."""

    def __init__(self, columns: Columns) -> None:
        self._columns = columns
        self._aliases: dict[str, int] = {}
        """The aliases defined so far, each with the number of terms in its expression."""
        self._terms = self._copied_terms = 0

    def define(self, alias: str, node: Node) -> Term:
        """Translate an expression and let later expressions refer to it as `alias`, as Ceph allows."""
        before = self._terms
        term = self.term(node)
        self._aliases[alias.lower()] = self._terms - before
        return term

    def term(self, node: Node) -> Term:
        """Translate an expression. Raises `Refused` for anything that S3 Select does not support."""
        self._terms += 1
        kind = type(node)
        if kind in _ARITHMETIC:
            left, right = (self._number(each) for each in self._two(node))
            return Term(f"({left} {_ARITHMETIC[kind]} {right})", Kind.NUMBER)
        if kind in _COMPARISONS:
            left, right = _comparable(*(self.term(each) for each in self._two(node)))
            return Term(f"({left} {_COMPARISONS[kind]} {right})", Kind.BOOLEAN)
        if kind in (exp.And, exp.Or):
            left, right = (self._truth(each) for each in self._two(node))
            return Term(f"({left} {'AND' if kind is exp.And else 'OR'} {right})", Kind.BOOLEAN)
        handler = _HANDLERS.get(kind)
        if handler is None:
            raise Refused("UnsupportedSyntax", f"Not supported: {kind.__name__.upper()}.")
        return handler(self, node)

    def path_of(self, node: Node) -> tuple[PathStep, ...] | None:
        """Return the path of a reference to a column or nested value, or None for any other expression."""
        if isinstance(node, exp.Column):
            parts = [node.args.get(name) for name in ("catalog", "db", "table", "this")]
            if any(isinstance(part, exp.Star) for part in parts):
                raise Refused("ParseAsteriskIsNotAloneInSelectList")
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

    def _reference(self, node: Node) -> Term:
        path = self.path_of(node)
        if path is None:
            raise Refused("UnsupportedSyntax", "A path has names and numbers only.")
        last = node.this if isinstance(node, exp.Column) else None
        quoted = isinstance(last, exp.Identifier) and bool(last.args.get("quoted"))
        found = self._columns.column(path, quoted=quoted)
        if found is not None:
            return found
        name = ".".join(map(str, path))
        size = self._aliases.get(name.lower())
        return self._columns.absent(name, quoted=quoted) if size is None else self._copy(name, size)

    def _copy(self, alias: str, size: int) -> Term:
        """Return a reference to an alias, limiting the total expansion.

        DuckDB inlines aliases, so a chain in which each uses the previous one twice grows exponentially.
        """
        self._terms += size
        self._copied_terms += size
        if self._copied_terms > MAX_COPIED_TERMS:
            raise Refused("UnsupportedSyntax", f"Aliases stand for more than {MAX_COPIED_TERMS} terms.")
        return Term(identifier(alias))

    def _two(self, node: Node) -> tuple[Node, Node]:
        _only(node, "this", "expression", "typed", "safe")
        return node.this, node.expression

    def _number(self, node: Node) -> str:
        term = self.term(node)
        return f"CAST({term.sql} AS DOUBLE)" if term.kind is Kind.TEXT else term.sql

    def condition(self, node: Node) -> str:
        """Translate the condition of a WHERE clause."""
        return self._truth(node)

    def _truth(self, node: Node) -> str:
        term = self.term(node)
        return term.sql if term.kind is Kind.BOOLEAN else f"TRY_CAST({term.sql} AS BOOLEAN)"

    def _text(self, node: Node) -> str:
        term = self.term(node)
        return term.sql if term.kind is Kind.TEXT else f"CAST({term.sql} AS VARCHAR)"

    def _time(self, node: Node) -> str:
        term = self.term(node)
        return term.sql if term.kind is Kind.TIME else timestamps.parsed(term.sql)

    def _paren(self, node: Node) -> Term:
        return self.term(node.this)

    def _literal(self, node: Node) -> Term:
        if node.args.get("is_string"):
            return Term(text_literal(node.name), Kind.TEXT)
        whole, point, fraction = node.name.partition(".")
        if not (whole + fraction).isdecimal():
            return Term(f"CAST({text_literal(node.name)} AS DOUBLE)", Kind.NUMBER)
        if len(whole + fraction) > _DECIMAL_DIGITS:
            raise Refused("IntegerOverflow", f"A number has at most {_DECIMAL_DIGITS} digits.")
        if not point:
            return Term(node.name, Kind.NUMBER)
        return Term(f"CAST({node.name} AS DECIMAL({_DECIMAL_DIGITS},{len(fraction)}))", Kind.NUMBER)

    def _boolean(self, node: Node) -> Term:
        return Term("TRUE" if node.this else "FALSE", Kind.BOOLEAN)

    def _null(self, _node: Node) -> Term:
        return Term("NULL")

    def _negative(self, node: Node) -> Term:
        return Term(f"(-{self._number(node.this)})", Kind.NUMBER)

    def _not(self, node: Node) -> Term:
        return Term(f"(NOT {self._truth(node.this)})", Kind.BOOLEAN)

    def _is(self, node: Node) -> Term:
        asked = node.expression
        if isinstance(asked, exp.Null) or (isinstance(asked, exp.Column) and asked.name.lower() == "missing"):
            return Term(f"({self.term(node.this).sql} IS NULL)", Kind.BOOLEAN)
        if isinstance(asked, exp.Boolean):
            return Term(f"({self._truth(node.this)} IS {self.term(asked).sql})", Kind.BOOLEAN)
        raise Refused("UnsupportedSyntax", "IS takes NULL, MISSING, TRUE or FALSE.")

    def _like(self, node: Node, escape: str = "") -> Term:
        _only(node, "this", "expression", "negate")
        word = "NOT LIKE" if node.args.get("negate") else "LIKE"
        return Term(f"({self._text(node.this)} {word} {self._text(node.expression)}{escape})", Kind.BOOLEAN)

    def _escape(self, node: Node) -> Term:
        escape = self.term(node.expression)
        if not isinstance(node.this, exp.Like) or escape.kind is not Kind.TEXT:
            raise Refused("UnsupportedSyntax", "ESCAPE takes one character after LIKE.")
        return self._like(node.this, f" ESCAPE {escape.sql}")

    def _in(self, node: Node) -> Term:
        _only(node, "this", "expressions")
        terms = [self.term(each) for each in node.expressions]
        if len({term.kind for term in terms}) == 1:
            left, values = self.term(node.this), []
            for term in terms:
                wanted, value = _comparable(left, term)
                values.append(value)
            return Term(f"({wanted} IN ({', '.join(values)}))", Kind.BOOLEAN)
        return Term(
            "("
            + " OR ".join(self.term(exp.EQ(this=node.this, expression=each)).sql for each in node.expressions)
            + ")",
            Kind.BOOLEAN,
        )

    def _between(self, node: Node) -> Term:
        _only(node, "this", "low", "high")
        low = self.term(exp.GTE(this=node.this, expression=node.args["low"]))
        high = self.term(exp.LTE(this=node.this, expression=node.args["high"]))
        return Term(f"({low.sql} AND {high.sql})", Kind.BOOLEAN)

    def _case(self, node: Node) -> Term:
        _only(node, "this", "ifs", "default")
        branches, kinds = [], set()
        for branch in node.args["ifs"]:
            condition = branch.this if node.this is None else exp.EQ(this=node.this, expression=branch.this)
            result = self.term(branch.args["true"])
            branches.append(f"WHEN {self._truth(condition)} THEN {result.sql}")
            kinds.add(result.kind)
        default = node.args.get("default")
        if default is not None:
            result = self.term(default)
            branches.append(f"ELSE {result.sql}")
            kinds.add(result.kind)
        return Term(f"(CASE {' '.join(branches)} END)", kinds.pop() if len(kinds) == 1 else Kind.OTHER)

    def _concat(self, node: Node) -> Term:
        left, right = (self._text(each) for each in self._two(node))
        return Term(f"({left} || {right})", Kind.TEXT)

    def _cast(self, node: Node) -> Term:
        _only(node, "this", "to")
        asked = node.args["to"]
        return self._cast_to(node.this, asked.this.value, [each.name for each in asked.expressions])

    def _cast_to(self, node: Node, name: str, sizes: list[str]) -> Term:
        if name not in _TYPES:
            raise Refused("InvalidDataType", f"Not supported: {name}.")
        target, kind = _TYPES[name]
        if kind is Kind.TIME:
            return Term(self._time(node), Kind.TIME)
        if target == "DECIMAL":
            if len(sizes) > 2 or not all(size.isdecimal() for size in sizes):
                raise Refused("InvalidDataType", "DECIMAL takes a precision and a scale.")
            target = f"DECIMAL({', '.join(sizes or ('38', '10'))})"
        return Term(f"CAST({self.term(node).sql} AS {target})", kind)

    def _extract(self, node: Node) -> Term:
        return Term(timestamps.extracted(node.this.name, self._time(node.expression)), Kind.NUMBER)

    def _trim(self, node: Node) -> Term:
        _only(node, "this", "expression", "position")
        name = {"LEADING": "ltrim", "TRAILING": "rtrim"}.get(str(node.args.get("position") or "").upper(), "trim")
        characters = node.args.get("expression")
        more = "" if characters is None else f", {self._text(characters)}"
        return Term(f"{name}({self._text(node.this)}{more})", Kind.TEXT)

    def _substring(self, node: Node) -> Term:
        """Translate SUBSTRING. Positions start at 1, and positions before that still count towards the length."""
        _only(node, "this", "start", "length")
        text, start = self._text(node.this), self._number(node.args["start"])
        length = node.args.get("length")
        more = "" if length is None else f", greatest({self._number(length)} + least({start}, 1) - 1, 0)::BIGINT"
        return Term(f"substring({text}, greatest({start}, 1)::BIGINT{more})", Kind.TEXT)

    def _function(self, node: Node) -> Term:
        name, arguments = node.name.lower(), node.expressions
        if name in _AGGREGATES:
            return self._aggregate(name, arguments)
        if name in _CASTING_FUNCTIONS:
            _count(name, arguments, 1)
            return self._cast_to(arguments[0], _CASTING_FUNCTIONS[name], [])
        if name in ("char_length", "character_length"):
            _count(name, arguments, 1)
            return Term(f"length({self._text(arguments[0])})", Kind.NUMBER)
        if name in ("lower", "upper"):
            _count(name, arguments, 1)
            return Term(f"{name}({self._text(arguments[0])})", Kind.TEXT)
        if name == "coalesce":
            terms = [self.term(each) for each in arguments]
            _count(name, arguments, max(1, len(arguments)))
            return Term(f"coalesce({', '.join(term.sql for term in terms)})", terms[0].kind)
        if name == "nullif":
            _count(name, arguments, 2)
            term, same = self.term(arguments[0]), self.term(exp.EQ(this=arguments[0], expression=arguments[1]))
            return Term(f"(CASE WHEN {same.sql} THEN NULL ELSE {term.sql} END)", term.kind)
        return self._time_function(name, arguments)

    def _aggregate(self, name: str, arguments: list[Node]) -> Term:
        _count(name, arguments, 1)
        if isinstance(arguments[0], exp.Star):
            if name != "count":
                raise Refused("UnsupportedSyntax", f"{name.upper()} takes no *.")
            return Term("count(*)", Kind.NUMBER)
        if name in ("avg", "sum"):
            return Term(f"{name}({self._number(arguments[0])})", Kind.NUMBER)
        term = self.term(arguments[0])
        return Term(f"{name}({term.sql})", Kind.NUMBER if name == "count" else term.kind)

    def _time_function(self, name: str, arguments: list[Node]) -> Term:
        if name == "utcnow":
            _count(name, arguments, 0)
            return Term(timestamps.NOW, Kind.TIME)
        if name == "to_timestamp":
            _count(name, arguments, 1)
            return Term(self._time(arguments[0]), Kind.TIME)
        if name == "to_string":
            _count(name, arguments, 2)
            if not isinstance(arguments[1], exp.Literal | exp.Column):
                raise Refused("EvaluatorInvalidTimestampFormatPattern", "It is a text.")
            return Term(timestamps.formatted(self._time(arguments[0]), arguments[1].name), Kind.TEXT)
        if name in ("date_add", "date_diff"):
            _count(name, arguments, 3)
            part = arguments[0].name
            if name == "date_add":
                sql = timestamps.added(part, self._number(arguments[1]), self._time(arguments[2]))
                return Term(sql, Kind.TIME)
            return Term(timestamps.between(part, self._time(arguments[1]), self._time(arguments[2])), Kind.NUMBER)
        raise Refused("UnsupportedFunction", f"Not supported: {name.upper()}.")


_HANDLERS: Final[dict[type[Node], Callable[[Translator, Node], Term]]] = {
    exp.Anonymous: Translator._function,
    exp.Between: Translator._between,
    exp.Boolean: Translator._boolean,
    exp.Bracket: Translator._reference,
    exp.Case: Translator._case,
    exp.Cast: Translator._cast,
    exp.Column: Translator._reference,
    exp.DPipe: Translator._concat,
    exp.Dot: Translator._reference,
    exp.Escape: Translator._escape,
    exp.Extract: Translator._extract,
    exp.In: Translator._in,
    exp.Is: Translator._is,
    exp.Like: Translator._like,
    exp.Literal: Translator._literal,
    exp.Neg: Translator._negative,
    exp.Not: Translator._not,
    exp.Null: Translator._null,
    exp.Paren: Translator._paren,
    exp.Substring: Translator._substring,
    exp.Trim: Translator._trim,
}


def _only(node: Node, *names: str) -> None:
    """Raise `Refused` if the node has arguments other than `names`, so that no parsed syntax is silently ignored."""
    strange = {name for name, value in node.args.items() if value} - set(names)
    if strange:
        raise Refused("UnsupportedSyntax", f"Not supported: {type(node).__name__.upper()} with {sorted(strange)[0]}.")


def _count(name: str, arguments: list[Node], count: int) -> None:
    if len(arguments) != count:
        raise Refused("EvaluatorInvalidArguments", f"{name.upper()} was given {len(arguments)}, it takes {count}.")


def _index(literal: exp.Literal) -> int:
    if not literal.name.isdecimal():
        raise Refused("UnsupportedSyntax", f"[{literal.name}] is no index.")
    return int(literal.name)


def _comparable(left: Term, right: Term) -> tuple[str, str]:
    """Cast a text operand to the type of the other operand.

    Text that is not a valid number or boolean matches nothing.
    """
    return _as(left, right.kind), _as(right, left.kind)


def _as(term: Term, kind: Kind) -> str:
    if term.kind is Kind.TEXT and kind is Kind.NUMBER:
        return f"TRY_CAST({term.sql} AS DOUBLE)"
    if term.kind is Kind.TEXT and kind is Kind.BOOLEAN:
        return f"TRY_CAST({term.sql} AS BOOLEAN)"
    if term.kind is Kind.TEXT and kind is Kind.TIME:
        return timestamps.parsed(term.sql)
    return term.sql
