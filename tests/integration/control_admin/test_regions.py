"""Another region as the console and the REST API show it, and the conditions for deleting a region."""

from __future__ import annotations

import re
from datetime import timedelta
from uuid import uuid4

import pytest
from django.db import DatabaseError, transaction
from django.test import Client
from django.utils import timezone
from django.utils.html import strip_tags
from rest_framework.test import APIClient

from control.models import AdminUser, AppliedFile, AuditEntry, Bucket, Node, Region, Store, Tenant
from control.services.topology import former_regions, nodes, region_database, regions
from dataplane.errors import NoSuchResource
from dataplane.metadata.models import BucketStateRow, TaskRow, TierCopyRow
from dataplane.metadata.tasks.kinds import TaskKind
from tests.support.console import ORIGIN, tenant_admin, viewer

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

HERE = "us-east-1"
SILENCE = timedelta(minutes=4)


@pytest.fixture
def rest(client: Client) -> APIClient:
    made = APIClient()
    made.force_authenticate(AdminUser.objects.get(username="ada"))
    return made


@pytest.fixture
def europe() -> Region:
    """A running region with one node and two drives, beside this one."""
    for name in (HERE, "europe"):
        region, _ = regions.ensure(name, origin=ORIGIN)
        details = {"hostname": f"{name}-1", "api_address": f"https://{name}.example.com", "version": "0.5.0"}
        node = nodes.register_node(f"node-of-{name}", region=name, cell="rack-1", origin=ORIGIN, **details)
        for number in (1, 2):
            nodes.register_store(f"{name}/{number}", node=node, origin=ORIGIN, capacity_bytes=1 << 30)
    Store.objects.update(last_seen_at=timezone.now(), free_bytes=1 << 29)
    return region


def add_bucket(region: Region, name: str) -> Bucket:
    tenant, _ = Tenant.objects.get_or_create(name="acme")
    return Bucket.objects.create(name=name, tenant=tenant, region=region, state="ready")


def silence(region: Region) -> None:
    region.stores.update(last_seen_at=timezone.now() - SILENCE)
    region.nodes.update(started_at=timezone.now() - 2 * SILENCE)


def text_of(client: Client, path: str) -> str:
    return " ".join(strip_tags(client.get(f"/admin/{path}").text).split())


def refusal_to_delete(rest: APIClient, name: str) -> str:
    answer = rest.delete(f"/api/v1/regions/{name}/")
    assert (answer.status_code, Region.objects.filter(name=name).exists()) == (409, True)
    return str(answer.json()["detail"])


def test_the_state_of_another_region_is_shown_everywhere(europe: Region, client: Client, rest: APIClient) -> None:
    add_bucket(europe, "photos")
    shown = rest.get("/api/v1/regions/europe/").json()
    assert (shown["state"], shown["nodes"], shown["stores"], shown["buckets"]) == ("up", 1, 2, 1)
    assert (shown["versions"], shown["endpoints"]) == (["0.5.0"], ["https://europe.example.com"])
    assert (shown["free_bytes"], shown["capacity_bytes"]) == (1 << 30, 2 << 30)
    assert "europe" not in str(rest.get("/api/v1/cluster/").json()["troubles"])

    europe.stores.filter(number=1).update(last_seen_at=timezone.now() - SILENCE)
    status = rest.get("/api/v1/cluster/").json()
    assert [(each["name"], each["state"]) for each in status["regions"]] == [("europe", "degraded"), (HERE, "up")]
    assert "The region europe has lost 1 of 2 drives" in str(status["notices"])
    assert "europe" not in str(status["troubles"])

    silence(europe)
    status = rest.get("/api/v1/cluster/").json()
    assert (status["well"], "The region europe has been silent since" in str(status["troubles"])) == (False, True)
    for page in ("", "control/node/cluster/", f"control/region/{europe.pk}/change/"):
        assert "The region europe has been silent since" in text_of(client, page)
    assert "europe Silent" in text_of(client, "control/region/")
    assert rest.get("/api/v1/regions/europe/").json()["capacity_bytes"] == 2 << 30


