"""Generates the blocking client from the asyncio client. Run it with `make blocking-client`.

It writes all of `blocking_client.py`. In the mixin modules, it replaces each class `X` by a translation of `AsyncX`.
"""

from __future__ import annotations

import ast
import re
import subprocess
import sys
from pathlib import Path

PACKAGE = Path(__file__).resolve().parent / "anvil" / "client"
MIXIN_MODULES = ("coordination.py", "searching.py", "streams.py")
_HEADER = '"""The blocking client. Do not edit it: `make blocking-client` generates it from `async_client.py`."""'
_REPLACEMENTS = (
    (r"import AsyncIoStrategy\b", "import run_sync, iterate_sync, AsyncIoStrategy"),
    (r"\bAsyncIoStrategy\b", "BlockingIoStrategy"),
    (r"Async(?=[A-Z])", ""),
    (r"\basync (def|for|with)\b", r"\1"),
    (r"__a(enter|exit|iter|next)__", r"__\1__"),
    ("An asyncio client", "A blocking client"),
    ("between tasks", "between threads"),
)


def generate() -> dict[Path, str]:
    """Return the up-to-date text of every file that contains generated code."""
    _docstring, _, code = (PACKAGE / "async_client.py").read_text().partition("\n")
    sources = {PACKAGE / "blocking_client.py": f"{_HEADER}\n{_translate(code)}"}
    sources |= {PACKAGE / name: _update_mixins((PACKAGE / name).read_text()) for name in MIXIN_MODULES}
    return {path: _format(source, path) for path, source in sources.items()}


def _update_mixins(source: str) -> str:
    classes = {node.name: _text(source, node) for node in ast.parse(source).body if isinstance(node, ast.ClassDef)}
    for name, text in classes.items():
        if name.startswith("Async"):
            source = source.replace(classes[name.removeprefix("Async")], _translate(text))
    return source


def _translate(source: str) -> str:
    """Return the blocking equivalent of asyncio code, with its comments and docstrings."""
    edits: list[tuple[ast.expr, str]] = []
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Await(ast.Call(ast.Attribute(ast.Name("self"))) as call):  # The class's own methods already block.
                edits.append((node, _text(source, call)))
            case ast.Await(awaitable):
                edits.append((node, f"run_sync({_text(source, awaitable)})"))
            case ast.FunctionDef(
                returns=ast.Subscript(ast.Name("AsyncIterator")), body=[*_, ast.Return(ast.expr() as iterator)]
            ):
                edits.append((iterator, f"iterate_sync({_text(source, iterator)})"))
    # Editing from the end keeps the earlier positions valid.
    for node, text in sorted(edits, key=lambda edit: (edit[0].lineno, edit[0].col_offset), reverse=True):
        before, _, after = _split(source, node)
        source = before + text + after
    for pattern, replacement in _REPLACEMENTS:
        source = re.sub(pattern, replacement, source)
    return source


def _text(source: str, node: ast.expr | ast.stmt) -> str:
    return _split(source, node)[1]


def _split(source: str, node: ast.expr | ast.stmt) -> tuple[str, str, str]:
    """Return the text before, of and after a node. Column offsets count UTF-8 bytes."""
    assert node.end_lineno is not None
    assert node.end_col_offset is not None
    data = source.encode()
    lengths = [len(line) for line in data.splitlines(keepends=True)]
    start = sum(lengths[: node.lineno - 1]) + node.col_offset
    end = sum(lengths[: node.end_lineno - 1]) + node.end_col_offset
    return data[:start].decode(), data[start:end].decode(), data[end:].decode()


def _format(source: str, path: Path) -> str:
    """Sort the imports and format the code with ruff."""
    for action in (("check", "--select", "I", "--fix"), ("format",)):
        command = [sys.executable, "-m", "ruff", *action, "--quiet", "--stdin-filename", str(path)]
        source = subprocess.check_output(command, input=source, text=True)  # noqa: S603 - fixed arguments
    return source


if __name__ == "__main__":
    for target, content in generate().items():
        target.write_text(content)
