"""A pytest plugin that turns a skip into a failure where a passing run is taken as evidence.

That holds for every file named `proof_of_*.py`, and for all tests if `STRICT_SKIPS` is set, as it is in CI.
"""

from __future__ import annotations

import os
import re
from collections.abc import Generator

import pytest

STRICT_VARIABLE = "STRICT_SKIPS"

EXPECTED_SKIPS = {
    r"This test runs only for the release|The release has (no|the formats)": (
        "`make upgrade` runs every test for every release, and some concern only certain releases."
    ),
    r"the processor has no AVX2|AVX-512 exists only on x86-64|npm carries Litestream for": (
        "The tested code does not exist for this processor."
    ),
    r"terraform is not on the PATH|no folder with \S+ was found": (
        "Terraform and its provider are not among the packages that `make test-tools` installs."
    ),
    r"systemd is not installed": "CI may run in a container, where installing an init system is not appropriate.",
}
"""The beginnings of the messages with which a test may skip in a strict run, and why. A proof may never skip."""

_Report = pytest.TestReport | pytest.CollectReport


def _fail_unexpected_skip(report: _Report) -> _Report:
    if not report.skipped or not isinstance(report.longrepr, tuple):
        return report
    reason = report.longrepr[2].removeprefix("Skipped: ")
    if os.path.basename(report.fspath).startswith("proof_of_"):
        report.outcome, report.longrepr = "failed", f"This proof cannot run here: {reason}"
    elif os.environ.get(STRICT_VARIABLE) and not any(re.match(pattern, reason) for pattern in EXPECTED_SKIPS):
        report.outcome = "failed"
        report.longrepr = (
            f"This test cannot run here: {reason}\n"
            f"{STRICT_VARIABLE} is set, so provide what it needs, or list the skip in tests/support/skips.py."
        )
    return report


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport() -> Generator[None, _Report, _Report]:
    return _fail_unexpected_skip((yield))


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_make_collect_report() -> Generator[None, _Report, _Report]:
    return _fail_unexpected_skip((yield))
