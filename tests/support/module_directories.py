"""A pytest plugin that empties the temporary directories of a module's fixtures unless one of its tests has failed.

pytest keeps them until the end of the run. They hold several gigabytes of databases, which may be in memory.
"""

from __future__ import annotations

import shutil
from collections.abc import Generator
from pathlib import Path

import pytest

_claimed: set[Path] = set()
"""The directories of all fixtures so far. A fixture that another one requests during its setup claims its own first."""


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(
    fixturedef: pytest.FixtureDef[object], request: pytest.FixtureRequest
) -> Generator[None, object, object]:
    if fixturedef.scope == "function" or "tmp_path_factory" not in fixturedef.argnames:
        return (yield)
    base: Path = request.getfixturevalue("tmp_path_factory").getbasetemp()
    before, failures = set(base.iterdir()), request.session.testsfailed
    created: list[Path] = []

    def empty_directories() -> None:
        if fixturedef.scope == "module" and request.session.testsfailed == failures:
            for path in created:
                shutil.rmtree(path, ignore_errors=True)  # The children of a killed node may still be writing.
                path.mkdir(exist_ok=True)  # This keeps pytest from giving the name to another node.

    request.addfinalizer(empty_directories)  # It runs after the fixture's own teardown.
    value = yield
    created.extend(path for path in set(base.iterdir()) - before - _claimed if not path.is_symlink())
    _claimed.update(created)
    return value
