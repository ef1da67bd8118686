"""A tenant that is confined to some regions, through the commands, REST, the console and settings files."""

from __future__ import annotations

import json
from collections.abc import Iterator
from datetime import timedelta
from io import StringIO
from pathlib import Path

import pytest
from django.core.management import CommandError, call_command
from django.db import InternalError, ProgrammingError
from django.test import Client
from django.urls import reverse
from rest_framework.test import APIClient

from control import deployment
from control.deployment import Deployment, RegionalServices
from control.models import Bucket, BucketStandby, Cell, Node, Region, Role, Tenant
from control.services import cluster_status, region_renaming
from control.services.accounts import admin_users
from control.services.buckets import buckets
from control.services.origin import AuditOrigin
from control.services.topology import regions
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.buckets.bucket_states import RegionalBucketStates
from dataplane.metadata.models import VectorBucketRow
from tests.integration.control.conftest import REGION
from tests.support import console

ORIGIN = AuditOrigin("user:ann")
REGIONAL = RegionalServices(REGION, RegionalBucketStates())


@pytest.fixture(autouse=True)
def installed(region: Region, tenant: Tenant, key_ring: KeyRing) -> Iterator[None]:
    regions.create("europe", origin=ORIGIN)
    before = deployment.get_deployment_or_none()
    deployment.install(Deployment(key_ring, REGIONAL))
    yield
    deployment.install(before)


def run(*arguments: str) -> str:
    call_command(*arguments, stdout=(output := StringIO()), stderr=StringIO())
    return output.getvalue()


def confine(*names: str) -> None:
    run("tenants_set_regions", "--name", "acme", *(("--region", *names) if names else ("--all",)))


def create_bucket(name: str) -> None:
    run("buckets_create", "--tenant-name", "acme", "--bucket", name)


def allowed(name: str = "acme") -> list[str] | None:
    return Tenant.objects.get(name=name).regions


def test_buckets_are_created_only_in_the_allowed_regions() -> None:
    confine("europe")
    with pytest.raises(CommandError, match=f"may keep data only in europe, not in {REGION}"):
        create_bucket("refused")
    assert not Bucket.objects.exists()
    confine("europe", REGION)
    create_bucket("allowed")
    confine()
    assert json.loads(run("tenants_show", "--name", "acme", "--format", "json"))["regions"] is None
    with pytest.raises(CommandError, match="mars"):
        confine("mars")


def test_a_tenant_with_data_elsewhere_is_not_confined(tenant: Tenant) -> None:
    create_bucket("here")
    VectorBucketRow.objects.create(tenant_id=tenant.pk, name="media")
    with pytest.raises(CommandError, match="the bucket here, the vector bucket media"):
        confine("europe")
    assert allowed() is None


def test_an_unclaimed_bucket_is_not_reclaimed_in_a_forbidden_region() -> None:
    create_bucket("forgotten")
    Bucket.objects.all().delete()
    confine("europe")
    with pytest.raises(CommandError, match="may keep data only in europe"):
        run("buckets_reclaim", "--bucket", "forgotten")
    assert not Bucket.objects.exists()


def test_an_unclaimed_vector_bucket_is_not_reclaimed_in_a_forbidden_region(tenant: Tenant) -> None:
    VectorBucketRow.objects.create(tenant_id=tenant.pk + 1000, name="media")
    confine("europe")
    with pytest.raises(CommandError, match="may keep data only in europe"):
        run("buckets_reclaim", "--bucket", "media", "--tenant-name", "acme")
    assert not VectorBucketRow.objects.filter(tenant_id=tenant.pk).exists()


def test_a_bucket_is_not_switched_to_a_forbidden_region() -> None:
    create_bucket("paired")
    BucketStandby.objects.create(bucket=Bucket.objects.get(), region=Region.objects.get(name="europe"))
    Tenant.objects.update(regions=[REGION])  # A merge or a restore can leave this.
    with pytest.raises(CommandError, match=f"may keep data only in {REGION}, not in europe"):
        run("standbys_switch", "--bucket", "paired")


