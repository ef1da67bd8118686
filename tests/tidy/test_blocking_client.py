"""The committed blocking client matches the asyncio client from which it is generated."""

from __future__ import annotations

import runpy

from tests.tidy import repository


def test_the_blocking_client_is_current() -> None:
    generate = runpy.run_path(str(repository.ROOT / "client" / "generate_blocking.py"))["generate"]
    for path, expected in generate().items():
        assert path.read_text() == expected, f"{path.name}: edit the asyncio classes, then run make blocking-client"