def test_a_region_without_nodes_is_a_problem_only_if_it_has_buckets(rest: APIClient) -> None:
    region = regions.create("europe", origin=ORIGIN)
    assert "europe" not in str(rest.get("/api/v1/cluster/").json()["troubles"])
    add_bucket(region, "photos")
    assert "The region europe has 1 bucket, but no node" in str(rest.get("/api/v1/cluster/").json()["troubles"])


def test_a_tenant_sees_only_the_state(europe: Region, client: Client) -> None:
    silence(europe)
    client.force_login(tenant_admin(add_bucket(europe, "photos").tenant))
    for page in ("control/region/", f"control/region/{europe.pk}/change/"):
        text = text_of(client, page)
        assert "Silent" in text
        assert not re.search(r"0\.5\.0|europe\.example\.com|Free space|--lost", text)
    assert client.post(f"/admin/control/region/{europe.pk}/delete/", {"post": "yes"}).status_code == 403


def test_a_running_region_cannot_be_deleted_from_another(europe: Region, rest: APIClient) -> None:
    assert "on one of them: europe-1." in refusal_to_delete(rest, "europe")
    add_bucket(europe, "photos")
    assert "buckets (1)" in refusal_to_delete(rest, "europe")
    answer = rest.post("/api/v1/regions/europe/give-up/", {"buckets": 1}, format="json")
    assert (answer.status_code, "is not lost" in answer.json()["detail"]) == (409, True)


def test_a_region_whose_node_has_just_started_is_not_lost(europe: Region, rest: APIClient) -> None:
    silence(europe)
    nodes.register_node("node-of-europe", region="europe", origin=ORIGIN)
    assert rest.post("/api/v1/regions/europe/give-up/", {"buckets": 0}, format="json").status_code == 409


def test_a_silent_region_is_given_up_only_on_request(europe: Region, rest: APIClient) -> None:
    silence(europe)
    assert "--lost" in refusal_to_delete(rest, "europe")
    add_bucket(europe, "photos")
    add_bucket(Region.objects.get(name=HERE), "videos")
    Region.objects.update(database_id=uuid4())
    AppliedFile.objects.bulk_create(AppliedFile(region=name, name="anvil.yaml") for name in (HERE, "europe"))
    url = "/api/v1/regions/europe/give-up/"
    assert rest.post(url, {}, format="json").status_code == 400
    assert "the region has 1" in rest.post(url, {"buckets": 0}, format="json").json()["detail"]
    reader = APIClient()
    reader.force_authenticate(viewer())
    assert reader.post(url, {"buckets": 1}, format="json").status_code == 403

    assert rest.post(url, {"buckets": 1}, format="json").status_code == 204
    assert [each["name"] for each in rest.get("/api/v1/buckets/").json()["results"]] == ["videos"]
    for kind in ("nodes", "stores", "cells"):
        assert {each["region"] for each in rest.get(f"/api/v1/{kind}/").json()["results"]} == {HERE}
    assert [each.region for each in AppliedFile.in_force()] == [HERE]
    assert list(AuditEntry.objects.values_list("action", "target")[:2]) == [
        ("region.give_up", "europe"),
        ("bucket.delete", "photos"),
    ]
    assert rest.post(url, {"buckets": 1}, format="json").status_code == 404

    successor = regions.create("europe", origin=ORIGIN)
    assert [each.region for each in AppliedFile.in_force()] == [HERE]
    region_database.adopt(successor, uuid4())
    assert [each.region for each in AppliedFile.in_force()] == [HERE]


