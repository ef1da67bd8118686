"""Runs a checkout of ceph/s3-tests against a fresh node and records the results: `make proof NAME=conformance`.

The checkout is not part of this repository. Its requirements go into a virtual environment of its own; the users it
wants are tenants and apps made with our commands; the summary goes to docs/reference/s3-tests.md unless told otherwise.
Every area runs in a process of its own with bucket names of its own: what one leaves behind cannot fail another.
The exit status is 1 if a case did not run, or failed for a reason that `causes.py` does not give.
"""

from __future__ import annotations

import argparse
import configparser
import json
import os
import shlex
import subprocess
import sys
import tempfile
import venv
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from textwrap import dedent, wrap

from tests.conformance.s3tests.areas import (
    ALONE,
    BEYOND,
    OUTCOMES,
    Case,
    area_of,
    by_area,
    by_cause,
    merge,
    problems,
)
from tests.conformance.s3tests.extras import write_extras
from tests.conformance.s3tests.issuer import ISSUER, issuer
from tests.conformance.s3tests.recorder import RECORD_FILE
from tests.support.node_process import ROOT, RunningNode, running_node
from tests.support.postgres import test_cluster
from tests.support.programs.other_stores import OtherStore

VENV = ROOT / ".venv-s3tests"
CASE_SECONDS = 600
PLUGINS = ("-p", "tests.conformance.s3tests.recorder", "-p", "tests.conformance.s3tests.leftovers")
TIERS = ("WARM", "COOL", "COLD")
LIFECYCLE_PROCESSES = 6
"""The lifecycle cases mostly sleep, some for minutes, so they run side by side."""
OPTIONS = {
    "LIFECYCLE_DAY_SECONDS": "10",
    "ACCOUNTLESS_TENANT": "s3alt",
    "OIDC_PLAIN_HTTP_ISSUERS": ISSUER,
}
"""The suite waits ten seconds for each day of a lifecycle rule, and wants ARNs of Ceph's users without an account."""
USERS = {
    "s3 main": ("s3main", "s3main"),
    "s3 alt": ("s3alt", "s3alt"),
    "s3 tenant": ("s3tenant", "s3tenant"),
    "iam": ("s3alt", "s3iam"),
    "iam root": ("s3root", "root"),
    "iam alt root": ("s3altroot", "root"),
}
"""Section of the suite's configuration -> tenant and app: owners are tenants, and [iam] has rights over [s3 alt]."""


