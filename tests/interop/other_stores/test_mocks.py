"""The manual's table of other stores is right about the mocks of R2, B2 and Google Cloud Storage."""

from __future__ import annotations

import io
from collections.abc import Iterator

import pytest

from anvil.s3.client import ObjectPath
from anvil_cli.transfers import upload
from anvil_durability.backup.targets.locations import open_store
from anvil_durability.backup.targets.s3 import S3Target
from control.backup_destination import BackupDestination
from tests.interop.other_stores.suite import (
    MOCKS,
    REAL,
    Product,
    drive,
    manual_table,
    open_product,
    test_backups,
    test_import,
    test_replication,
    test_sync,
    test_tiers,
)
from tests.support.doubles.aws_s3 import Response, aws_s3, document, error
from tests.support.doubles.rented_stores import B2, R2
from tests.support.programs.user_commands import Anvil, anvil

__all__ = ["anvil", "drive", "test_backups", "test_import", "test_replication", "test_sync", "test_tiers"]

EXPIRING_RULE = (
    "<Rule><Status>Enabled</Status><Filter><Prefix>an</Prefix></Filter>"
    "<NoncurrentVersionExpiration><NoncurrentDays>30</NoncurrentDays></NoncurrentVersionExpiration></Rule>"
)


@pytest.fixture(scope="module", params=list(MOCKS))
def product(request: pytest.FixtureRequest) -> Iterator[Product]:
    yield from open_product(request)


def test_the_table_has_a_row_for_each_store_and_marks_the_mocks() -> None:
    is_mock = {name: row["Tested with"] == "a mock" for name, row in manual_table().items()}
    assert is_mock == dict.fromkeys(REAL, False) | dict.fromkeys(MOCKS, True)


def test_a_pipe_reaches_r2_in_equal_parts(anvil: Anvil, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in (("SMALL_BYTES", 10), ("_EQUAL_PART_BYTES", 40), ("_PARTS_PER_SIZE", 2)):
        monkeypatch.setattr(upload, name, value)
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(b"0123456" * 50)))
    with aws_s3(R2()) as r2:
        r2.fill("b", {})
        anvil.set(**r2.store.environment())
        anvil.succeeds("cp", "-", "s3://b/piped")
    assert r2.contents("b") == {"piped": "0123456" * 50}


@pytest.mark.parametrize(
    ("answers", "left"),
    [
        ({}, 0),
        ({"lifecycle": document("LifecycleConfiguration", EXPIRING_RULE)}, 3),
        ({"lifecycle": error(403, "AccessDenied")}, 3),
        ({"versionId": error(403, "AccessDenied")}, 3),
    ],
)
def test_a_removed_backup_file_keeps_versions_only_by_the_owners_choice(
    answers: dict[str, Response], left: int
) -> None:
    with aws_s3(b2 := B2()):
        b2.fill("b", {})
        b2.before = lambda request: next((answers[name] for name in request.query if name in answers), None)
        store = open_store(BackupDestination("", "b", "", b2.url, b2.store.region, "key", b2.store.secret_key))
        for key in ("anvil/file", "anvil/file", "anvil/file2"):
            store.put(ObjectPath("b", key), b"x", 1, {})
        S3Target(store, ObjectPath("b", "anvil/"), "b2").remove("file")
        store.connection.close_all()
    assert (len(b2.versions["b", "anvil/file"]), list(b2.buckets["b"])) == (left, ["anvil/file2"])
