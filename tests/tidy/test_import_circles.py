"""No import circle passes through a package's `__init__.py`. Import contracts reject only circles between siblings."""

from __future__ import annotations

import ast
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

import pytest

from tests.tidy import repository


def module_name(path: Path) -> str:
    return ".".join(path.with_suffix("").parts).removeprefix("client.").removesuffix(".__init__")


def imported_modules(path: Path, known: set[str]) -> set[str]:
    """Return the modules in `known` that a file imports, even inside a function or only for annotations."""
    found = set()
    for node in ast.walk(repository.tree(path)):
        if isinstance(node, ast.Import):
            found |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            names = (f"{node.module}.{alias.name}" for alias in node.names)
            found |= {name if name in known else str(node.module) for name in names}
    return found & known


def test_no_module_imports_itself_through_other_modules() -> None:
    paths = {module_name(path): path for path in repository.package_files()}
    known = set(paths)
    try:
        TopologicalSorter({name: imported_modules(path, known) for name, path in paths.items()}).prepare()
    except CycleError as error:
        pytest.fail(f"These modules import each other: {' -> '.join(reversed(error.args[1]))}")
