"""The names under which `anvil apply` records the access that it has given.

A statement's names are digests of its text. When a deletion rewrites it, the records must learn its new names, or the
statement would stay after it has left the file.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from control.models import App, AppliedFile, Bucket, IamInlinePolicy, Node
from control.services.provisioning_lock import lock_provisioning


def digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:24]


def one_line(value: object) -> str:
    """Return a document as the detail of a change."""
    return " ".join(value.split()) if isinstance(value, str) else json.dumps(value, ensure_ascii=False)


@dataclass(frozen=True, slots=True)
class AccessName:
    path: str
    detail: str
    setting: tuple[str, int] = ("", 0)
    """The setting with which a file gives the access, and the ID of its row."""
    identity: object = None
    """The value that distinguishes it from other access of the same setting."""

    @property
    def identifier(self) -> str:
        """The stored name. It contains row IDs, so that nothing inherits it by reusing a name."""
        return f"1:{self.setting[0]}:{self.setting[1]}:{digest(self.identity)}"

    @property
    def wording(self) -> str:
        """A second stored name, which is the same if the access is ended and given again."""
        return f"1:{digest((self.path, self.detail))}"


def app_path(app: App) -> str:
    return f"tenants.{app.tenant.name}.apps.{app.name}"


def bucket_path(bucket: Bucket) -> str:
    return f"tenants.{bucket.tenant.name}.buckets.{bucket.name}"


def bucket_statement(bucket: Bucket, statement: object) -> AccessName:
    return AccessName(f"{bucket_path(bucket)}.policy", one_line(statement), ("policy", bucket.pk), statement)


def inline_statement(app: App, policy: IamInlinePolicy, statement: object) -> AccessName:
    path, detail = f"{app_path(app)}.inline_policies", f"{policy.name}: {one_line(statement)}"
    return AccessName(path, detail, ("inline_policies", app.pk), (policy.pk, statement))


def record_rewrites(name_of: Callable[[object], AccessName], rewrites: Iterable[tuple[object, object]]) -> None:
    """Give rewritten statements to the files and nodes that gave the originals. Call this in the rewrite's transaction.

    The former names stay, so that a file which restores an original gets its warning.
    """
    for old, new in (map(name_of, pair) for pair in rewrites):
        lock_provisioning()  # A running `anvil apply` would replace the records with those that it has read.
        successors = {old.identifier: new.identifier, old.wording: new.wording}
        for file in AppliedFile.objects.filter(access__icontains=old.identifier).select_for_update().order_by("pk"):
            file.access = {key: _with_successors(names, successors) for key, names in file.access.items()}
            file.save(update_fields=["access"])
        claiming = Node.objects.filter(applied_access__icontains=old.identifier)
        for node in claiming.select_for_update(no_key=True).order_by("pk"):
            claims = _with_successors(node.applied_access or (), {old.identifier: new.identifier})
            Node.objects.filter(pk=node.pk).update(applied_access=claims)


def _with_successors(names: Iterable[str], successors: dict[str, str]) -> list[str]:
    """Add the successor of each name. A node's claim is a name after its option."""
    return sorted(
        {each for name in names for old, new in successors.items() for each in (name, name.replace(old, new))}
    )
