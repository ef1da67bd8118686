"""Reads a file for `anvil apply`, and packs it with its secrets for another region.

That region reads none of its own files or variables for it.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, NamedTuple

from anvil.s3.text_files import UnreadableText, read_text_file
from anvil_site.apply.source import Entry, Mistake, SecretSources, parse

_DESCRIPTOR: Final = re.compile(r"-|/dev/stdin|/(dev|proc/\w+)/fd/\d+")
_SECRET_FIELDS: Final = ("access_key", "secret_key", "url", "credential", "secret")


class Input(NamedTuple):
    label: str
    location: str
    """The absolute path by which later runs recognize the file, or "" for a pipe."""
    text: str
    secrets: SecretSources


@dataclass(frozen=True, slots=True)
class _LocalSecrets:
    directory: Path

    def variable(self, name: str) -> str | None:
        return os.environ.get(name)

    def file(self, name: str) -> str:
        return read_text_file((self.directory / name).absolute(), secret=True)


@dataclass(frozen=True, slots=True)
class _CarriedSecrets:
    directory: Path
    variables: dict[str, str | None]
    files: dict[str, str]
    errors: dict[str, str]
    """Why each of the other files could not be read."""

    def variable(self, name: str) -> str | None:
        return self.variables.get(name)

    def file(self, name: str) -> str:
        if name not in self.files:
            raise UnreadableText(str((self.directory / name).absolute()), self.errors[name])
        return self.files[name]


def read_input(path: Path) -> Input:
    """Read the file, or standard input for `-`. Raises `UnreadableText`."""
    # The file's own link is not followed, because that of a Kubernetes ConfigMap changes with every update.
    location = "" if _DESCRIPTOR.fullmatch(str(path)) else str(path.parent.resolve() / path.name)
    label = "standard input" if str(path) == "-" else str(path)
    return Input(label, location, read_text_file(path), _LocalSecrets(path.parent))


def pack(source: Input) -> dict[str, Any]:
    """Return the input as JSON. Its mistakes are left for the run to report."""
    variables, files, errors = {}, {}, {}
    with suppress(Mistake):
        for kind, name in set(_references(parse(source.text))):
            if kind == "env":
                variables[name] = source.secrets.variable(name)
                continue
            try:
                files[name] = source.secrets.file(name)
            except UnreadableText as error:
                errors[name] = error.reason
    secrets = {"directory": str(source.secrets.directory), "variables": variables, "files": files, "errors": errors}
    return source._asdict() | {"secrets": secrets}


def unpack(packed: dict[str, Any]) -> Input:
    secrets = packed["secrets"] | {"directory": Path(packed["secrets"]["directory"])}
    return Input(**packed)._replace(secrets=_CarriedSecrets(**secrets))


def _references(entry: Entry, field: str = "") -> Iterator[tuple[str, str]]:
    """Yield the kind and name of each variable and file that a setting takes its secret from."""
    with suppress(Mistake):
        if entry.is_mapping:
            for name, child in entry.mapping().items():
                if field in _SECRET_FIELDS and name in ("env", "file") and child.is_scalar:
                    yield name, child.text()
                else:
                    yield from _references(child, name)
        elif not entry.is_scalar:
            for item in entry.items():
                yield from _references(item)
