"""`mc` and minio-py get the same results and effects from a real MinIO and from Anvil, except where the manual says so.

The steps are in `minio_differential/cases/`. MinIO serves only HTTPS, which SSE-C needs. Anvil is reached through HTTP,
where clients sign each chunk, unless the script's name ends in `-https`.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from pathlib import Path

import pytest
from minio import Minio, MinioAdmin

from dataplane.contracts.minio_differences import MinioDifference, Refusal
from tests.interop.minio_differential.comparison import problems
from tests.interop.minio_differential.exclusions import EXCLUDED
from tests.interop.minio_differential.mc import Mc
from tests.interop.minio_differential.namespace import namespace
from tests.interop.minio_differential.outcomes import Outcome, run_step
from tests.interop.minio_differential.scripts import Step, read_scripts
from tests.interop.minio_differential.session import Session
from tests.support.programs.other_stores import OtherStore, minio_server
from tests.support.programs.webhook_receiver import webhook_receiver
from tests.support.tls import Authority, TlsNode, running_tls_node

SCRIPTS = read_scripts()
STEPS = [step for steps in SCRIPTS.values() for step in steps]


@dataclass(frozen=True, slots=True)
class Servers:
    minio: OtherStore
    node: TlsNode


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Servers]:
    """Run both servers with the same root user, the event target PRIMARY and the encryption key `main`."""
    folder = tmp_path_factory.mktemp("servers")
    authority, key = Authority(folder), {"MINIO_KMS_SECRET_KEY": f"main:{base64.b64encode(bytes(32)).decode()}"}
    with webhook_receiver() as receiver:
        target = {"MINIO_NOTIFY_WEBHOOK_ENABLE_PRIMARY": "on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_PRIMARY": receiver.url}
        with minio_server(folder, target | key, authority) as minio:
            options = {"ROOT_USER": minio.access_key, "ROOT_PASSWORD": minio.secret_key, "TLS_REQUIRED": "false"}
            with running_tls_node(folder / "anvil", authority=authority, options=options | target) as node:
                node.process.manage("keys_create", "--name", "main")
                yield Servers(minio, node)


@pytest.mark.parametrize("name", SCRIPTS)
@pytest.mark.long
def test_both_servers_behave_alike(servers: Servers, tmp_path: Path, name: str) -> None:
    node, steps = servers.node, SCRIPTS[name]
    anvil = replace(servers.minio, url=node.url if name.endswith("-https") else node.process.url)

    def run(store: OtherStore, home: str, chosen: list[Step]) -> list[Outcome]:
        with closing(Session(store, node.authority.file, tmp_path / home, name)) as session:
            names = namespace(session)
            return [run_step(step, session, names) for step in chosen]

    with ThreadPoolExecutor(1) as pool:
        on_minio = pool.submit(run, servers.minio, "minio", [step for step in steps if not step.anvil_only])
        actual = run(anvil, "anvil", steps)
    expected, report = iter(on_minio.result()), []
    for step, outcome in zip(steps, actual, strict=True):
        if found := list(problems(step, None if step.anvil_only else next(expected), outcome)):
            report.append("\n    ".join((step.text, *found)))
    assert not report, "\n".join(report)


def uses(step: Step, usage: str) -> bool:
    """Return whether the step has a command with its flags, or calls a method whose name matches a pattern."""
    if not usage.startswith("mc"):
        calls = re.findall(r"\b(client|admin)(?:_of\(.*?\))?\.(\w+)\(", step.text)
        return any(usage == f"{owner}.{method}" or fnmatchcase(method, usage) for owner, method in calls)
    command, *flags = usage.split(" --")
    return step.text.startswith(f"{command} ") and all(f"--{flag}" in step.text.split() for flag in flags)


def test_every_command_flag_and_method_has_a_step_or_an_exclusion(tmp_path: Path) -> None:
    refused = {usage for each in MinioDifference if isinstance(each.value, Refusal) for usage in each.value.usage}
    commands = Mc(tmp_path, tmp_path, {}).commands(skipped=EXCLUDED | refused)
    known = {*commands, *(f"{command} {flag}" for command, flags in commands.items() for flag in flags)}
    for owner, kind in (("client", Minio), ("admin", MinioAdmin)):
        known |= {f"{owner}.{name}" for name in dir(kind) if not name.startswith("_")}
    assert {usage for usage in known if not any(uses(step, usage) for step in STEPS)} == EXCLUDED


def test_a_step_shows_each_listed_difference() -> None:
    unproven = [
        (difference.name, usage)
        for difference in MinioDifference
        for usage in difference.value.usage
        if not any(difference in step.differences and uses(step, usage) for step in STEPS)
    ]
    assert not unproven
