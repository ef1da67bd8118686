"""The audit trail is history for people to read. State that a decision needs belongs in a column."""

from __future__ import annotations

import ast
import re

from tests.tidy import repository

READERS = {
    # These display entries.
    "control/admin/base.py": {"ConsoleAdmin"},  # A confirmation shows what its rehearsal has recorded.
    "control/admin/dashboard.py": {"*"},
    "control/api/v1/audit.py": {"*"},
    "control/management/commands/audit_list.py": {"*"},
    "control/services/audit.py": {"occasion"},
    "control/services/accounts/purge_stops.py": {"describe"},
    "control/services/tenancy/purge.py": {"completed"},
    "control/services/user_access.py": {"sts_sessions", "_revoked_at", "_actions_of"},
    # This keeps the entries of sign-ins free of duplicates, and limits their number.
    "control/services/auth_event_writer.py": {"*"},
    # This avoids repeating the entry for an opened bucket.
    "control/object_access/openings.py": {"record_opening"},
    # This only adds entries, many at a time.
    "anvil_durability/promotion/merge_report.py": {"MergeReport"},
    # This names the table whose rows a region does not copy.
    "control/global_copy/tables.py": {""},
    # These ask whether a restore has committed, or whether a backup is from this deployment's past.
    "anvil_durability/backup/deployment.py": {"*"},
    "anvil_durability/backup/restore.py": {"_is_audited"},
    "anvil_durability/snapshots/recovery/preconditions.py": {"require_empty_regional", "loaded_snapshot"},
}
_READ = re.compile(
    r"""AuditEntry\.(objects|_\w+_manager)\b(?!\.create\()|AuditSearch\(AuditEntry"""
    r"""|(FROM|JOIN) control_auditentry|'control_auditentry'"""
)


def test_only_displays_read_the_audit_trail() -> None:
    found = {
        (str(path), getattr(statement, "name", ""))
        for path in repository.package_files()
        if "auditentry" in repository.text(path).lower()
        for statement in repository.tree(path).body
        if _READ.search(ast.unparse(statement))
    }
    assert {(path, name) for path, name in found if READERS.get(path, set()).isdisjoint({"*", name})} == set()
    assert READERS.keys() - {path for path, _ in found} == set()