def test_deleting_the_only_allowed_region_allows_no_other(tenant: Tenant) -> None:
    confine("europe")
    run("regions_delete", "--name", "europe")
    browser = Client()
    browser.force_login(console.super_admin())
    page = reverse("admin:control_tenant_change", args=[tenant.pk])
    assert '<option value="europe" selected>europe (deleted)' in browser.get(page).content.decode()
    assert browser.post(page, {"enabled": "on", "bucket_limit": "5", "regions": ["europe"]}).status_code == 302
    with pytest.raises(CommandError, match="may keep data only in europe"):
        create_bucket("refused")
    assert browser.post(page, {"enabled": "on", "bucket_limit": "5"}).status_code == 302
    create_bucket("allowed")


def test_the_setting_follows_a_renamed_region() -> None:
    confine("europe")
    region_renaming.begin("europe", "frankfurt", frozenset(), timedelta(minutes=1))
    region_renaming.finish("europe", "frankfurt", origin=ORIGIN)
    assert allowed() == ["frankfurt"]
    confine("europe", REGION)
    assert allowed() == ["frankfurt", REGION]


def test_nodes_of_the_last_release_cannot_run_in_a_forbidden_region(region: Region) -> None:
    def start_old_node(place: Region) -> Node:
        cell = Cell.objects.create(region=place, name="only")
        return Node.objects.create(node_id=f"old-{place}", region=place, cell=cell, version="0.4.0")

    old = start_old_node(region)
    with pytest.raises(CommandError, match=f"Upgrade them: old-{REGION}"):
        confine("europe")
    old.delete()
    confine("europe")
    with pytest.raises((InternalError, ProgrammingError), match="ignores the regions of tenants"):
        start_old_node(regions.create("later", origin=ORIGIN))
    start_old_node(Region.objects.get(name="europe"))


def test_only_a_super_admin_changes_it_through_rest(tenant: Tenant) -> None:
    api = APIClient()
    api.force_authenticate(console.super_admin())
    created = api.post("/api/v1/tenants/", {"name": "globex", "regions": ["europe"]}, format="json")
    assert (created.status_code, created.json()["regions"]) == (201, ["europe"])
    assert api.post("/api/v1/tenants/", {"name": "initech", "regions": ["mars"]}, format="json").status_code == 404
    assert not Tenant.objects.filter(name="initech").exists()
    for change, status in (({"regions": ["europe"]}, 200), ({"regions": []}, 400), ({"bucket_limit": 3}, 200)):
        assert api.patch("/api/v1/tenants/acme/", change, format="json").status_code == status
        assert allowed() == ["europe"]
    assert api.patch("/api/v1/tenants/globex/", {"regions": None}, format="json").json()["regions"] is None

    own = admin_users.create("gina", password="a long password", role=Role.TENANT_ADMIN, tenant=tenant, origin=ORIGIN)
    api.force_authenticate(own)
    assert api.patch("/api/v1/tenants/acme/", {"regions": None}, format="json").status_code == 403
    assert allowed() == ["europe"]


def test_a_settings_file_confines_a_tenant_before_it_creates_buckets(tmp_path: Path) -> None:
    file = tmp_path / "settings.yaml"
    file.write_text("tenants:\n  globex:\n    buckets: {data: {}}\n    regions: [europe]\n")
    with pytest.raises(CommandError):
        run("apply", str(file))
    assert not Bucket.objects.exists()
    file.write_text("tenants:\n  globex:\n    regions: [europe]\n")
    run("apply", str(file))
    assert allowed("globex") == ["europe"]
    file.write_text(run("describe", "--tenant-name", "globex"))
    run("tenants_set_regions", "--name", "globex", "--all")
    run("apply", str(file))
    assert allowed("globex") == ["europe"]


def test_the_status_names_data_that_a_restore_has_left_in_a_forbidden_region(tenant: Tenant) -> None:
    buckets.create("left", tenant_id=tenant.pk, region=REGION, object_lock=False, origin=ORIGIN, regional=REGIONAL)
    Tenant.objects.update(regions=["europe"])
    assert "confined to others: acme." in cluster_status.status().bucket_problem
