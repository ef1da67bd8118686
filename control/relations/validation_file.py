"""Parses SpiceDB validation files: YAML with a schema, sample relationships and expected results."""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, NamedTuple, NoReturn

import yaml

from anvil.s3.text_files import read_text_file
from dataplane.errors import InvalidArgument

ASSERTION_RESULTS: Final = {"assertTrue": True, "assertFalse": False, "assertCaveated": None}
_SECTIONS: Final = ("schema", "schemaFile", "relationships", "assertions", "validation")
_YAML_START: Final = re.compile(r"""\s*(?:#|---|%YAML|\{|["']?\w+["']? *:)""")
"""Matches the beginning of a YAML mapping. No schema begins like this."""


class SourceText(NamedTuple):
    text: str
    line: int


@dataclass(slots=True)
class ValidationFile:
    schema: SourceText
    relationships: list[SourceText] = field(default_factory=list)
    assertions: list[tuple[SourceText, bool | None]] = field(default_factory=list)
    expected_subjects: list[tuple[SourceText, list[SourceText]]] = field(default_factory=list)


def read_validation_file(path: str) -> ValidationFile:
    """Read a validation file or a plain schema. Raise `InvalidArgument` or `UnreadableText`."""
    return parse_validation_file(read_text_file(path), Path(path).absolute().parent)


def parse_validation_file(text: str, directory: Path) -> ValidationFile:
    """Parse a validation file or a plain schema. A `schemaFile` is read relative to `directory`."""
    if not _YAML_START.match(text):
        return ValidationFile(SourceText(text, 1))
    try:
        sections = _mapping(yaml.compose(text, yaml.SafeLoader), _SECTIONS)
    except (yaml.YAMLError, ValueError, OverflowError, RecursionError) as error:
        reason = getattr(error, "problem", None) or str(error)
        _fail(getattr(error, "problem_mark", None), f"it is not valid YAML: {reason}")
    if ("schema" in sections) == ("schemaFile" in sections):
        _fail(None, "it needs either `schema` or `schemaFile`")
    if "schema" in sections:
        file = ValidationFile(_text(sections["schema"]))
    else:
        file = ValidationFile(SourceText(read_text_file(directory / _text(sections["schemaFile"]).text), 1))
    if "relationships" in sections:
        block = _text(sections["relationships"])
        lines = (SourceText(line.strip(), number) for number, line in enumerate(block.text.split("\n"), block.line))
        file.relationships = [line for line in lines if line.text and not line.text.startswith("//")]
    for name, node in _mapping(sections.get("assertions"), ASSERTION_RESULTS).items():
        file.assertions += [(each, ASSERTION_RESULTS[name]) for each in _texts(node)]
    for name, node in _mapping(sections.get("validation")).items():
        file.expected_subjects.append((SourceText(name, node.start_mark.line + 1), _texts(node)))
    return file


def _mapping(node: yaml.Node | None, known: Collection[str] = ()) -> dict[str, yaml.Node]:
    if node is None or _is_empty(node):
        return {}
    if not isinstance(node, yaml.MappingNode):
        _fail(node.start_mark, "expected `name: value` entries")
    found: dict[str, yaml.Node] = {}
    for key, value in node.value:
        name = _text(key).text
        if name in found:
            _fail(key.start_mark, f"{name!r} is repeated; merge the two entries")
        if known and name not in known:
            _fail(key.start_mark, f"{name!r} is unknown; use {', '.join(known)}")
        found[name] = value
    return found


def _texts(node: yaml.Node) -> list[SourceText]:
    if _is_empty(node):
        return []
    if not isinstance(node, yaml.SequenceNode):
        _fail(node.start_mark, "expected a list whose entries start with `- `")
    return [_text(each) for each in node.value]


def _text(node: yaml.Node) -> SourceText:
    if not isinstance(node, yaml.ScalarNode):
        _fail(node.start_mark, "expected text; put it in quotes, or in a block after `|-`")
    is_block = node.style in ("|", ">")
    return SourceText("" if _is_empty(node) else node.value, node.start_mark.line + (2 if is_block else 1))


def _is_empty(node: yaml.Node) -> bool:
    return not node.value or node.tag.endswith(":null")


def _fail(mark: yaml.Mark | None, reason: str) -> NoReturn:
    position = f"line {mark.line + 1}, column {mark.column + 1}" if mark else "line 1"
    raise InvalidArgument("validation file", position, reason) from None
