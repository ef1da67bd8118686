"""The files of a module's fixtures are deleted after its tests have passed, and no others."""

from __future__ import annotations

from pathlib import Path

from tests.tidy.test_tiers import run_sample

FIXTURES = """
import pytest

@pytest.fixture(scope="session")
def shared(tmp_path_factory):
    (tmp_path_factory.mktemp("node") / "shared.data").touch()

@pytest.fixture(scope="module")
def node(tmp_path_factory, request):
    file = tmp_path_factory.mktemp("node") / f"{request.path.stem}.data"
    file.touch()
    request.getfixturevalue("shared")
    yield
    assert file.exists()
"""


def test_only_the_files_of_a_passed_module_are_deleted(tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text(FIXTURES)
    (tmp_path / "passed.py").write_text("def test(node): pass")
    (tmp_path / "failed.py").write_text("def test(node): assert False")
    output = run_sample(tmp_path, "-p", "tests.support.module_directories", "passed.py", "failed.py")
    assert "1 failed, 1 passed in" in output
    assert {file.stem for file in tmp_path.rglob("*.data")} == {"shared", "failed"}
