"""The chart as Helm renders it: valid for Kubernetes, and its pods are nodes that start and find each other."""

from __future__ import annotations

import base64
import json
import os
import re
import secrets
import shutil
import subprocess
import sys
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

import pytest
import yaml

from anvil_site.configuration.option_sources import load_options
from anvil_site.configuration.options import Options
from tests.support.manual.blocks import code_blocks
from tests.support.node_process import running_node
from tests.support.postgres import Databases
from tests.support.programs.clients import PROGRAMS, ROOT, VENV
from tests.support.s3_node import App

CHART = ROOT / "deploy" / "helm" / "anvil"
Documents = dict[tuple[str, str], Any]
REQUIRED = {
    "image": "registry.example.com/anvil",
    "globalDatabaseUrl": "postgresql://anvil:$(POSTGRES_PASSWORD)@db.example.com/anvil_global",
    "regionalDatabaseUrl": "postgresql://anvil:$(POSTGRES_PASSWORD)@db.example.com/anvil_regional",
}
RELEASE = "5d7618d7"
"""The commit that released chart 0.1."""
GROWING = {
    "autoscaling": {"enabled": True, "minReplicas": 7},
    "resources": {"requests": {"cpu": "2"}},
    "disks": 3,
    "storageClass": "fast",
    "serviceMonitor": True,
    "options": {"S3_DOMAINS": "s3.example.com", "DRAIN_NOTICE_SECONDS": "5"},
}


def by_name(documents: list[Any]) -> Documents:
    return {(document["kind"], document["metadata"]["name"]): document for document in documents}


def render(**values: object) -> Documents:
    return render_chart(CHART, {**REQUIRED, **values})


def render_chart(chart: Path, values: dict[str, Any], action: str = "install") -> Documents:
    command = [str(VENV / "bin" / "python"), str(PROGRAMS / "helm_program.py"), str(chart), json.dumps(values), action]
    finished = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    assert finished.returncode == 0, finished.stderr
    return by_name(json.loads(finished.stdout))


def pod_of(found: Documents, kind: str = "StatefulSet", name: str = "anvil") -> Any:
    return found[kind, name]["spec"]["template"]["spec"]


def environment_of(container: Any) -> dict[str, str]:
    return {each["name"]: each.get("value", secrets.token_hex(32)) for each in container["env"]}


def options_of(found: Documents) -> Options:
    return load_options(environment_of(pod_of(found)["containers"][0]))


@pytest.fixture(scope="module")
def production() -> Documents:
    """The chart with all values that the manual shows, except those for a database of one's own."""
    values: dict[str, Any] = {"tls": {"secret": "anvil-tls"}, "tolerations": [{"key": "disks", "operator": "Exists"}]}
    values["bootstrap"] = {
        "buckets": ["photos"],
        "commands": [
            "anvil admin tenants create --name acme",
            "anvil admin apps create --tenant-name acme --app-name main",
            "anvil admin grants create --tenant-name acme --app-name main --action '*' --resource '*'",
        ],
    }
    for block in code_blocks("deploy/containers.md", "yaml"):
        if "globalDatabaseUrl" not in block:
            values |= yaml.safe_load(block)
    return render_chart(CHART, values)


@pytest.mark.parametrize("values", [{}, GROWING], ids=["as it comes", "with everything"])
def test_the_options_of_the_pods_are_accepted_by_a_node(values: dict[str, Any]) -> None:
    found = render(**values)
    nodes = found["StatefulSet", "anvil"]["spec"]
    [container] = nodes["template"]["spec"]["containers"]
    names = [each["name"] for each in container["env"]]
    assert len(names) == len(set(names))
    options = load_options(environment_of(container))
    assert options.cluster_kubernetes_selector == f"kubernetes.io/service-name={nodes['serviceName']}"
    assert nodes["template"]["spec"]["terminationGracePeriodSeconds"] > (
        options.drain_seconds + options.drain_notice_seconds
    )
    mounts = {each["mountPath"] for each in container["volumeMounts"]}
    assert {str(path.parent) for path in options.storage_paths} == mounts - {"/tmp"}
    claims = {claim["metadata"]["name"] for claim in nodes["volumeClaimTemplates"]}
    assert claims | {"tmp"} == {each["name"] for each in container["volumeMounts"]}


