"""Applies a whole file.

A run makes all its changes in one transaction for each database. It is rolled back for a plan or after any mistake, so
a file is checked by the same code that applies it, against the state that its earlier lines produce.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from anvil.s3.text_files import read_text_file
from anvil_site.apply import cautions
from anvil_site.apply.gateway import SettingsGateway
from anvil_site.apply.pruning import AccessReview
from anvil_site.apply.revocations import SecretGuard
from anvil_site.apply.source import Entry, Mistake, StateConflict, parse
from anvil_site.apply.tenants import apply_tenants
from anvil_site.apply.transaction import Run, both_databases, roll_back
from anvil_site.configuration.options import Options
from control.services import skipped_settings
from control.services.origin import AuditOrigin
from control.services.provisioning import lock_provisioning
from dataplane.errors import DomainError

FORMAT: Final = 1
_MAX_REPORTED: Final = 50
_MAX_NAME_CHARACTERS: Final = 500
_DESCRIPTOR: Final = re.compile(r"-|/dev/stdin|/(dev|proc/\w+)/fd/\d+")


class InvalidFile(DomainError):
    def __init__(self, name: str, mistakes: Sequence[Mistake]) -> None:
        lines = [f"{name}:{each.line}: {each}" for each in sorted(mistakes, key=lambda each: each.line)]
        count = f"{len(lines)} {'mistake' if len(lines) == 1 else 'mistakes'}"
        super().__init__("\n".join([f"{name} has {count}, so nothing was changed.", *lines[:_MAX_REPORTED]]))


def apply_file(
    path: Path,
    options: Options,
    origin: AuditOrigin,
    *,
    dry_run: bool = False,
    prune: bool = False,
    is_unattended: bool = False,
) -> Run:
    """Apply the file, or standard input for `-`, and return the run. Raises `InvalidFile` or `UnreadableText`.

    A run that `is_unattended` leaves out the settings that the live state refuses, and those that would restore
    ended access. They remain in its `mistakes`, and in the cluster's status until a run has none.
    """
    label = "standard input" if str(path) == "-" else str(path)
    try:
        tenants, names = _read(path, needs_name=prune)
    except Mistake as mistake:
        raise InvalidFile(label, [mistake]) from None
    gateway, secrets = SettingsGateway(options, origin.actor), SecretGuard()

    def attempt(withheld: frozenset[str]) -> Run:
        run = Run(origin, gateway, path.parent, secrets, prunes=prune, withheld=withheld)
        with both_databases():
            lock_provisioning()
            review = AccessReview(run, tenants, names)
            if is_unattended:
                run.applied_earlier = review.earlier_settings
            apply_tenants(run, tenants)
            if not fatal(run):
                cautions.check_names(run, tenants)
                review.finish()
            if dry_run or fatal(run) or run.unrestricted - withheld:
                roll_back()
        return run

    def fatal(run: Run) -> list[Mistake]:
        return [each for each in run.mistakes if not (is_unattended and isinstance(each, StateConflict))]

    run = attempt(frozenset())
    while run.unrestricted - run.withheld and not fatal(run):
        earlier, run = run.mistakes, attempt(run.withheld | run.unrestricted)
        # A withheld setting is refused before it reaches the conflict that caused the withholding.
        reported = set(map(str, run.mistakes))
        run.mistakes[:0] = [each for each in earlier if str(each) not in reported]
    if not dry_run:
        secrets.save_suspected()
    if mistakes := fatal(run):
        raise InvalidFile(label, mistakes)
    if not dry_run:
        skipped_settings.record(origin.actor, names, [f"Line {each.line}, {each}" for each in run.mistakes])
    return run


def _read(path: Path, *, needs_name: bool) -> tuple[Entry, list[str]]:
    """Return the file's tenants, and the names under which its earlier runs may be recorded."""
    root = parse(read_text_file(path))
    fields = root.fields(("version", "name", "tenants"), ("tenants",))
    if (version := fields.get("version")) and version.integer() != FORMAT:
        raise version.mistake(f"This version of Anvil reads the format {FORMAT}.")
    # The file's own link is not followed, because that of a Kubernetes ConfigMap changes with every update.
    names = [] if _DESCRIPTOR.fullmatch(str(path)) else [str(path.parent.resolve() / path.name)]
    if name := fields.get("name"):
        if not 0 < len(name.text()) <= _MAX_NAME_CHARACTERS:
            raise name.mistake(f"Use 1 to {_MAX_NAME_CHARACTERS} characters.")
        names.insert(0, name.text())
    if needs_name and not names:
        raise root.mistake("--prune must recognize earlier runs of this input. Add `name: NAME` beside `tenants`.")
    fields["tenants"].mapping()
    return fields["tenants"], names
