"""The commands that plan and set a cluster's tolerance, and the status of what may fail now."""

from __future__ import annotations

import io
import json
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from importlib import import_module
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
from django.core.management import call_command
from django.core.management.base import CommandError
from django.db import connection

from anvil_durability.databases.mirrors.status import DatabaseStatus, MirrorStatus
from anvil_site.node.start.provisioning import register
from control import deployment
from control.deployment import RegionalServices
from control.embedded_database import ClusterDatabase
from control.management.cluster_rows import cluster_document
from control.models import AuditEntry, Bucket, Node, Region, Store, Tenant
from control.services import cluster_status
from control.services.origin import AuditOrigin
from control.services.topology import node_lifecycle, shard_counts, stores
from control.services.topology.erasure_profiles import validate_profile
from control.services.topology.nodes import register_node, register_store
from dataplane.crypto.keys import KeyRing
from dataplane.errors import InvalidArgument
from dataplane.metadata.models import BlobRow, TaskRow
from dataplane.transport.base import StoreSpace

Build = Callable[..., None]


@pytest.fixture
def build(region: Region, origin: AuditOrigin, key_ring: KeyRing, regional: RegionalServices) -> Iterator[Build]:
    """Register machines with the given numbers of drives of 1 TiB."""

    def register(*machines: int) -> None:
        for machine, drives in enumerate(machines):
            node = register_node(f"node-{machine}", region=region.name, origin=origin)
            for drive in range(1, drives + 1):
                number = register_store(f"{machine}-{drive}", node=node, origin=origin, capacity_bytes=1 << 40)
                space = StoreSpace(1 << 40, 1 << 39, device=drive)
                stores.record_heartbeat({number: space}, region=region.name, machine=node.node_id)
                Store.objects.filter(number=number).update(path=f"/d{drive}")

    deployment.install(deployment.Deployment(key_ring, regional))
    yield register
    deployment.install(None)


def run(line: str) -> Any:
    output = io.StringIO()
    call_command(*line.split(), "--format=json", stdout=output)
    return json.loads(output.getvalue())


def status() -> Any:
    return cluster_document(cluster_status.status())


def may_fail() -> tuple[int, int]:
    protection = status()["protection"]
    return protection["machines"], protection["drives"]


def add_blob(k: int, numbers: Iterable[int], size: int = 1) -> BlobRow:
    listed = list(numbers)
    return BlobRow.objects.create(id=uuid4(), size=size, segment_bytes=1 << 20, k=k, m=len(listed) - k, stores=listed)


def lose(*numbers: int) -> None:
    Store.objects.filter(number__in=numbers).update(last_seen_at="2020-01-01T00:00Z")


@pytest.mark.parametrize("recount_seconds", [0.0, 1e9], ids=["from the last count", "counted on demand"])
def test_protection_falls_with_each_loss(build: Build, monkeypatch: pytest.MonkeyPatch, recount_seconds: float) -> None:
    monkeypatch.setattr(shard_counts, "ON_DEMAND_SECONDS", recount_seconds)
    build(4, 4, 4)
    blob = add_blob(8, range(1, 13))
    shard_counts.refresh()
    assert may_fail() == (1, 4)
    lose(1)
    assert may_fail() == (0, 3)
    TaskRow.objects.create(
        kind="RepairBlob", payload={"blob_id": str(blob.id), "shards": {"5": "corrupt", "6": "moved"}}
    )
    assert may_fail() == (0, 2)
    lose(2, 3, 4)
    assert may_fail() == (0, 0)
    assert status()["redundancy"]["unreadable"] == run("repair_status")["summary"]["unreadable"] == 1


def test_the_weakest_object_and_the_database_set_the_limit(build: Build) -> None:
    build(4, 4, 4)
    replicated = ClusterDatabase("node-0", (), True, 1, (), (), {})
    deployment.install(replace(deployment.get_deployment(), cluster_database=lambda: replicated))
    assert status()["protection"]["summary"] == (
        "Now, any 1 drive or 1 machine may fail without data loss; the database sets this limit, and the shards "
        "survive any 4 drives or 1 machine."
    )
    add_blob(2, (1, 2, 5))
    shard_counts.refresh()
    assert status()["protection"]["summary"] == "Now, any 1 drive but no machine may fail without data loss."
    assert status()["striping"]["objects_by_profile"] == {"2+1": 1}


def test_a_single_node_counts_current_mirrors_and_physical_drives(build: Build) -> None:
    build(6)
    embedded = DatabaseStatus("/d1", 2, (MirrorStatus("/d2", "current", 1), MirrorStatus("/d3", "behind", 1)))
    deployment.install(replace(deployment.get_deployment(), database=lambda: embedded))
    assert may_fail() == (0, 1)
    Store.objects.update(disk="sda")
    assert status()["protection"]["summary"] == (
        "Now, no drive and no machine may fail without data loss, because 6 data directories share 1 drive."
    )


