"""The manual's table of other stores is right about real Ceph RGW, Garage, MinIO and SeaweedFS.

It needs Debian's `radosgw`, `ceph-mon` and `ceph-osd`.
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.interop.other_stores.suite import (
    REAL,
    Product,
    drive,
    open_product,
    test_backups,
    test_import,
    test_replication,
    test_sync,
    test_tiers,
)
from tests.support.programs.other_stores import ceph, garage, minio, seaweedfs
from tests.support.programs.user_commands import anvil

__all__ = [
    "anvil",
    "ceph",
    "drive",
    "garage",
    "minio",
    "seaweedfs",
    "test_backups",
    "test_import",
    "test_replication",
    "test_sync",
    "test_tiers",
]


# CI has no Ceph, so only the others also run with the long tests.
@pytest.fixture(
    scope="module", params=[pytest.param(name, marks=() if name == "Ceph RGW" else pytest.mark.long) for name in REAL]
)
def product(request: pytest.FixtureRequest) -> Iterator[Product]:
    yield from open_product(request)
