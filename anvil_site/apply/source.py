"""Reads a configuration file into entries that know their line.

A value gets its type from its place in the file and not from YAML's rules, so `007`, `no` and `2012-10-17` stay text.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, Protocol

import yaml

from anvil.s3.text_files import UnreadableText
from dataplane.runtime.sizes import parse_size

_MAX_NODES: Final = 1_000_000
_MAX_DEPTH: Final = 40
_INTEGER: Final = re.compile(r"-?(0|[1-9][0-9]{0,18})")
_BOOLEANS: Final = {"true": True, "false": False}
_VARIABLE: Final = re.compile(r"[A-Z_][A-Z0-9_]*")
_YAML_TAG: Final = "tag:yaml.org,2002:"


class Mistake(Exception):
    """Something in the file cannot be applied. The message does not include the line."""

    def __init__(self, line: int, message: str) -> None:
        super().__init__(message)
        self.line = line


class StateConflict(Mistake):
    """A setting is refused in the deployment's present state, which can happen without any change to the file."""


class SecretSources(Protocol):
    """The variables and files of whoever applies a file."""

    @property
    def directory(self) -> Path:
        """The directory to which the paths of secrets are relative."""

    def variable(self, name: str) -> str | None: ...

    def file(self, name: str) -> str:
        """Return a file's content. Raises `UnreadableText`."""


@dataclass(frozen=True, slots=True)
class Entry:
    """A value in the file. The methods that convert it raise `Mistake`."""

    node: yaml.Node
    path: str
    """The keys that lead to the value, separated by dots."""
    line: int

    def mistake(self, message: str) -> Mistake:
        return Mistake(self.line, f"{self.path}: {message}" if self.path else message)

    def conflict(self, message: str) -> StateConflict:
        return StateConflict(self.line, str(self.mistake(message)))

    @property
    def is_null(self) -> bool:
        return self.node.tag == f"{_YAML_TAG}null"

    @property
    def is_blank(self) -> bool:
        """Whether nothing follows the name, as when the lines below it have become comments."""
        return self.is_null and not self.node.value

    def require_value(self) -> None:
        if self.is_blank:
            raise self.mistake("It has no value. Give it one, delete the line, or write `null` to remove the setting.")

    @property
    def is_scalar(self) -> bool:
        return isinstance(self.node, yaml.ScalarNode)

    @property
    def is_mapping(self) -> bool:
        return isinstance(self.node, yaml.MappingNode)

    def mapping(self) -> dict[str, Entry]:
        if self.is_null:
            return {}
        if not isinstance(self.node, yaml.MappingNode):
            raise self.mistake("Write lines of the form `name: value` here.")
        merged: dict[str, Entry] = {}
        own: dict[str, Entry] = {}
        for key, value in self.node.value:
            line = key.start_mark.line + 1
            if key.tag == f"{_YAML_TAG}merge":
                for each in Entry(value, self.path, line).one_or_more():
                    merged = Entry(each.node, self.path, each.line).mapping() | merged
            elif not isinstance(key, yaml.ScalarNode):
                raise Entry(key, self.path, line).mistake("A name must be text.")
            elif key.value in own:
                raise Entry(key, self.path, line).mistake(f"{key.value!r} is also in line {own[key.value].line}.")
            else:
                own[key.value] = Entry(value, f"{self.path}.{key.value}".removeprefix("."), line)
        return merged | own

    def fields(
        self, allowed: Collection[str], required: Collection[str] = (), *, has_secrets: bool = False
    ) -> dict[str, Entry]:
        """Return the mapping after checking its names. Those that begin with `x-` are ignored, and may hold anchors.

        With `has_secrets`, an unknown name is not repeated, because a slip can turn a secret into a name.
        """
        found = {name: entry for name, entry in self.mapping().items() if not name.startswith("x-")}
        for name, entry in found.items():
            if name not in allowed:
                close = difflib.get_close_matches(name[:100], allowed, 1)
                hint = f"Did you mean {close[0]!r}?" if close else f"The names are: {', '.join(allowed)}."
                if has_secrets:
                    raise Entry(entry.node, self.path, entry.line).mistake(f"It has an unknown setting. {hint}")
                raise entry.mistake(f"There is no such setting. {hint}")
            entry.require_value()
        for name in required:
            if name not in found:
                raise self.mistake(f"{name!r} is missing.")
        return found

    def items(self) -> list[Entry]:
        if self.is_null:
            return []
        if not isinstance(self.node, yaml.SequenceNode):
            raise self.mistake("Write a list here, such as `[a, b]` or lines that begin with `- `.")
        return [Entry(node, f"{self.path}[{n}]", node.start_mark.line + 1) for n, node in enumerate(self.node.value)]

    def one_or_more(self) -> list[Entry]:
        return self.items() if isinstance(self.node, yaml.SequenceNode) else [self]

    def text(self) -> str:
        if not self.is_scalar or self.is_null:
            raise self.mistake("Write one value here.")
        return str(self.node.value)

    def choice(self, *choices: str) -> str:
        """Return the choice that equals the text, ignoring case."""
        for choice in choices:
            if choice.lower() == self.text().lower():
                return choice
        raise self.mistake(f"{self.text()!r} is not one of: {', '.join(choices)}.")

    def boolean(self) -> bool:
        return _BOOLEANS[self.choice(*_BOOLEANS)]

    def integer(self) -> int:
        if not _INTEGER.fullmatch(self.text()):
            raise self.mistake(f"{self.text()!r} is not a whole number.")
        return int(self.text())

    def size(self) -> int:
        try:
            return parse_size(self.text())
        except ValueError as error:
            raise self.mistake(f"{self.text()!r} {error}.") from None

    def json_value(self) -> Any:
        """Return the value with JSON's types."""
        if not isinstance(self.node, yaml.ScalarNode):
            if isinstance(self.node, yaml.SequenceNode):
                return [item.json_value() for item in self.items()]
            return {name: entry.json_value() for name, entry in self.mapping().items()}
        if self.is_null:
            return None
        if self.node.style:
            return self.text()
        return self.integer() if _INTEGER.fullmatch(self.text()) else _BOOLEANS.get(self.text(), self.text())

    def secret(self, secrets: SecretSources) -> str:
        """Return the content of the file or variable that the entry names."""
        sources = {} if self.is_scalar else self.fields(("env", "file"), has_secrets=True)
        if len(sources) != 1:
            raise self.mistake("Keep the secret out of this file: write `{env: VARIABLE}` or `{file: PATH}`.")
        [(kind, source)] = sources.items()
        if kind == "env":
            name = f"The variable {source.text()}"
            if (value := secrets.variable(source.text())) is None:
                if _VARIABLE.fullmatch(source.text()):
                    raise self.mistake(f"{name} is not set.")
                # A shell may have replaced the name with the secret.
                raise self.mistake("The variable is not set. Write its name without `$`, and not its value.")
        else:
            name = f"The file {secrets.directory / source.text()}"
            try:
                value = secrets.file(source.text())
            except UnreadableText as error:
                raise self.mistake(str(error)) from None
        if not value.strip():
            raise self.mistake(f"{name} is empty.")
        return value.strip()