@pytest.mark.parametrize(
    ("machines", "survived", "profile"), [(3, 1, "8+4"), (4, 2, "4+4"), (6, 2, "8+4"), (9, 3, "6+3")]
)
def test_an_upgrade_from_narrow_stripes_survives_as_many_machines(
    build: Build, *, region: Region, origin: AuditOrigin, machines: int, survived: int, profile: str
) -> None:
    build(*[4] * machines)
    Node.objects.update(version="0.1.0")
    with connection.cursor() as cursor:
        import_module("control.migrations.0064_minimum_version").convert(None, cursor)
    for machine in range(machines):
        register(f"node-{machine}", [], region=region.name, api_url="", origin=origin)
    assert (status()["striping"]["profile"], may_fail()[0]) == (profile, survived)
    assert run("cluster_set_tolerance --default")["profile"] == "8+4"
    register("node-0", [], region=region.name, api_url="", origin=origin)
    assert status()["striping"]["is_default"]


def test_a_tolerance_is_audited_once_and_guards_drains(build: Build, origin: AuditOrigin) -> None:
    build(4, 4, 4, 4)
    for _ in range(2):
        assert run("cluster_set_tolerance --machines 2")["profile"] == "4+4"
    assert AuditEntry.objects.filter(action="region.set_tolerance").count() == 1
    with pytest.raises(InvalidArgument, match="to survive the loss of 2 machines"):
        node_lifecycle.drain(Node.objects.get(node_id="node-0"), origin=origin)
    for node in Node.objects.all()[:2]:
        node_lifecycle.drain(node, force=True, origin=origin)
    assert status()["troubles"][0].startswith("The stores cannot provide the tolerance of 2 machines.")


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("cluster_set_tolerance --machines 3", "no profile survives that on 3 machines"),
        ("cluster_set_tolerance --machines 0", "at least 1 machine"),
        ("cluster_set_tolerance --machines 1 --drives 99999999999", "no profile survives"),
        ("cluster_set_tolerance --machines 1 --drives 2", r"6\+6 holds 6.0 TiB, and 7.0 TiB are stored"),
        ("cluster_plan 3x4", "such as 3x4x16TB"),
        ("cluster_plan 0x4x1TB", "1 to 100 machines"),
        ("cluster_plan 1x4x1TB --survive-machines 1", "at least two machines"),
    ],
)
def test_impossible_requests_change_nothing(build: Build, line: str, message: str) -> None:
    build(4, 4, 4)
    add_blob(8, range(1, 13), size=7 << 40)
    shard_counts.refresh()
    with pytest.raises(CommandError, match=message):
        run(line)
    assert status()["striping"]["is_default"]


def test_four_unequal_nodes_may_shrink_to_three(build: Build, origin: AuditOrigin) -> None:
    build(3, 1, 1, 1)
    node_lifecycle.drain(Node.objects.get(node_id="node-1"), origin=origin)
    assert (status()["striping"]["profile"], may_fail()) == ("2+3", (1, 3))


def test_a_bucket_profile_must_survive_the_tolerance(build: Build, region: Region, tenant: Tenant) -> None:
    build(4, 4, 4)
    assert str(validate_profile("6+6", region=region.name)) == "6+6"
    with pytest.raises(InvalidArgument, match="survive the loss of 1 machine"):
        validate_profile("10+2", region=region.name)
    Bucket.objects.create(name="photos", tenant=tenant, region=region, profile="4+2")
    [notice] = run("cluster_set_tolerance --machines 2")["notices"]
    assert notice.startswith("Buckets with the profile 4+2 get the default instead")


def test_plan_and_status_agree_on_stranded_capacity(build: Build) -> None:
    build(24, 4, 4)
    planned, found = run("cluster_plan 1x24x1TiB 2x4x1TiB"), status()["striping"]
    for each in (planned, found):
        assert (each["profile"], each["usable_bytes"], each["stranded_bytes"]) == ("8+4", 8 << 40, 20 << 40)
    assert "cannot use 20.0 TiB" in found["notices"][0]


def test_plan_says_how_much_data_heals_onto_a_small_machine() -> None:
    assert run("cluster_plan 3x12x16TB 1x4x8TB")["usable_bytes_without_machine"] == 64 * 10**12


def test_the_sizing_page_shows_the_real_output() -> None:
    page, output = (Path(__file__).parents[4] / "docs/deploy/sizing.md").read_text(), io.StringIO()
    call_command("cluster_plan", "3x4x16TB", stdout=output)
    assert f"$ anvil cluster plan 3x4x16TB\n{output.getvalue()}" in page


def test_mirrors_on_separate_drives_make_the_database_as_safe_as_the_shards(build: Build) -> None:
    build(4, 4, 4)
    copies = [f"{machine}-{drive}" for machine in range(3) for drive in (1, 2)]
    replicated = ClusterDatabase("node-0", (), True, 1, (), (), {}, copies)
    deployment.install(replace(deployment.get_deployment(), cluster_database=lambda: replicated))
    assert status()["protection"]["summary"] == (
        "Now, any 4 drives or 1 machine may fail without data loss. There is one exception: if 2 or more database "
        "nodes lose their database's drive, you must run `anvil cluster recover`, and the last 15 s of writes can be "
        "lost."
    )
    assert status()["protection"]["metadata"]["drives"] == 5
    Store.objects.filter(store_id__in=copies[:4]).update(disk="sda")
    assert status()["protection"]["metadata"]["drives"] == 3
