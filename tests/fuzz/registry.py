"""Every target, by name."""

from __future__ import annotations

from tests.fuzz import django_setup  # noqa: F401 - before any target
from tests.fuzz.target import Target
from tests.fuzz.targets import (
    apply_files,
    documents,
    files,
    forms,
    gateway,
    headers,
    identities,
    listener,
    membership,
    minio_admin,
    minio_volumes,
    names,
    native,
    peers,
    policies,
    queries,
    relations,
    schemas,
    searches,
    settings,
    shards,
    signatures,
    standbys,
    tables,
    tokens,
    uploads,
)

TARGETS: dict[str, Target] = {
    target.name: target
    for module in (
        signatures,
        uploads,
        forms,
        documents,
        files,
        policies,
        identities,
        queries,
        relations,
        schemas,
        searches,
        headers,
        names,
        gateway,
        listener,
        native,
        shards,
        tokens,
        settings,
        membership,
        minio_admin,
        minio_volumes,
        peers,
        standbys,
        tables,
        apply_files,
    )
    for target in module.TARGETS
}
