"""What a node says of itself when it has started."""

from __future__ import annotations

from pathlib import Path

import pytest

from anvil_durability.storage_layout import StorageLayout
from anvil_site.configuration.option_sources import load_options
from anvil_site.node.processes.running_node import RunningNode
from anvil_site.node.start.banner import format_banner
from tests.support.extensions import needs_extension

SHARED = {
    "GLOBAL_DATABASE_URL": "postgresql://anvil:pw@db/global",
    "REGIONAL_DATABASE_URL": "postgresql://anvil:pw@db/regional",
    "JWT_SECRET": "j" * 20,
    "ANVIL_SECRET_ENCRYPTION_KEY": "0f" * 32,
    "CLUSTER_SECRET": "c" * 20,
}
JOINS = SHARED | {"BOOTSTRAP_ADDRS": "/dns4/anvil1/udp/7443/quic-v1"}


@pytest.mark.parametrize(
    ("environ", "is_ready"), [({}, True), (SHARED, True), (JOINS, False), (JOINS | {"INIT_CLUSTER": "true"}, True)]
)
def test_only_a_node_that_serves_calls_itself_ready(environ: dict[str, str], is_ready: bool, tmp_path: Path) -> None:
    shown = format_banner(running_node(), StorageLayout(tmp_path), load_options(environ))
    assert ("is ready, node abc" in shown) == is_ready
    assert ("anvil healthcheck" in shown) != is_ready


def test_the_banner_omits_an_unused_embedded_database(tmp_path: Path) -> None:
    """Also where the files of an embedded one are still there."""
    StorageLayout(tmp_path).postgres.mkdir()
    assert "embedded" not in format_banner(running_node(), StorageLayout(tmp_path), load_options(SHARED))


@needs_extension("dataplane.shards._spans")
def test_a_node_without_native_reads_says_so(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert "Large reads" not in format_banner(running_node(), StorageLayout(tmp_path), load_options({}))
    shown = format_banner(running_node(), StorageLayout(tmp_path), load_options({"NATIVE_READS": "false"}))
    assert "without native code, slower: NATIVE_READS=false" in shown
    monkeypatch.setattr("anvil_site.node.start.banner.native_read", lambda: "it was not built")
    assert "slower: it was not built" in format_banner(running_node(), StorageLayout(tmp_path), load_options({}))


def test_a_python_without_optimizations_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.base_prefix", "/opt/python")
    for built, is_named in ("'--prefix=/opt/python'", True), ("'--enable-optimizations' '--with-lto'", False):
        monkeypatch.setattr("sysconfig.get_config_var", {"CONFIG_ARGS": built}.get)
        assert (
            "without optimizations" in format_banner(running_node(), StorageLayout(tmp_path), load_options({}))
        ) == is_named


def running_node() -> RunningNode:
    return RunningNode(
        pid=1,
        node_id="abc",
        region="us-east-1",
        api_address="0.0.0.0:50051",
        api_url="http://127.0.0.1:50051",
        admin_address="127.0.0.1:50052",
        admin_url="http://127.0.0.1:50052/admin/",
        socket_dir="/run",
        redundancy="",
        embedded_database=False,
        stores=(),
    )
