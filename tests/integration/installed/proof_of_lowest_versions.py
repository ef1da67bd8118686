"""pip installs Anvil with the lowest version of each dependency that pyproject.toml allows, and the result works.

ARGS such as `-k serves` select among these tests. python-ldap needs the headers that `make test-tools` installs.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from packaging.version import Version

from tests.integration.installed.conftest import ROOT
from tests.support.node_process import Software, running_node

pytestmark = pytest.mark.timeout(3600)
_PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())
_DYNAMIC = _PROJECT["tool"]["setuptools"]["dynamic"]
_EXTRAS = _DYNAMIC["optional-dependencies"]
_TEST_TOOLS = """
    boto3 grpcio-tools h2 httpx hypothesis minio pytest pytest-asyncio pytest-django pytest-timeout pytest-xdist trustme
"""
_NEED_A_NEWER_SDK = (
    "tests/conformance/test_get_bucket_default_storage_class.py::test_it_is_standard_and_stays_so",
    "tests/conformance/test_strangers.py",
    "tests/conformance/test_unknown_requests.py::test_a_part_cannot_be_read_and_an_abort_takes_no_condition",
    "tests/unit/s3gateway/test_table.py::test_every_operation_of_botocore_has_one_row",
)
"""As clients, these tests use operations that the lowest botocore does not know."""


def lowest_versions() -> dict[str, Version]:
    files = (name for group in (_DYNAMIC["dependencies"], *_EXTRAS.values()) for name in group["file"])
    lines = [line for name in files for line in re.findall(r"(?m)^\w.*", (ROOT / name).read_text())]
    lowest = {}
    for requirement in map(Requirement, (*lines, *_PROJECT["build-system"]["requires"])):
        bounds = [each.version.removesuffix(".*") for each in requirement.specifier if each.operator in ("==", ">=")]
        assert bounds, f"{requirement} has no lower bound"
        lowest[canonicalize_name(requirement.name)] = Version(bounds[0])
    return lowest


@pytest.fixture(scope="module")
def python(sources: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """An environment with Anvil, all its extras and the tools of the tests."""
    folder = tmp_path_factory.mktemp("lowest")
    subprocess.run([sys.executable, "-m", "venv", folder / "env"], check=True)
    (folder / "lowest.txt").write_text("".join(f"{name}=={version}\n" for name, version in lowest_versions().items()))
    program = folder / "env/bin/python"
    install = [program, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "-c", folder / "lowest.txt"]
    subprocess.run([*install, "setuptools"], check=True)
    extras = ",".join(_EXTRAS)
    subprocess.run([*install, "--no-build-isolation", "--use-pep517", f"{sources}[{extras}]"], check=True)
    subprocess.run([*install, *_TEST_TOOLS.split()], check=True)
    return program


def test_a_node_serves(python: Path, tmp_path: Path) -> None:
    [installed] = python.parents[1].glob("lib/python*/site-packages/anvil_store")
    (tmp_path / "manage.py").write_text("from anvil_store import main\nmain()\n")
    assert (installed / "anvil_site").is_dir()
    with running_node(tmp_path / "node", software=Software(tmp_path, str(python))) as node:
        environment = {**node.credentials, "PATH": os.defpath, "STORAGE_PATH": str(tmp_path / "node" / "d1")}
        subprocess.run([python.with_name("anvil"), "smoke"], env=environment, cwd=tmp_path, check=True)


@pytest.mark.parametrize(
    "paths",
    [
        "tests/unit",
        "tests/conformance",
        "tests/integration/control_admin tests/integration/sign_in",
    ],
)
def test_the_tests_pass(python: Path, paths: str) -> None:
    """Old libraries may warn about each other, so warnings are not errors here."""
    command = [python, "-m", "pytest", "-q", "-o", "filterwarnings=", "-m", "not long", *paths.split()]
    subprocess.run([*command, *(f"--deselect={each}" for each in _NEED_A_NEWER_SDK)], cwd=ROOT, check=True)