def make_environment(checkout: Path) -> Path:
    """The suite's own Python."""
    python = VENV / "bin" / "python"
    if not python.exists():
        venv.create(VENV, with_pip=True)
        pip = [str(python), "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
        subprocess.run([*pip, "-r", str(checkout / "requirements.txt"), "pytest-timeout"], check=True)
    return python


def make_users(node: RunningNode) -> configparser.ConfigParser:
    """A tenant with an app that has all rights in it, for every user the suite knows."""
    configuration = configparser.ConfigParser(interpolation=None)
    configuration["DEFAULT"] = {"host": "127.0.0.1", "port": str(node.port), "is_secure": "False"}
    configuration["fixtures"] = {
        "bucket prefix": "s3t-{random}-",
        "iam name prefix": "s3-tests-",
        "iam path prefix": "/s3-tests/",
    }
    for tenant in {tenant: None for tenant, _ in USERS.values()}:
        node.manage("tenants_create", "--name", tenant, "--email", f"{tenant}@example.com")
    for section, (tenant, name) in USERS.items():
        app = ("--tenant-name", tenant, "--app-name", name)
        issued = json.loads(node.manage("apps_create", *app, "--format", "json"))
        node.manage("policies_grant", *app, "--action", "*", "--resource", "*")
        configuration[section] = {
            "display_name": tenant,
            "user_id": tenant,
            "email": f"{tenant}@example.com",
            "access_key": issued["client_id"],
            "secret_key": issued["client_secret"],
        }
    for number, option in enumerate(("kms_keyid", "kms_keyid2"), 1):
        tenant, _ = USERS["s3 main"]
        made = json.loads(
            node.manage("keys_create", "--tenant-name", tenant, "--name", f"testkey-{number}", "--format", "json")
        )
        # Replies name keys by their ARNs, and the suite compares.
        configuration["s3 main"][option] = f"arn:aws:kms:{node.region}:{tenant}:key/{made['key_id']}"
    # The suite compares it with GetBucketLocation, which names us-east-1 by saying nothing.
    configuration["s3 main"]["api_name"] = "" if node.region == "us-east-1" else node.region
    configuration["s3 tenant"]["tenant"] = "s3tenant"
    return configuration


def add_tiers(node: RunningNode, remote: RunningNode, configuration: configparser.ConfigParser, folder: Path) -> None:
    """Give the node tiers in a second node, for the suite's transition and restore cases."""
    OtherStore(remote.url, remote.access_key, remote.secret_key).s3().create_bucket(Bucket="cold")
    (folder / "secret").write_text(remote.secret_key)
    keys = ("--access-key", remote.access_key, "--secret-key-file", str(folder / "secret"))
    for name in TIERS:
        node.manage("tiers_create", "--name", name, "--url", remote.url, "--bucket", "cold", *keys)
    configuration["s3 main"].update(
        storage_classes="WARM, COOL",
        rgw_restore_debug_interval="5",
        rgw_restore_processor_period="5",
    )
    configuration["s3 cloud"] = {
        "port": str(remote.port),
        "access_key": remote.access_key,
        "secret_key": remote.secret_key,
        "cloud_storage_class": "COLD",
        "storage_class": "WARM",
        "target_path": "cold",
        "retain_head_object": "true",
        "allow_read_through": "true",
        "read_through_restore_days": "1",
    }


@contextmanager
def one_region(folder: Path, stores: int) -> Iterator[tuple[RunningNode, configparser.ConfigParser]]:
    with running_node(folder / "node", stores=stores, options=OPTIONS) as node:
        yield node, make_users(node)


@contextmanager
def through_another_region(folder: Path, stores: int) -> Iterator[tuple[RunningNode, configparser.ConfigParser]]:
    """The suite calls europe, and its tenants are confined to us-east-1, so that every bucket is created there."""
    server = test_cluster()
    secrets = {name: os.urandom(32).hex() for name in ("JWT_SECRET", "ANVIL_SECRET_ENCRYPTION_KEY", "CLUSTER_SECRET")}
    shared = OPTIONS | secrets | {"GLOBAL_DATABASE_URL": server.create("control"), "ENABLE_MDNS": "false"}
    own, other = (
        shared | {"REGION": name, "REGIONAL_DATABASE_URL": server.create(name)} for name in ("us-east-1", "europe")
    )
    with (
        running_node(folder / "node", stores=stores, options=own) as started,
        running_node(folder / "europe", workers=1, options=other) as europe,
    ):
        node = replace(started, credentials={"AWS_REGION": "us-east-1"})
        configuration = make_users(node)
        for tenant in {tenant for tenant, _ in USERS.values()}:
            node.manage("tenants_set_regions", "--name", tenant, "--region", node.region)
        configuration["DEFAULT"]["port"] = str(europe.port)
        yield node, configuration


class Suite:
    """The checkout, run by its own Python; its configuration, record and lists of cases lie in `folder`."""

    def __init__(self, python: Path, checkout: Path, folder: Path, configuration: configparser.ConfigParser) -> None:
        self._python, self._checkout, self._folder = python, checkout, folder
        settings, self._record = folder / "s3tests.conf", folder / "record.jsonl"
        with settings.open("w") as file:
            configuration.write(file)
        settings.chmod(0o600)
        self._record.touch()
        write_extras(folder / "models")
        self._environment = {
            **{name: value for name, value in os.environ.items() if not name.startswith("AWS_")},
            "S3TEST_CONF": str(settings),
            RECORD_FILE: str(self._record),
            "PYTHONPATH": str(ROOT),
            "PYTEST_ADDOPTS": "-p no:anvil",  # That path also names our plugin, which is not installed there.
            "AWS_DATA_PATH": str(folder / "models"),
        }

    def _pytest(self, *arguments: str, capture: bool = False) -> str:
        command = [str(self._python), "-m", "pytest", "-q", "--no-header", "-p", "no:cacheprovider", *arguments]
        finished = subprocess.run(
            command,
            cwd=self._checkout,
            env=self._environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE if capture else None,
            text=True,
            check=False,
        )
        return finished.stdout or ""

    def collect(self, select: str) -> dict[str, list[str]]:
        """Area -> node ids; the areas whose cases run alone come last."""
        chosen = ("-k", select) if select else ()
        listed = self._pytest("--collect-only", "s3tests/functional", *chosen, capture=True)
        found: dict[str, list[str]] = {}
        for node_id in (line for line in listed.splitlines() if "::" in line):
            path, _, name = node_id.partition("::")
            area = area_of(Path(path).name, name)
            # The suite repeats its copy cases for every pair of classes, which would outnumber all other cases.
            if area == "lifecycle" or not any(tier in name for tier in TIERS):
                found.setdefault(area, []).append(node_id)
        return {area: found[area] for area in sorted(found, key=ALONE.__contains__)}

    def run(self, area: str, node_ids: list[str]) -> None:
        processes = min(LIFECYCLE_PROCESSES, len(node_ids)) if area == "lifecycle" else 1
        count = len(node_ids) if area in ALONE else processes

        def run_batch(number: int) -> None:
            names = self._folder / f"cases-{number}.txt"
            names.write_text("".join(f"{one}\n" for one in node_ids[number::count]))
            self._pytest("--tb=no", *PLUGINS, f"--timeout={CASE_SECONDS}", f"@{names}")

        with ThreadPoolExecutor(processes) as pool:
            list(pool.map(run_batch, range(count)))

    def cases(self) -> list[Case]:
        return merge(json.loads(line) for line in self._record.read_text(encoding="utf-8").splitlines())


def table(header: tuple[str, ...], rows: list[tuple[str, ...]]) -> list[str]:
    lines = ["| " + " | ".join(header) + " |", "|---" + "|--:" * (len(header) - 1) + "|"]
    return [*lines, *("| " + " | ".join(cell.replace("|", "\\|") for cell in row) + " |" for row in rows), ""]


def counts(counter: Counter[str]) -> tuple[str, ...]:
    return (str(counter.total()), *(str(counter[outcome]) for outcome in OUTCOMES))


def by_remark(failed: list[Case]) -> list[str]:
    """A line for each frequent reason, and for each case that `causes.py` does not explain."""
    reasons = Counter(case.remark for case in failed if case.is_known)
    lines = [f"- {count}: {remark}" for remark, count in reasons.most_common() if count > 4]
    lines += [f"- `{case.name}`: {case.remark}" for case in failed if not case.is_known]
    others = sum(count for count in reasons.values() if count <= 4)
    return [*lines, f"- {others}: other reasons."] if others else lines


def document(cases: list[Case], commit: str, select: str) -> str:
    plain = [case for case in cases if case.is_plain]
    groups = {
        "**core S3**": plain,
        "core S3 without what only Ceph has": [case for case in plain if case.is_chased],
        "**the whole suite**": cases,
    }
    rows = [(name, *counts(Counter(case.outcome for case in group))) for name, group in groups.items()]
    arguments = f' ARGS="--select {shlex.quote(select)}"' if select else ""
    lines = dedent(f"""\
        # Conformance: ceph/s3-tests

            make proof NAME=conformance S3TESTS=/path/to/s3-tests{arguments}

        Results of [ceph/s3-tests](https://github.com/ceph/s3-tests), commit {commit}, against a fresh node with default
        options, except that a day of a lifecycle rule lasts ten seconds. A second node holds its remote tiers.

        """).splitlines()
    lines += table(("area", "cases", *OUTCOMES), rows)
    partly = {area: found for area, found in by_area(cases).items() if found["passed"] < 0.85 * found.total()}
    areas = "; ".join(f"{area} {found['passed']}/{found.total()}" for area, found in partly.items())
    lines += [
        *wrap(f"Core S3 excludes {', '.join(sorted(BEYOND))}. Areas with less than 85 % passed: {areas}.", 120),
        "",
        "## Failed cases",
        "",
        "Each line counts the failures with one cause. `AWS:` introduces what AWS and Anvil do instead",
        "([full list](../../tests/conformance/s3tests/causes.py)):",
        "",
    ]
    for cause, failed in by_cause(cases):
        lines += [f"- {len(failed)}: {cause}."] if cause else by_remark(failed)
    return "\n".join(lines) + "\n"


def main() -> int:
    parser = argparse.ArgumentParser(prog="make proof NAME=conformance", description=__doc__)
    parser.add_argument("--checkout", type=Path, required=True, help="a checkout of ceph/s3-tests")
    parser.add_argument("--select", default="", help="only cases that match (pytest's -k)")
    parser.add_argument("--output", type=Path, default=ROOT / "docs" / "reference" / "s3-tests.md")
    parser.add_argument("--stores", type=int, default=1)
    parser.add_argument("--through-region", action="store_true", help="run core S3 through another region's endpoint")
    options = parser.parse_args()
    deployment = through_another_region if options.through_region else one_region
    checkout = options.checkout.resolve()
    if not (checkout / "s3tests" / "functional" / "test_s3.py").exists():
        parser.error(f"{checkout} is not a checkout of ceph/s3-tests")
    python = make_environment(checkout)
    described = subprocess.run(
        ["git", "log", "-1", "--format=%h of %cs"], cwd=checkout, capture_output=True, text=True, check=False
    )
    with tempfile.TemporaryDirectory(prefix="anvil-s3tests-") as made:
        folder = Path(made)
        with (
            issuer() as vouched,
            deployment(folder, options.stores) as (node, configuration),
            running_node(folder / "remote", workers=1) as remote,
        ):
            configuration["webidentity"] = vouched
            add_tiers(node, remote, configuration, folder)
            suite = Suite(python, checkout, folder, configuration)
            collected = suite.collect(options.select)
            if options.through_region:
                collected = {area: node_ids for area, node_ids in collected.items() if area not in BEYOND}
            for area, node_ids in collected.items():
                print(f"{area}: {len(node_ids)} cases", flush=True)
                suite.run(area, node_ids)
            cases = suite.cases()
    if not cases:
        print("No case ran.", file=sys.stderr)
        return 1
    print(dict(Counter(case.outcome for case in cases)))
    if not options.through_region:
        options.output.write_text(document(cases, described.stdout.strip() or "?", options.select), encoding="utf-8")
        print(f"See {options.output}")
    found = problems(cases, [node_id for node_ids in collected.values() for node_id in node_ids])
    for problem in found:
        print(problem, file=sys.stderr)
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
