"""Compares the live access with what a file gives now and gave earlier, and ends the difference."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from itertools import chain
from typing import Final

from django.db.models import Q

from anvil_site.apply import node_claims
from anvil_site.apply.live_access import Access, access_of
from anvil_site.apply.source import Entry
from anvil_site.apply.transaction import Change, Run
from control.deployment import get_deployment
from control.models import AppliedFile, Tenant

_SETTINGS: Final = "settings"
"""The key of `Run.applied` in a record, whose other keys are tenant IDs."""


def is_unrelated(path: str, tenants: Entry) -> bool:
    """Return whether the file that was last applied from this path had only other tenants, and may be another file."""
    record = AppliedFile.objects.filter(region=get_deployment().regional.region, name=path).first()
    earlier = Tenant.objects.filter(pk__in=record.access.keys() - {_SETTINGS} if record else ())
    return bool(tenants.mapping()) and earlier.exists() and not earlier.filter(name__in=list(tenants.mapping()))


def tenants_of_other_files(path: str, tenants: Entry) -> set[str]:
    """Return the IDs of the tenants that may be recorded under this path only because other files have used it.

    Runs that did not prune, as under 0.4.0, have accumulated them. Only the tenants of the last run have wordings.
    """
    record = AppliedFile.objects.filter(region=get_deployment().regional.region, name=path).first()
    if record is None:
        return set()
    recorded: set[str] = record.access.keys() - {_SETTINGS}
    last = {key for key in recorded if any(name.count(":") == 1 for name in record.access[key])}
    own = {str(pk) for pk in Tenant.objects.filter(name__in=list(tenants.mapping())).values_list("pk", flat=True)}
    return recorded - own - (last if own & last or not tenants.mapping() else set())


class AccessReview:
    """Reviews the tenants that a file has or had. Create it before the file is applied, and call `finish` afterwards.

    The record is stored under the first name, and takes over those of the others. Without a name, none is kept.
    `is_certain` says that the runs under these names were of the same file, even if nodes have applied different ones.
    With `guesses_path`, the last name is a path that other files may have used. Their tenants stay in its record.
    """

    def __init__(
        self, run: Run, tenants: Entry, file_names: Sequence[str], *, is_certain: bool, guesses_path: bool
    ) -> None:
        self._run, self._tenants, self._names = run, tenants, file_names
        self._nodes, self._is_certain = node_claims.OtherNodes(run.origin, node_claims.FILE), is_certain
        self._has_left_to_nodes = False
        self._listed: set[str] = set()
        self._failed: set[str] = set()
        self._region = get_deployment().regional.region
        self._files = AppliedFile.objects.filter(region=self._region)
        self._records = list(self._files.filter(name__in=file_names))
        self._stored = {file.name: dict(file.access) for file in self._records}
        self._foreign: dict[str, list[str]] = {}
        for file in (each for each in self._records if guesses_path and each.name == file_names[-1]):
            self._foreign = {key: file.access.pop(key) for key in tenants_of_other_files(file.name, tenants)}
        self._earlier = {each for file in self._records for each in chain(*file.access.values())}
        self._other_files: dict[str, set[AppliedFile]] = defaultdict(set)
        for file in AppliedFile.in_force().exclude(region=self._region, name__in=file_names):  # Regions share apps.
            for each in chain(*file.access.values()):
                self._other_files[each].add(file)
        self._earlier_tenants = Q(pk__in=[key for file in self._records for key in file.access if key != _SETTINGS])
        self.earlier_settings = frozenset(each for file in self._records for each in file.access.get(_SETTINGS, ()))
        self._ended = set(self._earlier)
        for tenant in Tenant.objects.filter(self._earlier_tenants):
            self._ended.difference_update(access.wording for access in access_of(tenant, self._region, run.origin))

    def finish(self) -> None:
        """Report or end the access that the file does not give, and record what it has given."""
        given, self._failed = {}, set(self._run.failed)
        for tenant in Tenant.objects.filter(Q(name__in=list(self._tenants.mapping())) | self._earlier_tenants):
            live = access_of(tenant, self._region, self._run.origin)
            if kept := sorted(name for access in live for name in self._review(access)):
                given[str(tenant.pk)] = kept
        if self._run.origin.is_node:
            node_claims.record(self._run.origin, node_claims.FILE, self._listed)
        # A setting that was skipped, or is in another node's file, must not look new to the next run.
        keeps_earlier = self._run.mistakes or self._has_left_to_nodes
        given[_SETTINGS] = sorted({*self._run.applied, *(self.earlier_settings if keeps_earlier else ())})
        records = {self._names[0]: given} if self._names else {}
        if foreign := self._review_foreign():
            records[self._names[-1]] = foreign | records.get(self._names[-1], {})
        if records != self._stored:
            self._files.filter(name__in=self._names).delete()
            for name, recorded in records.items():
                AppliedFile.objects.create(region=self._region, name=name, access=recorded)

    def _review_foreign(self) -> dict[str, list[str]]:
        """Report the access that other files may have given under this path, and return its identifiers by tenant."""
        kept: dict[str, list[str]] = {}
        for tenant in Tenant.objects.filter(pk__in=list(self._foreign)):
            recorded = set(self._foreign[str(tenant.pk)])
            for access in access_of(tenant, self._region, self._run.origin):
                if access.identifier in recorded:
                    kept.setdefault(str(tenant.pk), []).append(access.identifier)
                    self._report("prunable", access, " (perhaps given by another file at this path)")
        return kept

    def _review(self, access: Access) -> tuple[str, ...]:
        """Return the names under which the access stays in the record."""
        run, entry = self._run, replace(self._tenants, path=access.path)
        if access.setting in run.declared:
            if access.wording in self._ended and access.setting[0] != "key":
                advice = "To end it for good, take it out of the file."
                run.warn(
                    entry, f"The file restores access that was ended since its last run: {access.detail}. {advice}"
                )
            self._listed.add(access.identifier)
            return access.identifier, access.wording
        if self._was_skipped(access) and access.identifier in self._earlier:
            self._listed.add(access.identifier)
            return access.identifier, access.wording
        # A file that has dropped the access without pruning it keeps only the identifier.
        givers = self._other_files[access.identifier] & self._other_files[access.wording]
        other_file = min((file.name for file in givers), default=None)
        if access.identifier not in self._earlier or (run.prunes and other_file):
            action, source = ("elsewhere", f" (given by {other_file})") if other_file else ("unlisted", "")
            self._report(action, access, source)
            return ()
        if access.end is None or not run.prunes:
            self._report("unlisted" if access.end is None else "prunable", access)
        elif nodes := self._giving_nodes(access):
            self._report("prunable", access, f" (APPLY_FILE may still give it on {', '.join(nodes)})")
            self._has_left_to_nodes = True
            return access.identifier, access.wording
        else:
            with run.step(entry):
                access.end()
                run.note("remove", entry, access.detail)
                return ()
        return (access.identifier,)

    def _was_skipped(self, access: Access) -> bool:
        """Return whether the file may still list the access, in a setting that this run has not applied."""
        own = f"{access.path}."
        return access.path in self._run.overridden or any(own.startswith(f"{path}.") for path in self._failed)

    def _giving_nodes(self, access: Access) -> list[str]:
        if self._run.origin.is_node:
            return self._nodes.may_give(access.identifier)
        return [] if self._is_certain else self._nodes.give_alone(access.identifier)

    def _report(self, action: str, access: Access, remark: str = "") -> None:
        if access.is_active:
            self._run.findings.append(Change(action, access.path, access.detail + remark))
