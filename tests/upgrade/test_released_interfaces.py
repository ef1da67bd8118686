"""Nothing that a released version offered to programs is gone or means something else: its pages against today's."""

from __future__ import annotations

from collections.abc import Callable, Iterator

import pytest
import yaml

from tests.support.node_process import ROOT
from tests.tidy import repository
from tests.upgrade import logger_names, reference_pages
from tests.upgrade.checkout import released_file_or_skip, released_modules_or_skip, releases
from tests.upgrade.corrections import unexplained
from tests.upgrade.native_schema import compiled, native
from tests.upgrade.rest_schema import rest

PAGES: dict[str, Callable[[str, str], Iterator[str]]] = {
    "options.md": reference_pages.options,
    "commands.md": reference_pages.commands,
    "metrics.md": reference_pages.metrics,
    "s3-compatibility.md": reference_pages.operations,
    "iam.md": reference_pages.operations,
    "errors.md": reference_pages.errors,
}
PROTO = "dataplane/native/v1/auth.proto"


@pytest.fixture(params=releases())
def release(request: pytest.FixtureRequest) -> str:
    commit: str = request.param
    return commit


@pytest.mark.parametrize("page", PAGES)
def test_reference_pages(release: str, page: str) -> None:
    path = f"docs/reference/{page}"
    old, new = released_file_or_skip(release, path), (ROOT / path).read_text()
    assert unexplained(PAGES[page](old, new)) == []


def test_rest_api(release: str) -> None:
    path = "docs/reference/openapi.yaml"
    old, new = released_file_or_skip(release, path), (ROOT / path).read_text()
    documents = [yaml.load(text, yaml.CSafeLoader) for text in (old, new)]
    assert unexplained(rest(*documents)) == []


def test_native_api(release: str) -> None:
    old, new = released_file_or_skip(release, PROTO), (ROOT / PROTO).read_text()
    assert unexplained(native(compiled({PROTO: old}), compiled({PROTO: new}))) == []


def test_logger_names(release: str) -> None:
    old = released_modules_or_skip(release, logger_names.DEFINITION)
    new = [(str(path), repository.text(path)) for path in repository.package_files()]
    assert unexplained(logger_names.loggers(release, old, new)) == []
