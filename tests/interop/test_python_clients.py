"""Clients in Python: each runs its own program of programs/ in the clients' environment."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.interop.conftest import Tree
from tests.interop.material import MANY_KEYS, BigFile, digests
from tests.support.programs.clients import Clients

PROGRAMS = ("boto3_program", "s3fs_program", "minio_program", "pyarrow_program")

GUESTS = ("duckdb", "polars", "django_storages")
"""Libraries that keep files in a bucket which somebody else made."""


@pytest.mark.parametrize("program", PROGRAMS)
def test_objects(clients: Clients, program: str) -> None:
    assert clients.program(program, "objects").splitlines()[-1] == "done"


def test_minio_listens_to_a_bucket(clients: Clients) -> None:
    assert clients.program("minio_program", "listen").splitlines()[-1] == "done"


@pytest.mark.parametrize("library", GUESTS)
def test_files_in_a_bucket(clients: Clients, library: str, bucket: str) -> None:
    assert clients.program(f"{library}_program", "objects", bucket).splitlines()[-1] == "done"


@pytest.mark.parametrize("program", PROGRAMS)
def test_a_copy_in_parts(clients: Clients, program: str, big_object: str, big_file: BigFile) -> None:
    assert clients.program(program, "copy", big_object, big_file.sha256).splitlines()[-1] == "done"


@pytest.mark.parametrize("program", PROGRAMS)
@pytest.mark.long
def test_a_tree_there_and_back(clients: Clients, program: str, tree: Tree, crowded: str, tmp_path: Path) -> None:
    lines = clients.program(program, "tree", tree.folder, tmp_path / "back", crowded).splitlines()
    assert lines == [f"{MANY_KEYS} keys", "done"]
    assert digests(tmp_path / "back") == tree.digests
