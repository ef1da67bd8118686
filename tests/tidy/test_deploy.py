"""What documents and deployment files tell people to type and to set exists."""

from __future__ import annotations

import argparse
import os
import re
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import grpc
import pytest
import yaml
from django.core.management import load_command_class
from django.core.management.base import CommandError
from h2.errors import ErrorCodes

from anvil_site.cli import translate
from anvil_site.configuration.option_sources import load_options
from anvil_site.configuration.options import OPTIONS
from anvil_site.observability.metrics_endpoint import NODE_METRICS
from control.management.command_names import expand_positional_name
from dataplane.access.acl import AclPermission
from dataplane.contracts.objects import STORAGE_CLASSES
from dataplane.telemetry.metrics import DEFINITIONS
from docs.generator.commands import own_commands
from tests.tidy import repository

ANVIL_CALL = re.compile(
    r"(?:^|[\s`])(?:\.venv/bin/)?anvil ((?:admin|serve|config|healthcheck)\b[^`\n#|]*)", re.MULTILINE
)
VARIABLE = re.compile(r"\b[A-Z][A-Z0-9]*(?:_[A-Z0-9]+)+\b")
ASSIGNED = re.compile(r"^(?:ENV |Environment=|\s+)?([A-Z][A-Z0-9]*(?:_[A-Z0-9]+)+)[=:]", re.MULTILINE)
BEHIND_VALUE = re.compile(r"^\s*(?:Environment=)?[A-Z][A-Z0-9_]+=\S*[ \t]+#.*", re.MULTILINE)

NODE_VARIABLES = {"ANVIL_ENV_FILE", *(f"ANVIL_{variable}" for option in OPTIONS for variable in option.variables)} | {
    name for option in OPTIONS for variable in option.variables for name in (variable, f"{variable}_FILE")
}
COMPOSE_FILES = ("deploy/compose/small.yaml", "deploy/compose/cluster.yml", "deploy/compose/three-nodes.yaml")
CREDENTIALS = {
    "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_REGION", "AWS_ENDPOINT_URL", "AWS_SDK_PHP",
    "AWS_PROFILE", "AWS_CA_BUNDLE", "AWS_MAX_ATTEMPTS", "AWS_RETRY_MODE",
    "ANVIL_ADMIN_URL", "ANVIL_ADMIN_USER", "ANVIL_ADMIN_PASSWORD",
}  # fmt: skip
OF_OTHER_PROGRAMS = re.compile(
    r"ICEBERG_OPENAPI|INTEROP_TLS|TEST_SEED|NODE_EXTRA_CA_CERTS|RCLONE_CA_CERT|VAULT_SKIP_VERIFY|VAULT_TOKEN|"
    r"STRICT_SKIPS|XDG_CACHE_HOME|HTTPS_PROXY|SSL_CERT_FILE|"
    r"STORAGE_PATHS|"  # The manual shows the warning for this misspelling.
    r"ETCD_FROM_DEBIAN|"  # This is an argument of the image's build.
    r"GALLERY_SECRET|"  # The examples of `anvil apply` read this variable.
    r"RCLONE_CONFIG_\w+|ANVIL_(BIND|SITE|UPSTREAMS|HTTP_PORT|CADDY_ADMIN)|INTEROP_CREDENTIALS|PYTHONUNBUFFERED|POWER_LOSS_ROUNDS"
    r"|ANVIL_FAILPOINTS|ANVIL_IMAGE_\w+|CLIENT_TREES|MINIO_\w+|RESTIC_\w+|POSTGRES_\w+|OTEL_\w+"
)
PROTOCOL_CODES = {code.name for code in (*grpc.StatusCode, *ErrorCodes, *AclPermission)} | set(STORAGE_CLASSES)
SECTIONS = ("start", "use", "extensions", "deploy", "operate", "security", "design", "develop")
PROSE = ("README.md", "SECURITY.md", "CONTRIBUTING.md", *(f"docs/{section}" for section in SECTIONS))


