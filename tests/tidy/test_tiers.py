"""No test falls between `make test` and `make test-slow`."""

from __future__ import annotations

import re
from pathlib import Path

from tests.conftest import QUICK_TIERS
from tests.tidy import repository


def test_the_makefile_and_conftest_agree_on_the_quick_tiers() -> None:
    """Neither target would run the unmarked tests of a quick tier that the Makefile omits."""
    [listed] = re.findall(r"^QUICK_TIERS := (.*)$", repository.text(Path("Makefile")), re.MULTILINE)
    assert sorted(listed.split()) == sorted(f"tests/{tier}" for tier in QUICK_TIERS)
