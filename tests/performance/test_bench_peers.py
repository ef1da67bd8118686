"""The benchmark verifies the guarantees of real peers and frees their disk space after each turn."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from benchmarks.bench import guarantees, report
from benchmarks.bench.cells import LARGE_BYTES, Bench, Body, Limits
from benchmarks.bench.loadgen import Driver, binary
from benchmarks.bench.peers import PEERS, running_peer
from benchmarks.bench.storage import Guarantees
from benchmarks.bench.target import Target
from tests.support.cluster.network import why_not_isolated
from tests.support.node_process import ROOT
from tests.support.programs.other_stores import program


def test_false_claims_are_reported(tmp_path: Path) -> None:
    with running_peer(PEERS["garage"], program("garage"), tmp_path / "peer") as target:
        assert target.storage is not None
        target.storage = replace(target.storage, claimed=Guarantees(encrypted=True, expansion=1.5, synced=False))
        table, problems = guarantees.verify([target])
    assert "encryption is off, but should be on" in problems[0]
    assert "stores 1.00 bytes per object byte, but should store 1.50" in problems[1]
    assert "not verified" in table[-1] or "fsync is on, but should be off" in problems[2]


@pytest.mark.long
@pytest.mark.parametrize("nodes", [1, 6])
@pytest.mark.parametrize("name", ["minio-encrypted", "garage", "seaweedfs"])
def test_a_peer_keeps_its_guarantees_and_no_large_objects(tmp_path: Path, name: str, nodes: int) -> None:
    peer = PEERS[name]
    if nodes > 1 and peer.program == "minio" and why_not_isolated():
        pytest.skip(why_not_isolated())
    driver, body = Driver(binary(ROOT / ".cache" / "bench"), tmp_path), Body(tmp_path / "body", LARGE_BYTES)
    with running_peer(peer, program(peer.program), tmp_path / "peer", nodes) as target:
        assert target.storage is not None
        assert guarantees.verify([target])[1] == []
        before = sum(target.storage.files().values())
        put, get = Bench([target], driver, body, Limits(30, 2, 1 << 30), 2).run(["put", "get"], [LARGE_BYTES], [2])
        assert report.failures(put) + report.failures(get) == []
        assert sum(target.storage.files().values()) < before + LARGE_BYTES


@pytest.mark.long
def test_a_new_volume_does_not_count_as_synced_data(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """SeaweedFS adds volumes in the background. The first write to a bucket makes it do so during the probe."""
    exchange = Target.exchange

    def with_a_new_volume(target: Target, method: str, key: str, *arguments: Any, **options: Any) -> Any:
        if key == "guarantees":
            other = replace(target, bucket="other")
            other.make_bucket()
            assert other.call("PUT", "first", body=bytes(4096))[0] == 200
        return exchange(target, method, key, *arguments, **options)

    with running_peer(PEERS["seaweedfs"], program("weed"), tmp_path / "peer") as target:
        monkeypatch.setattr(Target, "exchange", with_a_new_volume)
        assert guarantees.verify([target])[1] == []
