"""The images and the sandbox of the proofs in this folder."""

from __future__ import annotations

import os
from collections.abc import Iterator

import pytest

from tests.containers import images
from tests.containers.sandbox import Sandbox, why_unavailable


@pytest.fixture(scope="session")
def built_images() -> None:
    """Build all targets from the commit in REVISION, by default from HEAD."""
    if reason := why_unavailable():
        pytest.fail(reason, pytrace=False)
    images.build_commit(os.environ.get("REVISION", "HEAD"), *images.TARGETS)


@pytest.fixture(scope="module")
def sandbox(built_images: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sandbox]:
    with Sandbox(tmp_path_factory.mktemp("sandbox")) as entered:
        yield entered
