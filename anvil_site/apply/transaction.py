"""The state of one run: its transactions in both databases, and the changes and mistakes that it has found."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from django.db import transaction
from django.db.models import Model

from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_site.apply import revocations
from anvil_site.apply.gateway import SettingsGateway
from anvil_site.apply.source import Entry, Mistake, SecretSources
from control.services.accounts.revoked_secrets import SecretHolder
from control.services.names.applied_access import digest
from control.services.origin import AuditOrigin
from control.sizes import format_shortest_size
from dataplane.access.minio_admin import statements_of
from dataplane.crypto.keys import DecryptionError
from dataplane.errors import DomainError, InvalidBucketName, MalformedPolicy, MetadataUnavailable
from s3gateway.http.errors import S3Error

_MALFORMED: Final = ("MalformedXML", "MalformedACLError", "InvalidTag")


class Change(NamedTuple):
    action: str
    """The kind of change (`create`, `update` or `remove`) or of finding, such as `prunable` or `revoked`."""
    path: str
    detail: str = ""
    before: str = ""
    """The document that is replaced or removed."""


@contextmanager
def both_databases() -> Iterator[None]:
    """Open a transaction or savepoint in each database. The regional one commits first, as when a bucket is created."""
    with transaction.atomic(GLOBAL_ALIAS), transaction.atomic(REGIONAL_ALIAS):
        yield


def roll_back() -> None:
    """Undo the innermost `both_databases` when it ends."""
    for alias in (GLOBAL_ALIAS, REGIONAL_ALIAS):
        transaction.set_rollback(True, alias)


def shown(name: str, value: Any) -> Any:
    """Return a field's value as the file has it."""
    return format_shortest_size(value) if "bytes" in name and value is not None else value


def policy_statements(text: str, effect: str) -> list[dict[str, Any]]:
    """Return a policy's distinct statements with this effect."""
    found = (each for each in (statements_of(text) if text else ()) if each.get("Effect") == effect)
    return list({json.dumps(each, sort_keys=True): each for each in found}.values())


def may_allow_more(before: str, after: str) -> bool:
    """Return whether replacing a policy adds an Allow statement or removes a Deny statement."""

    def digests(text: str, effect: str) -> set[str]:
        return set(map(digest, policy_statements(text, effect)))

    return bool(digests(after, "Allow") - digests(before, "Allow") or digests(before, "Deny") - digests(after, "Deny"))


