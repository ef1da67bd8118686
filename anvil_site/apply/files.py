"""Applies a whole file.

A run makes all its changes in one transaction for each database. It is rolled back for a plan or after any mistake, so
a file is checked by the same code that applies it, against the state that its earlier lines produce.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from anvil_site.apply import cautions, node_claims
from anvil_site.apply.gateway import SettingsGateway
from anvil_site.apply.inputs import Input
from anvil_site.apply.pruning import AccessReview, is_unrelated
from anvil_site.apply.revocations import SecretGuard
from anvil_site.apply.source import Entry, Mistake, StateConflict, parse
from anvil_site.apply.tenants import apply_tenants
from anvil_site.apply.transaction import Run, both_databases, roll_back
from anvil_site.configuration.options import Options
from control.services import skipped_settings
from control.services.origin import AuditOrigin
from control.services.provisioning_lock import lock_provisioning
from dataplane.errors import DomainError

FORMAT: Final = 1
_MAX_REPORTED: Final = 50
_MAX_NAME_CHARACTERS: Final = 500


class InvalidFile(DomainError):
    def __init__(self, name: str, mistakes: Sequence[Mistake]) -> None:
        lines = [f"{name}:{each.line}: {each}" for each in sorted(mistakes, key=lambda each: each.line)]
        count = f"{len(lines)} {'mistake' if len(lines) == 1 else 'mistakes'}"
        super().__init__("\n".join([f"{name} has {count}, so nothing was changed.", *lines[:_MAX_REPORTED]]))


def apply_file(
    source: Input,
    options: Options,
    origin: AuditOrigin,
    *,
    dry_run: bool = False,
    prune: bool | None = None,
    name: str = "",
    is_unattended: bool = False,
) -> Run:
    """Apply the file, and return the run. Raises `InvalidFile`.

    By default, the run prunes unless that would rest on a guess. `name` identifies the file in place of its path.
    A run that `is_unattended` leaves out the settings that the live state refuses, and those that would restore
    ended access. They remain in its `mistakes`, and in the cluster's status until a run has none.
    """
    try:
        tenants, names, is_certain = _read(source, name, prune=prune, is_start=origin.is_node)
    except Mistake as mistake:
        raise InvalidFile(source.label, [mistake]) from None
    guesses_path = not (prune or origin.is_node) and source.location in names
    gateway, secrets = SettingsGateway(options, origin.actor), SecretGuard()

    def attempt(withheld: frozenset[str]) -> Run:
        prunes = bool(names) and prune is not False
        run = Run(origin, gateway, source.secrets, secrets, prunes=prunes, withheld=withheld)
        with both_databases():
            lock_provisioning()
            review = AccessReview(run, tenants, names, is_certain=is_certain, guesses_path=guesses_path)
            run.last_applied = review.earlier_settings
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
        raise InvalidFile(source.label, mistakes)
    if not names and any(each.action == "unlisted" for each in run.findings):
        run.warn(tenants, "Access that leaves this input keeps working. To end it in future, add `name: NAME`.")
    if not dry_run:
        skipped_settings.record(origin.actor, names, [f"Line {each.line}, {each}" for each in run.mistakes])
    return run


def _read(source: Input, alias: str, *, prune: bool | None, is_start: bool) -> tuple[Entry, list[str], bool]:
    """Return the file's tenants, the names under which its earlier runs may be recorded, and whether they are its."""
    root = parse(source.text)
    fields = root.fields(("version", "name", "tenants"), ("tenants",))
    if (version := fields.get("version")) and version.integer() != FORMAT:
        raise version.mistake(f"This version of Anvil reads the format {FORMAT}.")
    names, tenants = [alias] if alias else [], fields["tenants"]
    if name := fields.get("name"):
        names.insert(0, name.text())
    if not all(0 < len(each) <= _MAX_NAME_CHARACTERS and each != node_claims.BUCKETS for each in names):
        raise (name or root).mistake(f"Use 1 to {_MAX_NAME_CHARACTERS} characters, other than {node_claims.BUCKETS}.")
    tenants.mapping()
    is_certain = bool(names or prune)
    if not alias and (location := source.location):
        if prune is not None or is_start or not is_unrelated(location, tenants):
            names.append(location)
        elif not names:
            raise tenants.conflict(
                "The file that was last applied from this path had only other tenants. If this is another file, add "
                "`name: NAME` beside `tenants`. If it replaces that file, add --prune to end the access of that one."
            )
    if prune and not names:
        raise root.mistake("--prune must recognize earlier runs of this input. Add `name: NAME` beside `tenants`.")
    return tenants, names, is_certain
