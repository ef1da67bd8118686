"""Lists the cases of the sweep, and compares them with the product's own tables of operations."""

from __future__ import annotations

import os
from typing import Final

import django

from benchmarks.sweep.cases import (
    buckets,
    commands,
    extensions,
    identities,
    minio_admin,
    native,
    objects,
    queries,
    rest,
)
from s3gateway.routing.spec import SupportLevel
from s3gateway.routing.table import OPERATIONS

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "anvil_site.settings")
django.setup()  # Some of the tables import models.

_MODULES: Final = (buckets, objects, queries, extensions, minio_admin, commands, rest, native, identities)
CASES: Final = (*(case for module in _MODULES for case in module.cases()), *rest.large_cases())

NOT_TIMED: Final = {
    "sts:AssumeRoleWithLDAPIdentity": "It needs an LDAP server, and the sweep starts none.",
}
"""The reason for each operation that has no case."""


def operations() -> set[str]:
    """Return the operations that a node serves, named as in the cases."""
    return {
        *(f"s3:{operation.name}" for operation in OPERATIONS if operation.support is not SupportLevel.REFUSED),
        *(f"{service}:{name}" for service, names in identities.operations().items() for name in names),
        *(f"grpc:{name}" for name in native.operations()),
        *(f"rest:{path}" for path in rest.lists()),
    }


def without_case() -> list[str]:
    """Return the operations that have neither a case nor a reason."""
    return sorted(operations() - {case.operation for case in CASES} - NOT_TIMED.keys())
