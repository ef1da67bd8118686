"""Which starts count as those of a copy. tests/integration/node/test_copied_deployment.py starts real nodes."""

from __future__ import annotations

import shutil
import socket
from collections.abc import Sequence
from pathlib import Path

import pytest

from anvil_site.configuration.option_sources import load_options
from anvil_site.node.start.copy_check import pause_if_copied
from control.models import Store
from control.services import copy_pause
from control.services.origin import AuditOrigin
from control.services.topology import nodes, regions
from dataplane.metadata.models import LeaseRow, TierRow
from dataplane.shards.store.identity import prepare_store

pytestmark = pytest.mark.usefixtures("control_databases")

REGION = "us-east-1"


def start(stores: Sequence[Path], server: str) -> None:
    """`server` only names the databases in the options. Without it, they are embedded."""
    environ = {"STORAGE_PATH": ",".join(map(str, stores))}
    if server:
        environ |= {f"{name}_DATABASE_URL": f"postgresql://{server}.test/{name}" for name in ("GLOBAL", "REGIONAL")}
        environ |= {"JWT_SECRET": "0123456789abcdef" * 4, "ANVIL_SECRET_ENCRYPTION_KEY": "fedcba9876543210" * 4}
    pause_if_copied(load_options(environ))


@pytest.mark.parametrize(
    ("servers", "copied", "original", "is_paused"),
    [
        (("", ""), 2, "beside", True),
        (("", ""), 2, "elsewhere", True),
        (("", ""), 2, "deleted", False),
        (("", ""), 1, "beside", False),
        (("", ""), 0, "elsewhere", False),
        (("old", "new"), 2, "beside", True),
        (("old", "new"), 0, "beside", False),
        (("old", "old"), 2, "elsewhere", False),
        (("", "new"), 0, "beside", False),
    ],
)
def test_only_a_copy_whose_original_may_exist_is_paused(  # noqa: PLR0917
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    servers: tuple[str, str],
    copied: int,
    original: str,
    is_paused: bool,
) -> None:
    stores = [tmp_path / name for name in "ab"]
    for store in stores:
        prepare_store(store)
    start(stores, servers[0])
    TierRow.objects.create(name="COLD", sealed_secret=b"")
    later = [shutil.copytree(store, store.with_suffix(".copy")) for store in stores[:copied]] + stores[copied:]
    for store in stores[:copied] if original != "beside" else ():
        shutil.rmtree(store)
    if original == "elsewhere":
        monkeypatch.setattr(socket, "gethostname", lambda: "another-machine")
    for _ in range(2):
        start(later, servers[1])
        assert TierRow.objects.get().paused == is_paused
        assert ("`anvil admin tiers resume COLD`" in copy_pause.problem(REGION)) == is_paused
    TierRow.objects.update(paused=False)
    assert not copy_pause.problem(REGION)
    start(later, servers[1])
    assert not TierRow.objects.get().paused


def test_a_copy_from_an_earlier_release_is_recognized_beside_its_original(tmp_path: Path) -> None:
    origin, original = AuditOrigin("node:n"), tmp_path / "original"
    regions.create(REGION, origin=origin)
    node = nodes.register_node("n", region=REGION, origin=origin)
    nodes.register_store(prepare_store(original).id, node=node, origin=origin)
    Store.objects.update(path=str(original))
    TierRow.objects.create(name="COLD", sealed_secret=b"")
    for store, is_paused in ((original, False), (shutil.copytree(original, tmp_path / "copy"), True)):
        LeaseRow.objects.all().delete()
        start([store], "")
        assert TierRow.objects.get().paused == is_paused
