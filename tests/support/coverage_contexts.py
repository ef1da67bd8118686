"""A pytest plugin for `make coverage` that attributes measured code to the test file that runs it."""

from __future__ import annotations

import os

import pytest
from coverage import Coverage


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Switch the context of this process. Subprocesses read theirs from the variable that pyproject.toml names."""
    file = item.nodeid.partition("::")[0]
    if file != os.environ.get("COVERAGE_TEST_FILE") and (measurement := Coverage.current()) is not None:
        os.environ["COVERAGE_TEST_FILE"] = file
        measurement.switch_context(file)
