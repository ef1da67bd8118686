"""The Helm chart on a real Kubernetes, while a client that never retries reads and writes."""

from __future__ import annotations

import json
import secrets
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import yaml

from tests.containers import images
from tests.containers.client import Client
from tests.containers.helm_release import Release
from tests.containers.kubernetes import Kubernetes
from tests.containers.sandbox import Sandbox
from tests.support.manual.blocks import code_blocks
from tests.upgrade.checkout import from_version

pytestmark = pytest.mark.timeout(3600)


@pytest.fixture(scope="module")
def kubernetes(sandbox: Sandbox) -> Kubernetes:
    cluster = Kubernetes(sandbox)
    cluster.load("latest", "slim")
    return cluster


@pytest.fixture
def release(kubernetes: Kubernetes, request: pytest.FixtureRequest) -> Iterator[Release]:
    release, failures = Release(kubernetes.sandbox, f"trial-{secrets.token_hex(3)}"), request.session.testsfailed
    yield release
    if request.session.testsfailed > failures:
        print(release.kubectl("get", "pods,pvc,events"))
        for pod in release.pods():
            print(f"== {pod}\n{release.log(pod)[-8000:]}")
    release.uninstall()


def grow_and_shrink(release: Release, client: Client, scale: Callable[[int], None], *, may_fail_over: bool) -> None:
    with client.traffic("scaling from 3 to 4 and back", may_fail_over=may_fail_over):
        uids = release.uids()
        scale(4)
        release.settle(4)
        client.fill(12)
        scale(3)
        status = release.settle(3)
        assert release.uids() == uids
    assert [node["state"] for node in status["nodes"] if node["name"] == "anvil-3"] == ["drained"]


def lose_a_volume_and_evict(release: Release, client: Client, lost: int, *, may_fail_over: bool) -> None:
    """Repairs are paused at first, so that the objects have no redundancy for as long as the test needs."""
    pod = f"anvil-{lost}"
    with client.traffic(f"a lost volume in {pod}, and an eviction", may_fail_over=may_fail_over):
        assert release.anvil("repair", "pause", pod=1).returncode == 0
        release.lose_volume(pod)
        release.wait(lambda: "being rebuilt" in release.anvil("healthcheck", pod=lost).stdout, "the pod is waiting")
        assert not release.evict("anvil-1")
        release.kubectl("delete", "pod", "anvil-1", "--wait=false")  # No budget prevents this.
        release.wait(lambda: "cannot be read without it" in release.log("anvil-1"), "the deleted pod keeps running")
        assert release.anvil("repair", "resume", pod=1).returncode == 0
        release.settle(3)
        release.wait(lambda: release.evict("anvil-1"), "the eviction is allowed")
        release.settle(3)

    def states() -> list[str]:
        nodes = json.loads(release.anvil("admin", "nodes", "list", "--format=json").stdout)
        return sorted(node["state"] for node in nodes if node["name"] == pod)

    release.wait(lambda: states() == ["active", "removed"], "the earlier node is removed")
    assert release.anvil("admin", "nodes", "show", "--node", pod).returncode == 0


def test_a_release_with_its_own_postgresql(kubernetes: Kubernetes, release: Release, tmp_path: Path) -> None:
    previous = from_version()[:12]
    if not images.exists(kubernetes.sandbox, images.full_name(previous)):
        images.build_commit(previous, previous)
    kubernetes.load(previous)
    names = ("ROOT_USER", "ROOT_PASSWORD", "POSTGRES_PASSWORD", "JWT_SECRET", "CLUSTER_SECRET")
    literals = [f"--from-literal={name}={secrets.token_hex(32)}" for name in (*names, "ANVIL_SECRET_ENCRYPTION_KEY")]
    release.kubectl("create", "secret", "generic", "anvil", *literals)
    urls = {f"{name}DatabaseUrl": kubernetes.create_database(name) for name in ("global", "regional")}
    old_chart = images.export(previous, tmp_path / "previous") / "deploy/helm/anvil"
    release.helm("install", chart=old_chart, image=f"anvil:{previous}", failureDomain="none", **urls)
    client = release.client()
    client.fill()
    with client.traffic("a rolling upgrade from the last release"):
        release.change(image="anvil:latest", failureDomain="")  # The default must notice that they share a machine.
        release.settle(3)
    assert "trial" in release.anvil("ls", pod=2).stdout
    assert "the values name neither" in release.try_helm("upgrade", "--reset-values").stderr
    with client.traffic("enabling autoscaling"):
        uids, resources = release.uids(), {"requests": {"cpu": "250m", "memory": "1Gi"}}
        release.change(autoscaling={"enabled": True, "minReplicas": 3}, resources=resources)
        release.settle(3)
        assert release.uids() == uids

    def scale(count: int) -> None:
        release.kubectl("scale", "statefulset/anvil", f"--replicas={count}")  # This is what the autoscaler does.
        release.change()
        assert release.get("statefulset", "anvil")["spec"]["replicas"] == count

    grow_and_shrink(release, client, scale, may_fail_over=False)
    lose_a_volume_and_evict(release, client, 2, may_fail_over=False)
    scale(4)
    release.wait(lambda: "active" in release.anvil("admin", "nodes", "show", "--node=anvil-3").stdout, "it is back")