def prose() -> Iterator[Path]:
    return (path for path in repository.files() if path.suffix == ".md" and str(path).startswith(PROSE))


def is_known(variable: str) -> bool:
    return variable in NODE_VARIABLES | CREDENTIALS | PROTOCOL_CODES or bool(OF_OTHER_PROGRAMS.fullmatch(variable))


@pytest.mark.parametrize("path", list(prose()), ids=str)
def test_variables_in_documents_exist(path: Path) -> None:
    text = re.sub(r"`[A-Z_]+_\*`|`CLUSTER_\*`|`NAME_FILE`", "", repository.text(path))
    named = set(VARIABLE.findall(text))
    if path.name == "events.md":  # This page lists the suffixes of MINIO_NOTIFY_* variables.
        source = repository.text(Path("dataplane/notifications/minio_variables.py")).upper()
        named -= {"CERTIFICATE_VERIFY_FAILED", *VARIABLE.findall(source)}
    assert not {variable for variable in named if not is_known(variable)}


@pytest.mark.parametrize("name", ["Dockerfile", "deploy/systemd/anvil.service", *COMPOSE_FILES])
def test_variables_in_deployment_files_exist(name: str) -> None:
    named = set(ASSIGNED.findall(repository.text(Path(name))))
    assert "STORAGE_PATH" in named
    assert not {variable for variable in named if not is_known(variable)}


@pytest.mark.parametrize("path", [*prose(), Path("deploy/systemd/anvil.service")], ids=str)
def test_variable_assignments_have_no_trailing_comments(path: Path) -> None:
    """Who copies the lines into a file for systemd or Docker would make them a part of the value."""
    assert not BEHIND_VALUE.findall(repository.text(path))


def documented_calls() -> list[tuple[str, str]]:
    return [(str(path), call.strip()) for path in prose() for call in ANVIL_CALL.findall(repository.text(path))]


def test_documents_show_commands() -> None:
    assert len(documented_calls()) > 10


@pytest.mark.parametrize(("path", "call"), documented_calls())
def test_commands_in_documents_parse(path: str, call: str) -> None:
    name, *arguments = expand_positional_name(translate(shlex.split(call)))
    applications = dict(own_commands_by_name())
    assert name in applications, f"{path}: no such command: anvil {call}"
    parser = load_command_class(applications[name], name).create_parser("anvil", name)
    try:
        parser.parse_args(arguments)
    except (CommandError, argparse.ArgumentError) as wrong:
        pytest.fail(f"{path}: anvil {call}: {wrong}")


def own_commands_by_name() -> Iterator[tuple[str, str]]:
    for name, command in own_commands():
        yield name, type(command).__module__.partition(".management")[0]


@pytest.mark.parametrize("name", COMPOSE_FILES)
def test_compose_files_start_nodes(name: str) -> None:
    """Their services have an image, and the options of those that are nodes go together."""
    text = re.sub(r"\$\{\w+:\?\}", "0123456789abcdef" * 4, repository.text(Path(name)))
    text = re.sub(r"\$\{\w+:-(.*?)\}$", r'"\1"', text, flags=re.MULTILINE)
    services = yaml.safe_load(text)["services"]
    assert all("image" in service for service in services.values())
    for service in services.values():
        if service["image"] == "anvil" and "ports" in service:
            if "command" in service:
                test_commands_in_documents_parse(name, service["command"])
            options = load_options(service["environment"])
            assert len(services) < 4 or options.min_profile.m, "a cluster must not write without redundancy"


