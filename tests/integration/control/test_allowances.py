"""Quotas and rates as administrators set them, until the data plane has them."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from django.core.management.base import CommandError

from control import deployment
from control.deployment import Deployment, RegionalServices
from control.directory.lookups import load_bucket
from control.models import AuditEntry, Tenant
from control.services.accounts import tenants
from control.services.accounts.credentials import IssuedCredential
from control.services.accounts.limits import quotas_of, rates_of
from control.services.buckets import buckets
from control.services.lookup import get_bucket, get_tenant
from control.services.origin import AuditOrigin
from control.services.topology.erasure_profiles import bucket_profiles
from control.services.topology.nodes import register_node, register_store
from dataplane.contracts.storage import ErasureProfile
from dataplane.contracts.tenant_limits import Quota, Quotas, RateLimits
from dataplane.crypto.keys import KeyRing
from dataplane.errors import InvalidArgument
from tests.integration.control.test_commands import run, run_json


@pytest.fixture
def bucket(
    issued: IssuedCredential, region: object, regional: RegionalServices, key_ring: KeyRing, origin: AuditOrigin
) -> Iterator[str]:
    deployment.install(Deployment(key_ring, regional))
    tenant_id = issued.credential.app.tenant_id
    buckets.create(
        "photos", tenant_id=tenant_id, region="us-east-1", object_lock=False, origin=origin, regional=regional
    )
    yield "photos"
    deployment.install(None)


def test_quotas_are_set_one_by_one_and_lifted(bucket: str) -> None:
    assert quotas_of(get_bucket(bucket)) is None
    shown = run_json("buckets_set_quota", "--bucket", bucket, "--bytes", "10GiB")
    assert (shown["quota_bytes"], shown["quota_objects"]) == (10 << 30, None)
    run("buckets_set_quota", "--bucket", bucket, "--objects", "1000000")
    run("tenants_set_quota", "--name", "acme", "--bytes", "1TB", "--reason", "its contract")
    assert quotas_of(get_bucket(bucket)) == Quotas(Quota(10 << 30, 1_000_000), Quota(10**12, None))
    told = list(AuditEntry.objects.order_by("id").values_list("action", "before", "after", "reason"))[-2:]
    assert told == [
        ("bucket.set_quota", {"quota_objects": None}, {"quota_objects": 1_000_000}, ""),
        ("tenant.set_quota", {"quota_bytes": None}, {"quota_bytes": 10**12}, "its contract"),
    ]
    run("buckets_set_quota", "--bucket", bucket, "--objects", "none")
    assert quotas_of(get_bucket(bucket)) == Quotas(Quota(10 << 30), Quota(10**12))
    run("buckets_set_quota", "--bucket", bucket, "--none")
    run("tenants_set_quota", "--name", "acme", "--none")
    assert quotas_of(get_bucket(bucket)) is None


def test_a_profile_is_set_where_the_region_can_have_it(bucket: str, origin: AuditOrigin) -> None:
    node = register_node("node-1", region="us-east-1", origin=origin)
    for number in range(6):
        register_store(f"store-{number}", node=node, origin=origin)
    assert run_json("buckets_set_profile", "--bucket", bucket, "--profile", "3+3")["profile"] == "3+3"
    assert load_bucket(bucket).profile == ErasureProfile(3, 3)
    assert bucket_profiles("us-east-1") == {get_bucket(bucket).pk: "3+3"}
    for profile, said in (
        ("four", "data.parity"),
        ("1+0", "parity"),
        ("8+4", "12 nodes.*has 6"),
        ("30+9", "at most 32"),
    ):
        with pytest.raises(CommandError, match=said):
            run("buckets_set_profile", "--bucket", bucket, "--profile", profile)
    assert load_bucket(bucket).profile == ErasureProfile(3, 3)
    assert run_json("buckets_set_profile", "--bucket", bucket, "--profile", "default")["profile"] == "default"
    assert load_bucket(bucket).profile is None
    assert bucket_profiles("us-east-1") == {}


def test_a_bucket_has_its_own_compression_setting(bucket: str) -> None:
    for setting, expected in (("on", True), ("off", False), ("default", None)):
        run("buckets_set_compression", "--bucket", bucket, "--compression", setting)
        assert load_bucket(bucket).compression is expected


def test_rates_are_set_and_what_makes_no_sense_changes_nothing(tenant: Tenant, origin: AuditOrigin) -> None:
    run("tenants_set_rates", "--name", "acme", "--requests-per-second", "100", "--upload-bytes-per-second", "10MiB")
    rates = RateLimits(requests_per_second=100, upload_bytes_per_second=10 << 20)
    assert rates_of(get_tenant("acme")) == rates
    for changes, said in (
        ({"requests_per_second": 0}, "requests per second"),
        ({"download_bytes_per_second": 1000}, "1MiB to"),
        ({"request_burst": 6001}, "the requests of 60 s"),
        ({"request_burst": 5, "requests_per_second": None}, "needs requests per second"),
    ):
        with pytest.raises(InvalidArgument, match=said):
            tenants.set_rates(tenant, changes, origin=origin)
    with pytest.raises(InvalidArgument, match="quota bytes"):
        tenants.set_quota(tenant, {"quota_bytes": -1}, origin=origin)
    assert rates_of(get_tenant("acme")) == rates


@pytest.mark.parametrize(
    ("option", "said"), [("--bytes=1XB", "'1XB' is not a size: .*, or none"), ("--objects=many", "'many' is neither")]
)
def test_a_command_says_what_is_no_quota(tenant: Tenant, option: str, said: str) -> None:
    with pytest.raises(CommandError, match=said):
        run("tenants_set_quota", "--name", "acme", option)


@pytest.mark.parametrize("options", [[], ["--none", "--bytes", "5"]])
def test_a_command_that_says_nothing_or_two_things_is_refused(tenant: Tenant, options: list[str]) -> None:
    with pytest.raises(CommandError, match="give --none, or some of --bytes, --objects"):
        run("tenants_set_quota", "--name", "acme", *options)