@pytest.mark.parametrize(
    ("values", "expected"), [({}, ["1+1"]), ({"replicas": 2}, []), ({"options": {"MIN_PROFILE": "2+1"}}, ["2+1"])]
)
def test_three_nodes_refuse_writes_without_redundancy(values: dict[str, Any], expected: list[str]) -> None:
    [container] = render(**values)["StatefulSet", "anvil"]["spec"]["template"]["spec"]["containers"]
    assert [each["value"] for each in container["env"] if each["name"] == "MIN_PROFILE"] == expected


def test_the_embedded_database_needs_no_values() -> None:
    values = {"configuration": {"tenants": {"acme": {}}}, "bootstrap": {"commands": ["true"]}}
    found = render_chart(CHART, values | {"networkPolicy": {"enabled": True}})
    [container] = pod_of(found)["containers"]
    assert found["StatefulSet", "anvil"]["spec"]["replicas"] == 1
    assert all(each["valueFrom"]["secretKeyRef"]["optional"] for each in container["env"] if "valueFrom" in each)
    assert load_options(environment_of(container) | {"POD_JOIN_SECRET_FILE": ""}).embedded_database
    ports = {each["port"] for each in found["NetworkPolicy", "anvil"]["spec"]["ingress"][0]["ports"]}
    assert ports >= set(range(7443, 7449))
    script = base64.b64decode(found["Secret", "anvil-apply-script"]["data"]["script"]).decode()
    assert re.match(r"anvil apply - --name 'helm:\w+/anvil'", script), "it could not prune"
    may_exec = {name for (kind, name), role in found.items() if kind == "Role" and "pods/exec" in str(role["rules"])}
    assert may_exec == {"anvil-apply", "anvil-bootstrap"}, "a node must not be able to enter the other pods"


def test_a_tls_secret_is_mounted_and_the_probes_use_https() -> None:
    pod = render(tls={"secret": "anvil-tls", "required": False})["StatefulSet", "anvil"]["spec"]["template"]["spec"]
    [container], [_, volume] = pod["containers"], pod["volumes"]
    options = load_options(environment_of(container))
    mount = {"name": volume["name"], "mountPath": str(options.tls_directory), "readOnly": True}
    assert mount in container["volumeMounts"], "Kubernetes does not update a mount with subPath"
    assert (volume["secret"]["secretName"], options.tls_required) == ("anvil-tls", False)
    assert {container[f"{kind}Probe"]["httpGet"]["scheme"] for kind in ("readiness", "startup", "liveness")} == {
        "HTTPS"
    }


def test_nodes_are_added_under_load_and_drained_before_they_go() -> None:
    found = render(**GROWING)
    assert found["StatefulSet", "anvil"]["spec"]["replicas"] == 7, "Kubernetes would reset a missing number to 1"
    assert found["HorizontalPodAutoscaler", "anvil"]["spec"]["minReplicas"] == 7
    [container] = found["StatefulSet", "anvil"]["spec"]["template"]["spec"]["containers"]
    assert container["lifecycle"]["preStop"]["exec"]["command"] == ["anvil", "pod", "stop"]
    rules = found["Role", "anvil-nodes"]["rules"]
    assert {"apiGroups": ["apps"], "resources": ["statefulsets"], "resourceNames": ["anvil"], "verbs": ["get"]} in rules
    assert ("ServiceMonitor", "anvil") in found


@pytest.mark.parametrize(
    ("values", "reason"),
    [
        ({"replica": 3}, "additional properties 'replica' not allowed"),
        ({"globalDatabaseUrl": ""}, "globalDatabaseUrl is not set"),
        ({"cloudNativePG": {"enabled": True}}, "cloudNativePG.enabled and globalDatabaseUrl are both set"),
        ({"diskSize": "lots"}, "diskSize"),
        ({"autoscaling": {"enabled": True}}, "autoscaling compares with resources.requests.cpu: set it"),
    ],
)
def test_wrong_values_are_refused_by_name(values: dict[str, Any], reason: str) -> None:
    with pytest.raises(AssertionError, match=reason):
        render(**values)


