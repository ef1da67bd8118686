"""The versions of etcd that may run, and the amount of WAL that is kept for a standby."""

from __future__ import annotations

import pytest

from anvil_durability.cluster.database.requirements import Version, etcd_defect
from anvil_durability.cluster.database.upkeep.etcd_versions import version_conflict
from anvil_durability.cluster.database.upkeep.space import retained_wal


@pytest.mark.parametrize(
    ("installed", "cluster", "previous", "advice"),
    [
        ((3, 4, 23), (), (), ""),
        ((3, 5, 26), (3, 4, 0), (3, 4, 23), ""),
        ((3, 4, 23), (3, 4, 0), (3, 5, 26), ""),
        ((3, 6, 0), (3, 5, 0), (3, 5, 26), ""),
        ((3, 6, 0), (3, 6, 0), (3, 5, 16), ""),
        ((3, 4, 23), (3, 5, 0), (), "3.5"),
        ((3, 6, 0), (3, 4, 0), (3, 5, 26), "3.5"),
        ((3, 6, 0), (3, 5, 0), (3, 5, 16), "3.5.26"),
    ],
)
def test_etcd_is_upgraded_in_order(installed: Version, cluster: Version, previous: Version, advice: str) -> None:
    conflict = version_conflict(installed, cluster, previous)
    assert f"Install etcd {advice} " in conflict if advice else not conflict


def test_unfit_versions_of_etcd_are_named() -> None:
    versions = [(), (3, 3, 25), (3, 4, 23), (3, 5, 0), (3, 5, 2), (3, 5, 16)]
    assert list(filter(etcd_defect, versions)) == [(3, 3, 25), (3, 5, 0), (3, 5, 2)]


def test_the_retained_wal_follows_the_size_and_the_free_space() -> None:
    assert retained_wal("2GB", 100 << 30, 1 << 40) == f"{128 << 10}MB"
    assert retained_wal("2GB", 100 << 30, 20 << 30) == f"{8 << 10}MB"
    assert retained_wal("2GB", 100 << 30, -1) == retained_wal("2GB", 1 << 20, 1 << 40) == "2GB"