def test_a_region_comes_back_as_it_was(europe: Region, rest: APIClient) -> None:
    def describe() -> list[object]:
        rows = [rest.get(f"/api/v1/{kind}/?region=europe").json()["results"] for kind in ("nodes", "stores")]
        rows.append([rest.get("/api/v1/regions/europe/").json()])
        return [row | {"id": 0} for kind in rows for row in kind]

    europe.stores.filter(number=2).update(read_only=True, fixed_weight=3)
    Region.objects.filter(pk=europe.pk).update(tolerated_nodes=2)
    silence(europe)
    before = describe()
    assert rest.post("/api/v1/regions/europe/give-up/", {"buckets": 0}, format="json").status_code == 204
    regions.create("europe", origin=ORIGIN)
    with pytest.raises(DatabaseError, match="was deleted"), transaction.atomic():  # As a node of 0.4.0 would.
        nodes.register_node("node-of-europe", region="europe", origin=ORIGIN)

    assert former_regions.reinstate("europe", origin=ORIGIN).tolerated_nodes == 2
    assert describe() == before
    nodes.register_node("node-of-europe", region="europe", origin=ORIGIN)
    with pytest.raises(NoSuchResource):
        former_regions.reinstate("europe", origin=ORIGIN)


def test_only_the_last_site_of_a_name_can_come_back(europe: Region, rest: APIClient) -> None:
    def give_up(region: Region) -> None:
        silence(region)
        assert rest.post("/api/v1/regions/europe/give-up/", {"buckets": 0}, format="json").status_code == 204

    give_up(europe)
    successor = regions.create("europe", origin=ORIGIN)
    nodes.register_node("second", region="europe", origin=ORIGIN)
    give_up(successor)
    assert [node.node_id for node in former_regions.reinstate("europe", origin=ORIGIN).nodes.all()] == ["second"]
    with pytest.raises(DatabaseError, match="was deleted"):
        nodes.register_node("node-of-europe", region="europe", origin=ORIGIN)


def test_the_console_names_what_goes_with_a_lost_region(europe: Region, client: Client) -> None:
    add_bucket(europe, "photos")
    page = f"control/region/{europe.pk}/delete/"
    assert "cannot be deleted" in text_of(client, page)
    silence(europe)
    text = text_of(client, page)
    assert "This gives the region up as lost." in text
    assert "Buckets: photos of acme" in text
    answer = {"post": "yes", "seen": client.get(f"/admin/{page}").context["seen"]}

    europe.stores.update(last_seen_at=timezone.now())
    assert "Nothing was deleted" in client.post(f"/admin/{page}", answer, follow=True).text
    assert Bucket.objects.filter(name="photos").exists()
    silence(europe)
    assert "deleted successfully" in client.post(f"/admin/{page}", answer, follow=True).text
    assert not Bucket.objects.exists()


def test_the_own_region_is_retired_only_when_its_database_is_empty(europe: Region, rest: APIClient) -> None:
    BucketStateRow.objects.create(bucket_id=7, name="forgotten")
    assert "forgotten" in refusal_to_delete(rest, HERE)
    BucketStateRow.objects.all().delete()
    TierCopyRow.objects.create(id=uuid4(), blob_id=uuid4(), tier_id=1, size=1)
    assert "copies on remote tiers (1)" in refusal_to_delete(rest, HERE)
    TierCopyRow.objects.all().delete()
    TaskRow.objects.create(kind=TaskKind.NOTIFY_WEBHOOK, payload={})
    assert "has yet to deliver" in refusal_to_delete(rest, HERE)
    TaskRow.objects.all().delete()
    Node.objects.update(version="0.4.0")
    assert "Upgrade them first: us-east-1-1" in refusal_to_delete(rest, HERE)
    Node.objects.update(version="0.5.0")

    assert rest.delete(f"/api/v1/regions/{HERE}/").status_code == 204
    assert [node.hostname for node in Node.objects.all()] == ["europe-1"]


def test_the_last_running_region_cannot_be_deleted(europe: Region, rest: APIClient) -> None:
    silence(europe)
    assert "no other region is running" in refusal_to_delete(rest, HERE)
    silence(Region.objects.get(name=HERE))
    answer = rest.post(f"/api/v1/regions/{HERE}/give-up/", {"buckets": 0}, format="json")
    assert (answer.status_code, "through another region" in answer.json()["detail"]) == (409, True)
