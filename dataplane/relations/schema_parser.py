"""Parses the SpiceDB schema language. `schema_validation.py` validates the result.

As in SpiceDB, `+` binds tightest, then `&`, then `-`. `import` and `partial` are rejected with a specific error,
because they belong to the tool that compiles a schema from several files.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, NoReturn

from dataplane.errors import InvalidArgument
from dataplane.relations import ELLIPSIS
from dataplane.relations.relationship import WILDCARD_ID, check_relation, check_type
from dataplane.relations.schema import (
    AllowedSubject,
    Arrow,
    Caveat,
    Exclusion,
    Expression,
    Intersection,
    Nil,
    RelationRef,
    Schema,
    Self,
    TypeDefinition,
    Union,
)

MAX_SCHEMA_BYTES: Final = 256 * 1024
MAX_DEPTH: Final = 50
"""The maximum nesting depth of parentheses and parameter types."""
MAX_CAVEAT_CHARACTERS: Final = 4096
_MAX_NESTED_EXCLUSIONS: Final = 4
"""A longer chain `a - b - c ...` is parsed as the equivalent `a - (b + c ...)`, which bounds the depth of the tree."""

_TOKEN = re.compile(
    r"""(?P<space>\s+|//[^\n]*|/\*.*?\*/)
    |(?P<text>"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*')
    |(?P<word>[A-Za-z_][A-Za-z0-9_]*)
    |(?P<sign>->|\.\.\.|[{}()<>:;,.|\#*/+&=\-])
    |(?P<other>.)""",
    re.VERBOSE | re.DOTALL,
)
_INVALID_CHARACTERS = re.compile("[\0\ud800-\udfff]")
"""The characters that the database cannot store, which are rejected even in comments."""
_FLAGS = frozenset(("expiration", "self", "typechecking"))


@dataclass(frozen=True, slots=True)
class _Token:
    kind: str
    text: str
    start: int


def parse_schema(text: str) -> Schema:
    """Parse a schema. A syntax error raises `InvalidArgument` with the position and what was expected."""
    if len(text.encode(errors="replace")) > MAX_SCHEMA_BYTES:
        raise InvalidArgument("schema", f"{len(text)} characters", f"at most {MAX_SCHEMA_BYTES} bytes are allowed")
    if found := _INVALID_CHARACTERS.search(text):
        position = _position(text, found.start())
        raise InvalidArgument("schema", found.group(), f"{position}: this character is no text; save it as UTF-8")
    return _Parser(text.removeprefix("\ufeff")).schema()


def _position(text: str, offset: int) -> str:
    line, column = text.count("\n", 0, offset) + 1, offset - text.rfind("\n", 0, offset)
    return f"line {line}, column {column}"


class _Parser:
    def __init__(self, text: str) -> None:
        self._text = text
        self._tokens = [
            _Token(str(found.lastgroup), found.group(), found.start())
            for found in _TOKEN.finditer(text)
            if found.lastgroup != "space"
        ]
        self._tokens.append(_Token("end", "", len(text)))
        self._position = 0
        self._flags: set[str] = set()
        self._depth = 0

    def schema(self) -> Schema:
        definitions: dict[str, TypeDefinition] = {}
        caveats: dict[str, Caveat] = {}
        while self._next.kind != "end":
            word = self._word("'definition', 'caveat' or 'use'")
            if word == "definition":
                definition = self._definition()
                self._require_unique(definition.name, definitions)
                definitions[definition.name] = definition
            elif word == "caveat":
                caveat = self._caveat()
                self._require_unique(caveat.name, caveats)
                caveats[caveat.name] = caveat
            elif word == "use":
                flag = self._word("the name of a feature")
                if flag not in _FLAGS:
                    self._fail(f"the feature {flag!r} is not served; there are {', '.join(sorted(_FLAGS))}", back=1)
                self._flags.add(flag)
            elif word in ("import", "partial"):
                self._fail(f"{word!r} is not served: compile the schema to one file first (zed schema compile)", back=1)
            else:
                self._fail("expected 'definition', 'caveat' or 'use'", back=1)
            self._accept(";")
        return Schema(definitions, caveats)

    # --- Definitions ---

    def _definition(self) -> TypeDefinition:
        name = self._type()
        relations: dict[str, tuple[AllowedSubject, ...]] = {}
        permissions: dict[str, Expression] = {}
        self._expect("{")
        while not self._accept("}"):
            word = self._word("'relation', 'permission' or '}'")
            if word not in ("relation", "permission"):
                self._fail("expected 'relation', 'permission' or '}'", back=1)
            member = self._name()
            self._require_unique(member, relations)
            self._require_unique(member, permissions)
            if word == "relation":
                self._expect(":")
                relations[member] = self._subjects()
            else:
                if self._accept(":"):  # The result types are only documentation and are not checked.
                    self._list(self._type)
                self._expect("=")
                permissions[member] = self._expression()
            self._accept(";")
        return TypeDefinition(name, relations, permissions)

    def _subjects(self) -> tuple[AllowedSubject, ...]:
        return tuple(self._list(self._subject))

    def _list(self, read: Callable[[], object]) -> list:  # type: ignore[type-arg]
        found = [read()]
        while self._accept("|"):
            found.append(read())
        return found

    def _subject(self) -> AllowedSubject:
        type_name, relation, everyone, caveat, expires = self._type(), ELLIPSIS, False, "", False
        if self._accept(":"):
            self._expect(WILDCARD_ID)
            everyone = True
        elif self._accept("#"):
            relation = ELLIPSIS if self._accept(ELLIPSIS) else self._name()
        if self._accept_word("with"):
            if not self._is_expiration():
                caveat = self._type()
                expires = self._accept_word("and")
                if expires and not self._is_expiration():
                    self._fail("expected 'expiration' after 'and'")
            else:
                expires = True
            if expires:
                self._position += 1
        return AllowedSubject(type_name, relation, everyone, caveat, expires)

    def _is_expiration(self) -> bool:
        return "expiration" in self._flags and self._next.text == "expiration"

    # --- Expressions ---

    def _expression(self) -> Expression:
        self._depth += 1
        if self._depth > MAX_DEPTH:
            self._fail(f"more than {MAX_DEPTH} parentheses within each other")
        found = self._intersection()
        excluded: list[Expression] = []
        while self._accept("-"):
            excluded.append(self._intersection())
        if len(excluded) > _MAX_NESTED_EXCLUSIONS:
            excluded = [Union(tuple(excluded))]
        for part in excluded:
            found = Exclusion(found, part)
        self._depth -= 1
        return found

    def _intersection(self) -> Expression:
        parts = [self._union()]
        while self._accept("&"):
            parts.append(self._union())
        return parts[0] if len(parts) == 1 else Intersection(tuple(parts))

    def _union(self) -> Expression:
        parts = [self._operand()]
        while self._accept("+"):
            parts.append(self._operand())
        return parts[0] if len(parts) == 1 else Union(tuple(parts))

    def _operand(self) -> Expression:
        if self._accept("("):
            inner = self._expression()
            self._expect(")")
            return inner
        word = self._word("the name of a relation or permission")
        if word == "nil":
            return Nil()
        if word == "self" and "self" in self._flags:
            return Self()
        found: Expression = RelationRef(word)
        if self._accept("->"):
            found = Arrow(word, self._word("the name of a relation or permission"))
        elif self._accept("."):
            quantifier = self._word("'any' or 'all'")
            if quantifier not in ("any", "all"):
                self._fail("expected 'any' or 'all'", back=1)
            self._expect("(")
            found = Arrow(word, self._word("the name of a relation or permission"), every=quantifier == "all")
            self._expect(")")
        if self._next.text in ("->", "."):
            self._fail("an arrow after an arrow is not served: name what it leads to as a permission of its own")
        return found

    # --- Caveats ---

    def _caveat(self) -> Caveat:
        name = self._type()
        parameters: dict[str, str] = {}
        self._expect("(")
        while True:
            parameter = self._word("the name of a parameter")
            self._require_unique(parameter, parameters)
            parameters[parameter] = self._parameter_type()
            if not self._accept(","):
                break
        self._expect(")")
        opened = self._expect("{")
        depth = 1
        while depth:
            if self._next.kind == "end":
                self._fail("expected '}' at the end of the caveat")
            depth += {"{": 1, "}": -1}.get(self._next.text, 0)
            self._position += 1
        expression = self._text[opened.start + 1 : self._tokens[self._position - 1].start].strip()
        if not expression or len(expression) > MAX_CAVEAT_CHARACTERS:
            self._fail(f"a caveat's expression has 1 to {MAX_CAVEAT_CHARACTERS} characters", back=1)
        return Caveat(name, parameters, expression)

    def _parameter_type(self) -> str:
        self._depth += 1
        if self._depth > MAX_DEPTH:
            self._fail("too many types within each other")
        name = self._word("a type")
        if self._accept("<"):
            name += f"<{self._parameter_type()}>"
            self._expect(">")
        self._depth -= 1
        return name

    # --- Tokens ---

    @property
    def _next(self) -> _Token:
        return self._tokens[self._position]

    def _accept(self, sign: str) -> bool:
        if self._next.kind != "sign" or self._next.text != sign:
            return False
        self._position += 1
        return True

    def _accept_word(self, word: str) -> bool:
        if self._next.kind != "word" or self._next.text != word:
            return False
        self._position += 1
        return True

    def _expect(self, sign: str) -> _Token:
        if not self._accept(sign):
            self._fail(f"expected {sign!r}")
        return self._tokens[self._position - 1]

    def _word(self, expected: str) -> str:
        if self._next.kind != "word":
            self._fail(f"expected {expected}")
        self._position += 1
        return self._tokens[self._position - 1].text

    def _name(self) -> str:
        name = self._word("a name")
        check_relation(name)
        return name

    def _type(self) -> str:
        name = self._word("the name of a type")
        while self._accept("/"):
            name += "/" + self._word("the name of a type")
        check_type(name)
        return name

    def _require_unique(self, name: str, known: object) -> None:
        if isinstance(known, dict) and name in known:
            self._fail(f"{name!r} is defined twice", back=1)

    def _fail(self, reason: str, *, back: int = 0) -> NoReturn:
        token = self._tokens[max(0, self._position - back)]
        raise InvalidArgument("schema", token.text[:64] or "its end", f"{_position(self._text, token.start)}: {reason}")
