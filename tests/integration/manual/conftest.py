"""Temporary machines for the tests that follow the manual."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.manual.machine import Machine, temporary_machine


@pytest.fixture
def machine() -> Iterator[Machine]:
    with temporary_machine() as created:
        yield created
