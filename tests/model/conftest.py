"""The tests of this directory mount drives, which must not outlive a terminated run."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.crashes.termination import termination_as_interrupt


@pytest.fixture(scope="module", autouse=True)
def clean_termination() -> Iterator[None]:
    with termination_as_interrupt():
        yield
