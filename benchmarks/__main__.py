"""Runs the benchmark that `make bench NAME=...` names. Each program in this folder is one, with hyphens in its name."""

from __future__ import annotations

import ast
import os
import sys
from pathlib import Path

FOLDER = Path(__file__).parent


def benchmarks() -> dict[str, str]:
    """Return the summaries by name. The programs are not imported, because some need more packages than a node."""
    files = {path.stem: path for path in FOLDER.glob("[a-z]*.py")}
    files |= {path.parent.name: path for path in FOLDER.glob("*/__main__.py")}
    sources = {module: path.read_text(encoding="utf-8") for module, path in sorted(files.items())}
    return {
        module.replace("_", "-"): (ast.get_docstring(ast.parse(source)) or "").partition("\n")[0]
        for module, source in sources.items()
        if '\nif __name__ == "__main__":' in source
    }


def main(name: str = "list", *arguments: str) -> int:
    known = benchmarks()
    if name in known:
        return os.execv(sys.executable, [sys.executable, "-m", f"benchmarks.{name.replace('-', '_')}", *arguments])
    lines = ["Run one with: make bench NAME=pack-cost", *(f"  {each:17} {summary}" for each, summary in known.items())]
    if name == "list":
        print(*lines, sep="\n")
        return 0
    print(f"There is no benchmark {name!r}. " + "\n".join(lines), file=sys.stderr)
    return 2


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