def test_the_file_without_helm_says_the_same() -> None:
    plain = by_name(list(yaml.safe_load_all((ROOT / "deploy" / "kubernetes" / "anvil.yaml").read_text())))
    rendered = render()
    del rendered["RoleBinding", "anvil-nodes"]["subjects"][0]["namespace"]  # `kubectl apply` may use any
    assert plain == rendered


def test_cloudnativepg_replicates_synchronously_and_outlives_the_release(production: Documents) -> None:
    cluster, pod = production["Cluster", "anvil-db"], pod_of(production)
    server = cluster["spec"]["postgresql"]
    assert server["synchronous"] == {"method": "any", "number": 1, "dataDurability": "required", "failoverQuorum": True}
    assert int(server["parameters"]["max_connections"]) > 3 * (40 + 32 * options_of(production).workers)
    assert cluster["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep"
    [container] = pod["containers"]
    [folder] = (each["mountPath"] for each in container["volumeMounts"] if each["name"] == "database-ca")
    assert options_of(production).regional_database_url == (
        "postgresql://anvil:$(POSTGRES_PASSWORD)@anvil-db-rw/anvil_regional"
        f"?sslmode=verify-full&sslrootcert={folder}/ca.crt"
    )
    assert container["env"][0]["valueFrom"] == {"secretKeyRef": {"name": "anvil-db-app", "key": "password"}}


def test_all_pods_meet_the_restricted_standard(production: Documents) -> None:
    for pod in (pod_of(production), pod_of(production, "Job", "anvil-bootstrap")):
        [container] = pod["containers"]
        context = pod["securityContext"] | container["securityContext"]
        assert context["runAsNonRoot"] and context["allowPrivilegeEscalation"] is False
        assert (context["capabilities"], context["seccompProfile"]) == ({"drop": ["ALL"]}, {"type": "RuntimeDefault"})
        assert all(volume.keys() <= {"name", "secret", "emptyDir"} for volume in pod["volumes"])
        assert container["resources"]["requests"].keys() == {"cpu", "memory"}
        assert pod["tolerations"] == production["Cluster", "anvil-db"]["spec"]["affinity"]["tolerations"]


def test_ingresses_lead_to_the_ports_of_the_nodes(production: Documents) -> None:
    options, routes = options_of(production), {}
    named = {port["name"]: port["containerPort"] for port in pod_of(production)["containers"][0]["ports"]}
    for name in ("anvil", "anvil-console"):
        [rule] = production["Ingress", name]["spec"]["rules"]
        for path in rule["http"]["paths"]:
            backend = path["backend"]["service"]
            [port] = production["Service", backend["name"]]["spec"]["ports"]
            assert port["name"] == backend["port"]["name"]
            routes[rule["host"] + path["path"]] = named[port["targetPort"]] if "targetPort" in port else port["port"]
    api, console = options.api_listen.port, options.admin_listen.port
    assert routes == {"s3.example.com/": api, "s3.example.com/metrics": console, "console.example.com/": console}
    assert options.admin_listen.host == options.api_listen.host
    assert options.admin_trusted_origins == ("https://console.example.com",)


@pytest.mark.parametrize(
    ("values", "is_separated"),
    [({"replicas": 3}, True), ({"replicas": 3, "failureDomain": "none"}, False), ({}, False)],
    ids=["a cluster", "a trial on one machine", "one pod that may become such a trial"],
)
def test_new_pods_get_a_machine_each(values: dict[str, Any], *, is_separated: bool) -> None:
    rule = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "anvil"}}}
    separation = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [rule]}}
    assert pod_of(render_chart(CHART, values)).get("affinity") == (separation if is_separated else None)


def test_zones_and_machines_are_added_to_the_users_affinity() -> None:
    key, own = "requiredDuringSchedulingIgnoredDuringExecution", {"topologyKey": "rack"}
    pod = pod_of(render(failureDomain="zone", affinity={"podAntiAffinity": {key: [own]}}))
    assert [each["topologyKey"] for each in pod["affinity"]["podAntiAffinity"][key]] == [
        "rack",
        "kubernetes.io/hostname",
    ]
    [zones] = (each for each in pod["topologySpreadConstraints"] if each["whenUnsatisfiable"] == "DoNotSchedule")
    [cell] = (each for each in pod["containers"][0]["env"] if each["name"] == "CELL")
    assert zones["topologyKey"] in cell["valueFrom"]["fieldRef"]["fieldPath"]