def parse(text: str) -> Entry:
    """Return the root of the file. Raises `Mistake`."""
    try:
        root = yaml.compose(text, yaml.SafeLoader)
    except yaml.MarkedYAMLError as error:
        mark, problem = error.problem_mark or error.context_mark, f"{error.context or ''} {error.problem}".strip()
        if "alias" in problem:  # The parser would repeat the value, which may be a secret.
            problem = 'an alias has no anchor. Put a value that begins with * in quotes, as in "*"'
        elif r"character '\t'" in problem:
            problem = "the line has a tab. Indent with spaces"
        raise Mistake(mark.line + 1 if mark else 1, f"This is not valid YAML: {problem}.") from None
    except yaml.reader.ReaderError as error:
        raise Mistake(text.count("\n", 0, error.position) + 1, "The line has a control character.") from None
    except RecursionError, ValueError, OverflowError:
        raise Mistake(1, "The file is nested too deeply, or has an invalid escape sequence.") from None
    if root is None:
        raise Mistake(1, "The file is empty. It should begin with `tenants:`.")
    _check_nodes(root)
    return Entry(root, "", root.start_mark.line + 1)


def _check_nodes(root: yaml.Node) -> None:
    """Refuse foreign tags, text that cannot be stored, and aliases that expand without end."""
    pending, count = [(root, 0)], 0
    while pending:
        (node, depth), count = pending.pop(), count + 1
        line = node.start_mark.line + 1
        if count > _MAX_NODES or depth > _MAX_DEPTH:
            raise Mistake(line, f"With its aliases, the file exceeds {_MAX_NODES:,} values or {_MAX_DEPTH} levels.")
        if not node.tag.startswith(_YAML_TAG):
            raise Mistake(line, "Tags are not supported. Put a value that begins with ! in quotes.")
        if isinstance(node, yaml.MappingNode):
            pending += [(child, depth + 1) for pair in node.value for child in pair]
        elif isinstance(node, yaml.SequenceNode):
            pending += [(child, depth + 1) for child in node.value]
        elif re.search("[\0\ud800-\udfff]", node.value):
            raise Mistake(line, "The value has a character that cannot be stored.")
