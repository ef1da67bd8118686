"""Every command, task kind and periodic job is measured by `make proof NAME=growth`, or exempt with a reason."""

from __future__ import annotations

import ast
import importlib
from collections.abc import Iterator, Mapping

from control.management.command_table import COMMAND_TABLE
from dataplane.metadata.tasks.kinds import TaskKind
from tests.support.node_process import ROOT
from tests.support.tenants import covered_work as covered

ADVICE = "Update tests/support/tenants/covered_work.py."
JOB_FACTORIES = ("PeriodicJob", "PeriodicThread", "periodic", "store_pass_job", "JournalTaskProducer")
COMPUTED_NAMES = {
    ("accounts", "check.name"): ["provider-checks"],
    ("home_watch", "name"): ["watch-other-regions", "watch-own-region"],
    ("index_documents", "LEASE"): ["text-indexes"],
    ("job", "rows.name"): ["notifications", "minio-notifications"],
    ("machine", "name"): ["measure-flush", "measure-scheduling"],
    ("orphans", "self._name"): ["orphans"],
    ("scrub", "scrub_name(self._store.number)"): ["scrub"],
    ("journal_tasks", "self._name"): [],
    ("leased", "name"): [],
    ("passes", "name"): [],
}
"""The jobs whose names are not constants, by module and expression. The factories only pass a name on."""


def exempt(reasons: Mapping[str, str]) -> set[str]:
    return {name for names in reasons.values() for name in names.split()}


def job_names() -> Iterator[str]:
    for package in ("anvil_durability", "anvil_http", "anvil_site", "control", "dataplane", "s3gateway"):
        for path in (ROOT / package).rglob("*.py"):
            text = path.read_text()
            if not any(f"{factory}(" in text for factory in JOB_FACTORIES):
                continue
            module = importlib.import_module(".".join(path.relative_to(ROOT).with_suffix("").parts))
            for call in ast.walk(ast.parse(text)):
                if isinstance(call, ast.Call) and ast.unparse(call.func).rpartition(".")[2] in JOB_FACTORIES:
                    for name in map(ast.unparse, call.args[:1] or [k.value for k in call.keywords if k.arg == "name"]):
                        computed = COMPUTED_NAMES.get((path.stem, name))
                        yield from [eval(name, vars(module))] if computed is None else computed


def test_every_command_with_a_database_has_an_entry() -> None:
    measured = {line.split()[0] for line in (*covered.SETUP_COMMANDS, covered.REPAIR_COMMAND, *covered.COMMANDS)}
    needed = {
        name
        for name, info in COMMAND_TABLE.items()
        if info.own and (info.database or info.database_flag or info.opens_database or info.starts_node)
    }
    listed = measured ^ exempt(covered.EXEMPT_COMMANDS)
    assert (needed - listed, listed - COMMAND_TABLE.keys()) == (set(), set()), ADVICE


def test_every_task_kind_has_an_entry() -> None:
    assert set(covered.TASKS.split()) ^ exempt(covered.EXEMPT_TASKS) == set(TaskKind), ADVICE


def test_every_periodic_job_has_an_entry() -> None:
    assert set(covered.JOBS.split()) ^ exempt(covered.EXEMPT_JOBS) == set(job_names()), ADVICE