def test_an_empty_list_of_peers_admits_no_clients() -> None:
    policy = render(networkPolicy={"enabled": True, "apiFrom": [], "consoleFrom": []})["NetworkPolicy", "anvil"]
    admitted = [
        [peer["podSelector"]["matchLabels"]["app"] for peer in rule["from"]] for rule in policy["spec"]["ingress"]
    ]
    assert admitted == [["anvil"], ["anvil-bootstrap"]]


def test_a_release_of_the_previous_chart_upgrades(tmp_path: Path) -> None:
    archive = subprocess.run(["git", "archive", RELEASE, "deploy/helm"], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip("This clone lacks the released chart: git fetch --unshallow")
    subprocess.run(["tar", "--extract"], cwd=tmp_path, input=archive.stdout, check=True)
    previous = tmp_path / "deploy/helm/anvil"
    reused = shutil.copytree(CHART, tmp_path / "reused")
    shutil.copy(previous / "values.yaml", reused)  # This is the effect of --reuse-values.
    values = {"disks": 2, "storageClass": "fast", "resources": {"limits": {"memory": "900Mi"}}}
    before = render_chart(previous, values)
    # Without --reuse-values, the chart looks up these defaults in the cluster. The container proof covers that.
    urls = {
        f"{name}DatabaseUrl": f"postgresql://anvil:$(POSTGRES_PASSWORD)@postgres/anvil_{name}"
        for name in ("global", "regional")
    }
    for chart, given in ((CHART, values | urls), (reused, values)):
        after = render_chart(chart, given, "upgrade")
        for field in ("serviceName", "podManagementPolicy", "selector", "volumeClaimTemplates"):
            assert after["StatefulSet", "anvil"]["spec"][field] == before["StatefulSet", "anvil"]["spec"][field]
        assert all(after[key] == document for key, document in before.items() if key[0] not in ("StatefulSet", "Role"))
        [old], [new] = pod_of(before)["containers"], pod_of(after)["containers"]
        assert (new["image"], new["resources"]) == (old["image"], old["resources"])
        assert all(each in new[field] for field in ("env", "volumeMounts") for each in old[field])
        assert "affinity" not in pod_of(after), "pods that share a machine could not be scheduled again"


@pytest.mark.long
def test_the_bootstrap_job_works_without_a_store(production: Documents, databases: Databases, tmp_path: Path) -> None:
    [job] = pod_of(production, "Job", "anvil-bootstrap")["containers"]
    shared = {name: value for name, value in environment_of(job).items() if "SECRET" in name or "ROOT_" in name}
    shared |= {"GLOBAL_DATABASE_URL": databases.global_url, "REGIONAL_DATABASE_URL": databases.regional_url}
    shared["DEFAULT_BUCKETS"] = environment_of(job)["DEFAULT_BUCKETS"]
    with running_node(tmp_path, workers=1, options={**shared, "ENABLE_MDNS": "false"}) as node:
        command = [word.replace("http://anvil:50051", node.url) for word in job["command"]]
        path = f"{Path(sys.executable).parent}:{os.defpath}"
        environment = {**node.environment, "STORAGE_PATH": str(tmp_path / "absent"), "PATH": path}
        log = subprocess.check_output(command, env=environment, text=True, timeout=300)
        assert not (tmp_path / "absent").exists(), "the Job's file system is read-only"
        printed = dict(re.findall(r"^client_(id|secret)\s+(\S+)", log, re.MULTILINE))
        acme = App(node.url, "us-east-1", printed["id"], printed["secret"]).s3()
        acme.create_bucket(Bucket="invoices")
        root = App(node.url, "us-east-1", shared["ROOT_USER"], shared["ROOT_PASSWORD"]).s3()
        assert [bucket["Name"] for bucket in root.list_buckets()["Buckets"]] == ["photos"]
        with pytest.raises(urllib.error.HTTPError, match="404") as hidden:  # The Ingress sends /metrics to this port.
            urllib.request.urlopen(f"http://{node.environment['ADMIN_LISTEN_ADDR']}/metrics", timeout=60)
        hidden.value.close()
