"""The test of ways and rules knows every operation, native call and job, and the write contract matches its table."""

from __future__ import annotations

import importlib
import pkgutil
import tomllib

import dataplane.native.v1
from dataplane.access.exemptions import EXEMPTIONS, ExemptWork
from dataplane.metadata.tasks.kinds import TaskKind
from docs.generator.jobs import LEASES
from s3gateway.routing.spec import ResourceScope, SupportLevel
from s3gateway.routing.table import OPERATIONS
from tests.support.node_process import ROOT
from tests.support.ways.all_ways import EXEMPT_JOBS, NO_WAYS, WAYS

_CONFIGURING = ("bucket:create", "bucket:delete", "bucket:read", "bucket:write")
_AUTHORIZING = ("s3gateway.", "dataplane.native.", "anvil_site.roles.worker", "anvil_site.node.delegation")
"""The two APIs, and the modules that hand the engine to them."""
_ENGINE = ("dataplane.metadata.", "anvil_site.node.engine")


def _operations() -> set[str]:
    """Return the served S3 operations, without those that need only a right to a bucket's configuration."""
    served = [row for row in OPERATIONS if row.support is SupportLevel.SERVED and not row.superseded_by]
    return {row.name for row in served if row.scope is ResourceScope.OBJECT or row.action not in _CONFIGURING}


def _native_calls() -> set[str]:
    names = [found.name for found in pkgutil.iter_modules(dataplane.native.v1.__path__) if found.name.endswith("_pb2")]
    files = [importlib.import_module(f"dataplane.native.v1.{name}").DESCRIPTOR for name in names]
    services = [service for file in files for service in file.services_by_name.values()]
    return {f"{service.name}.{method.name}" for service in services for method in service.methods}


def _jobs() -> set[str]:
    return {f"task {kind.value}" for kind in TaskKind} | {f"lease {name}" for names, _ in LEASES for name in names}


def test_every_operation_call_and_job_is_a_way_or_has_a_reason() -> None:
    listed = {name for way in WAYS for name in way.covers} | set(EXEMPT_JOBS)
    listed |= {name for names in NO_WAYS.values() for name in names}
    known = _operations() | _native_calls() | _jobs()
    assert known - listed == set(), "add a way to tests/support/ways/, or a reason to NO_WAYS"
    assert listed - known == set()


def test_ways_have_names_of_their_own() -> None:
    assert len({way.slug for way in WAYS}) == len(WAYS)


def test_every_kind_of_exempt_work_has_a_row() -> None:
    assert {row.work for row in EXEMPTIONS} == set(ExemptWork)


def test_only_the_apis_and_exempt_work_may_import_the_engines_writes() -> None:
    contracts = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"]["contracts"]
    importers = {
        name for contract in contracts if contract["type"] == "protected" for name in contract["allowed_importers"]
    }
    others = {name for name in importers if not f"{name}.".startswith((*_AUTHORIZING, *_ENGINE))}
    assert others == {module for row in EXEMPTIONS for module in row.modules}