def test_the_kubernetes_manifest_configures_peer_discovery() -> None:
    documents = yaml.safe_load_all(repository.text(Path("deploy/kubernetes/anvil.yaml")))
    found = {(document["kind"], document["metadata"]["name"]): document for document in documents}
    nodes = found["StatefulSet", "anvil"]["spec"]
    pod = nodes["template"]
    [container] = pod["spec"]["containers"]
    environment = {each["name"]: each.get("value", "0123456789abcdef" * 4) for each in container["env"]}
    assert not {name for name in environment if not is_known(name)}
    options = load_options(environment)

    service = found["Service", nodes["serviceName"]]["spec"]
    assert options.cluster_kubernetes_selector == f"kubernetes.io/service-name={nodes['serviceName']}"
    assert service["selector"].items() <= pod["metadata"]["labels"].items()
    assert {port["port"] for port in service["ports"]} == {options.cluster_listen.port}
    assert options.api_listen.port in {port["containerPort"] for port in container["ports"]}
    assert pod["spec"]["terminationGracePeriodSeconds"] > options.drain_seconds + options.drain_notice_seconds
    [rule, _] = found["Role", "anvil-nodes"]["rules"]
    assert rule == {"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": ["list"]}
    bound = found["RoleBinding", "anvil-nodes"]
    assert bound["roleRef"]["name"] == "anvil-nodes"
    assert [subject["name"] for subject in bound["subjects"]] == [pod["spec"]["serviceAccountName"]]


def test_the_dockerfile_copies_existing_paths_and_every_package() -> None:
    copied = {
        name.rstrip("/")
        for line in repository.text(Path("Dockerfile")).splitlines()
        if line.startswith("COPY ") and "--from" not in line
        for name in line.split()[1:-1]
    }
    assert not {name for name in copied if not (repository.ROOT / name).exists()}
    packages = {name for name in repository.PACKAGES if (repository.ROOT / name).is_dir()}
    assert packages <= copied
    allowed = {
        line.removeprefix("!") for line in repository.text(Path(".dockerignore")).splitlines() if line[:1] == "!"
    }
    assert {Path(name).parts[0] for name in copied} <= allowed


def test_the_default_image_keeps_its_account_directory_and_address() -> None:
    base, *lines = repository.text(Path("Dockerfile")).rpartition("\nFROM ")[2].splitlines()
    assert base == "runtime"
    assert {"USER anvil", "WORKDIR /opt/anvil"} <= set(lines)
    assert {"API_LISTEN_ADDR=0.0.0.0:50051", "ANVIL_IMAGE_LISTEN_ADDR=0.0.0.0:50051"} <= set(" ".join(lines).split())


def test_scripts_are_executable_and_parse() -> None:
    debian = (f"deploy/debian/{name}" for name in ("anvil", "build", "try", "postinst", "prerm", "postrm"))
    for name in (".ci/run", ".ci/newest-python", ".ci/system-packages", *debian):
        path = repository.ROOT / name
        assert path.stat().st_mode & 0o111, path
        subprocess.run(["bash", "-n", str(path)], check=True)


@pytest.mark.skipif(shutil.which("systemd-escape") is None, reason="systemd is not installed")
def test_the_service_waits_for_drives_without_requiring_them(tmp_path: Path) -> None:
    targets = ("/", "none", "/mnt/disk-1", r"/mnt/disk\0402")
    (tmp_path / "fstab").write_text("".join(f"/dev/sda {target} xfs nofail 0 2\n" for target in targets))
    environment = {**os.environ, "SYSTEMD_FSTAB": str(tmp_path / "fstab")}
    subprocess.run([repository.ROOT / "deploy/systemd/anvil-mounts", tmp_path], env=environment, check=True)
    written = (tmp_path / "anvil.service.d/mounts.conf").read_text().splitlines()
    assert written == ["[Unit]", r"After=mnt-disk\x2d1.mount", r"After=mnt-disk\x202.mount"]


def test_metrics_in_documents_exist() -> None:
    measured = {metric.name for metric in (*DEFINITIONS, *NODE_METRICS)}
    known = measured | {*repository.PACKAGES, "anvil_serve", "anvil_store", "anvil_global", "anvil_regional"}
    known |= set(re.findall(r"def (anvil_\w+)", repository.text(Path("anvil_site/launcher/pytest_plugin.py"))))
    pages = (*prose(), Path("docs/reference/metrics.md"))
    named = {name for path in pages for name in re.findall(r"\banvil_[a-z0-9_]+", repository.text(path))}
    assert any(name.endswith("_total") for name in named)
    assert not named - known