def test_one_pod_without_values_becomes_a_cluster(release: Release) -> None:
    release.helm("install")
    release.settle(1)
    client, keys = release.client(), release.root_keys()
    client.fill()
    release.uninstall()
    [values] = (
        yaml.safe_load(block) for block in code_blocks("deploy/containers.md", "yaml") if "configuration" in block
    )
    release.kubectl("create", "secret", "generic", "gallery", "--from-literal=secret=a-secret-of-my-own")
    release.helm("install", **values)
    assert release.root_keys() == keys
    url = release.service_url()
    client.connect(url)
    client.check_all()
    with release.sandbox.network():
        Client(release.sandbox, url, "gallery", "a-secret-of-my-own").s3.put_object(Bucket="photos", Key="a")

    uids = release.uids()
    wrong = release.try_helm("upgrade", "--reuse-values", configuration="tenants:\n  acme:\n    quota: 1\n")
    assert wrong.returncode and "standard input:3: tenants.acme.quota" in release.log("job/anvil-apply")
    assert release.anvil("admin", "apps", "disable", "gallery").returncode == 0
    gallery = values["configuration"]["tenants"]["default"]["apps"]["gallery"]
    gallery["enabled"] = True
    refused = release.try_helm("upgrade", "--reset-values", **values)
    assert refused.returncode and "a file does not undo that" in release.log("job/anvil-apply")
    assert release.anvil("admin", "apps", "enable", "gallery").returncode == 0
    gallery["enabled"] = False
    release.helm("upgrade", "--reset-values", **values)
    assert "true -> false" in release.log("job/anvil-apply") and release.uids() == uids

    assert "podAntiAffinity" in release.helm("upgrade", "--reuse-values", "--dry-run=server", replicas=3)
    release.change(replicas=3, failureDomain="none")
    assert release.settle(3)["cluster_database"]["primary"]
    assert "fewer than three" in release.try_helm("upgrade", "--reuse-values", replicas=1).stderr
    with client.traffic("a rolling upgrade to the slim image, just after growing", may_fail_over=True):
        release.change(image="anvil:slim")
        release.settle(3)
    grow_and_shrink(release, client, lambda count: release.change(replicas=count), may_fail_over=True)
    lose_a_volume_and_evict(release, client, 0, may_fail_over=True)


def test_three_pods_with_two_volumes_each(release: Release) -> None:
    bootstrap = {"commands": ["anvil admin tenants create --name acme"]}
    values = {"image": "anvil:slim", "disks": 2, "bootstrap": bootstrap, "failureDomain": "none"}
    values["resources"] = {"requests": {"cpu": "250m"}, "limits": {"memory": "1Gi"}}
    release.helm("install", replicas=3, **values)
    release.settle(3)
    client = release.client()
    client.fill()
    for pod, volume in (("anvil-1", "data1"), ("anvil-2", "data")):
        with client.traffic(f"the loss of {volume} in {pod}", may_fail_over=True):
            release.lose_volume(pod, volume)
            assert len(release.settle(3)["nodes"]) == 3
    release.wait(lambda: release.anvil("verify").returncode == 0, "all shards are back")
    release.uninstall()
    release.helm("install", **values)
    release.settle(3)
    client.connect(release.service_url())
    client.check_all()
    assert "acme" in release.anvil("admin", "tenants", "list").stdout


def test_a_release_of_the_first_chart_keeps_its_default_database(release: Release, tmp_path: Path) -> None:
    first_chart = images.export("5d7618d7", tmp_path / "first") / "deploy/helm/anvil"
    assert release.attempt("helm", "install", "anvil", first_chart).returncode == 0
    upgraded = release.helm("upgrade", "--dry-run=server")
    assert "@postgres/anvil_global" in upgraded and "replicas: 3" in upgraded