@dataclass(slots=True)
class Run:
    origin: AuditOrigin
    gateway: SettingsGateway
    sources: SecretSources
    secrets: revocations.SecretGuard
    prunes: bool = True
    withheld: frozenset[str] = frozenset()
    """The `unrestricted` paths of the previous attempt, below which this one gives no new access."""
    unrestricted: set[str] = field(default_factory=set)
    """The paths of the apps and tenants in which a setting that restricts access has failed."""
    declared: dict[tuple[str, int], None] = field(default_factory=dict)
    """The settings that now match the file, each with the ID of its row, in their order."""
    applied: list[str] = field(default_factory=list)
    """The digests of the settings that have passed `guard_access`."""
    last_applied: frozenset[str] = frozenset()
    """The `applied` settings of the file's earlier runs."""
    applied_earlier: frozenset[str] = frozenset()
    """The same, but empty if somebody has asked for this run."""
    overridden: set[str] = field(default_factory=set)
    """The paths of the settings that `guard_access` or `require_restrictions` has refused."""
    failed: set[str] = field(default_factory=set)
    """The paths of the steps that have failed."""
    changes: list[Change] = field(default_factory=list)
    findings: list[Change] = field(default_factory=list)
    """The differences in access between the file and the deployment that the run leaves as they are."""
    mistakes: list[Mistake] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)

    @contextmanager
    def step(self, entry: Entry, *, restricts: str = "") -> Iterator[None]:
        """Record the block's failure as a mistake in the entry, undo the block, and continue.

        A refusal by a service counts as a conflict, unless it cannot depend on the state. `restricts` is the path of
        the app or tenant whose access the block may limit.
        """
        changes, declared, applied = len(self.changes), len(self.declared), len(self.applied)
        try:
            with both_databases():
                yield
        except Mistake as mistake:
            self.mistakes.append(mistake)
        except MetadataUnavailable:
            raise
        except (MalformedPolicy, InvalidBucketName) as error:
            self.mistakes.append(entry.mistake(str(error)))
        except (DomainError, DecryptionError) as error:
            self.mistakes.append(entry.conflict(str(error)))
        except S3Error as error:
            self.mistakes.append((entry.mistake if error.code in _MALFORMED else entry.conflict)(error.message))
        else:
            return
        self.failed.add(entry.path)
        del self.changes[changes:], self.applied[applied:]
        while len(self.declared) > declared:
            self.declared.popitem()
        if restricts:
            self.unrestricted.add(restricts)

    def require_restrictions(self, entry: Entry) -> None:
        """Refuse new access if a setting that may be meant to limit it was skipped."""
        for path in self.withheld:
            if entry.path.startswith(f"{path}."):
                self.overridden.add(entry.path)
                raise entry.conflict(f"No access is added until the skipped restrictions in {path} can be applied.")

    def guard_access(self, entry: Entry, subject: str, value: object = None, *, widens: bool) -> None:
        """Record a setting that affects access, and keep an unattended run from undoing a revocation with it.

        If a value that was applied earlier `widens` access now, somebody has restricted that access in between.
        """
        name = digest((entry.path, subject, value))
        if widens and name in self.applied_earlier:
            self.overridden.add(entry.path)
            raise entry.conflict(
                f"Applying {subject} would restore access that was ended since the file's last run. Correct the file, "
                "or run `anvil apply` to restore that access."
            )
        self.applied.append(name)

    def repeats(self, entry: Entry) -> bool:
        """Record an entry, and return whether the file's last run had the same."""
        self.applied.append(name := digest((entry.path, "as a whole", entry.json_value())))
        return name in self.last_applied

    def check_present_secret(self, entry: Entry, holder: SecretHolder, secret: str) -> None:
        """Raise `StateConflict` for a secret in use that was revoked, and report one that may have been."""
        if doubt := self.secrets.check_present(entry, holder, secret):
            self.findings.append(Change("revoked", entry.path, doubt))

    def declare(self, setting: str, row: Model) -> None:
        """Record that the file gives all access that this setting of the row now has."""
        self.declared[setting, row.pk] = None

    def note(self, action: str, entry: Entry, detail: str = "", *, before: str = "") -> None:
        self.changes.append(Change(action, entry.path, detail, before))

    def note_if_disabled(self, entry: Entry, row: revocations.Identity) -> None:
        """Report a disabled row whose entry does not say so."""
        if not row.enabled:
            self.findings.append(Change("disabled", entry.path, f"{row} stays disabled"))

    def warn(self, entry: Entry, message: str) -> None:
        """Point out something valid that may not do what its author expects. An empty message is ignored."""
        if message:
            self.warnings.append(f"Line {entry.line}, {entry.path}: {message}")

    def switch(
        self, entry: Entry, row: revocations.Identity, service: Callable[..., object], *, is_renewed: bool = False
    ) -> None:
        """Apply `enabled`. A key that `is_renewed` with a new secret may be enabled, whoever has disabled it."""
        if self.differs(entry, row.enabled, enabled := entry.boolean()):
            if enabled:
                self.require_restrictions(entry)
                if not is_renewed:
                    revocations.require_disabled_by_file(entry, row)
            service(row, enabled=enabled, origin=self.origin)
        if not enabled:
            revocations.record_deactivation(row)

    def differs(self, entry: Entry, before: object, after: object) -> bool:
        """Return whether a field changes, and record that."""
        if before != after:
            name = entry.path.rpartition(".")[2]
            texts = ("none" if each in (None, "") else str(shown(name, each)) for each in (before, after))
            self.note(
                "update", entry, " -> ".join(text.lower() if text in ("True", "False") else text for text in texts)
            )
        return before != after

    def limits(self, fields: dict[str, Entry], row: object, names: tuple[str, ...]) -> dict[str, int | None]:
        """Return the limits that change. Null removes one."""
        changed = {}
        for name, entry in ((name, fields[name]) for name in names if name in fields):
            value = None if entry.is_null else entry.size() if "bytes" in name else entry.integer()
            if self.differs(entry, getattr(row, name), value):
                changed[name] = value
        return changed
