"""The chart as Helm renders it: valid for Kubernetes, and its pods are nodes that start and find each other."""

from __future__ import annotations

import json
import subprocess
from typing import Any

import pytest
import yaml

from anvil_site.configuration.option_sources import load_options
from tests.support.programs.clients import PROGRAMS, ROOT, VENV

CHART = ROOT / "deploy" / "helm" / "anvil"
Documents = dict[tuple[str, str], Any]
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
    command = [str(VENV / "bin" / "python"), str(PROGRAMS / "helm_program.py"), str(CHART), json.dumps(values)]
    finished = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    assert finished.returncode == 0, finished.stderr
    return by_name(json.loads(finished.stdout))


@pytest.mark.parametrize("values", [{}, GROWING], ids=["as it comes", "with everything"])
def test_the_options_of_the_pods_are_accepted_by_a_node(values: dict[str, Any]) -> None:
    found = render(**values)
    nodes = found["StatefulSet", "anvil"]["spec"]
    [container] = nodes["template"]["spec"]["containers"]
    names = [each["name"] for each in container["env"]]
    assert len(names) == len(set(names))
    options = load_options({each["name"]: each.get("value", "0123456789abcdef" * 4) for each in container["env"]})
    assert options.cluster_kubernetes_selector == f"kubernetes.io/service-name={nodes['serviceName']}"
    assert nodes["template"]["spec"]["terminationGracePeriodSeconds"] > (
        options.drain_seconds + options.drain_notice_seconds
    )
    mounts = {each["mountPath"] for each in container["volumeMounts"]}
    assert {str(path.parent) for path in options.storage_paths} == mounts
    claims = {claim["metadata"]["name"] for claim in nodes["volumeClaimTemplates"]}
    assert claims == {each["name"] for each in container["volumeMounts"]}


@pytest.mark.parametrize(
    ("values", "expected"), [({}, ["1+1"]), ({"replicas": 2}, []), ({"options": {"MIN_PROFILE": "2+1"}}, ["2+1"])]
)
def test_three_nodes_refuse_writes_without_redundancy(values: dict[str, Any], expected: list[str]) -> None:
    [container] = render(**values)["StatefulSet", "anvil"]["spec"]["template"]["spec"]["containers"]
    assert [each["value"] for each in container["env"] if each["name"] == "MIN_PROFILE"] == expected


def test_a_tls_secret_is_mounted_and_the_probes_use_https() -> None:
    pod = render(tls={"secret": "anvil-tls", "required": False})["StatefulSet", "anvil"]["spec"]["template"]["spec"]
    [container], [volume] = pod["containers"], pod["volumes"]
    options = load_options({each["name"]: each.get("value", "0123456789abcdef" * 4) for each in container["env"]})
    mount = {"name": volume["name"], "mountPath": str(options.tls_directory), "readOnly": True}
    assert mount in container["volumeMounts"], "Kubernetes does not update a mount with subPath"
    assert (volume["secret"]["secretName"], options.tls_required) == ("anvil-tls", False)
    assert {container[f"{kind}Probe"]["httpGet"]["scheme"] for kind in ("readiness", "startup", "liveness")} == {
        "HTTPS"
    }


def test_nodes_are_added_under_load_and_drained_before_they_go() -> None:
    found = render(**GROWING)
    assert "replicas" not in found["StatefulSet", "anvil"]["spec"], "the autoscaler says how many"
    assert found["HorizontalPodAutoscaler", "anvil"]["spec"]["minReplicas"] == 7
    [container] = found["StatefulSet", "anvil"]["spec"]["template"]["spec"]["containers"]
    assert "nodes drain" in container["lifecycle"]["preStop"]["exec"]["command"][-1]
    rules = found["Role", "anvil-nodes"]["rules"]
    assert {"apiGroups": ["apps"], "resources": ["statefulsets"], "resourceNames": ["anvil"], "verbs": ["get"]} in rules
    assert ("ServiceMonitor", "anvil") in found


@pytest.mark.parametrize(
    ("values", "reason"),
    [
        ({"replica": 3}, "additional properties 'replica' not allowed"),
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
