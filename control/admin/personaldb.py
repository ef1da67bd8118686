"""Console pages for PersonalDB groups (shared SQLite files): their history, authors and hash chain integrity."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime
from typing import Any

from django.contrib import admin
from django.db.models import CharField, Func, Q, QuerySet
from django.http import HttpRequest
from django.utils import timezone
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from anvil.personaldb.format.entries import GENESIS, BadEntry, EntryStatement, check_entry, read_statement, sha256
from control.admin.base import ConsoleAdmin
from control.models import Bucket
from dataplane.metadata.models import PersonalDbEntryRow, PersonalDbGroupRow, PersonalDbKeyRow

SHOWN_ENTRIES = 20
CHECKED_ENTRIES = 500
"""The number of most recent entries that the page verifies. More would make it slow."""


@admin.register(PersonalDbGroupRow)
class PersonalDbGroupAdmin(ConsoleAdmin):
    list_display = ("shared_as", "head_index", "last_change")
    search_fields = ("name",)
    readonly_fields = ("shared_as", "created", "head_index", "snapshot_index", "chain", "members", "history")
    ordering = ("id",)

    def get_queryset(self, request: HttpRequest) -> QuerySet[PersonalDbGroupRow]:
        rows: QuerySet[PersonalDbGroupRow] = super().get_queryset(request)
        return rows.exclude(bucket_id=None)  # Groups without a bucket are being deleted.

    def get_search_results(self, request: HttpRequest, queryset: QuerySet[PersonalDbGroupRow], search_term: str) -> Any:
        """Also find a group by its bucket's name, or by `bucket/name` as the list shows it."""
        term = search_term.strip()
        if not term or "\0" in term:
            return super().get_search_results(request, queryset, search_term)
        bucket, slash, name = term.partition("/")
        buckets = Bucket.objects.filter(**{"name__iexact" if slash else "name__icontains": bucket})
        in_bucket = Q(bucket_id__in=list(buckets.values_list("pk", flat=True)), name__icontains=name)
        by_name, _ = super().get_search_results(request, queryset, term)
        return by_name | queryset.filter(in_bucket), False

    @admin.display(description="Group")
    def shared_as(self, group: PersonalDbGroupRow) -> str:
        bucket = Bucket.objects.filter(pk=group.bucket_id or 0).first()
        return f"{bucket.name if bucket else group.bucket_id}/{group.name}"

    @admin.display(description="Last change")
    def last_change(self, group: PersonalDbGroupRow) -> str:
        return next((f"{_format_time(found)} by {found.author}" for found in _entries(group, 1)), "-")

    @admin.display(description="Chain")
    def chain(self, group: PersonalDbGroupRow) -> str:
        first = max(group.head_index - CHECKED_ENTRIES + 1, 1)
        try:
            _verify_chain(group, first)
        except BadEntry as fault:
            return f"Damaged: {fault}. Restore the regional database from a backup."
        return (
            f"Entries {first} to {group.head_index} match their signatures. "
            "“anvil personaldb verify” checks a device's whole history, including changes stored as objects."
        )

    @admin.display(description="Recent authors")
    def members(self, group: PersonalDbGroupRow) -> SafeString:
        last = {found.author: found for found in reversed(_entries(group, CHECKED_ENTRIES))}
        rows = ((author, _format_time(found), found.index) for author, found in sorted(last.items()))
        lines = format_html_join("", "<tr><td>{}</td><td>{}</td><td>entry {}</td></tr>", rows)
        return format_html("<table>{}</table>", lines)

    @admin.display(description="Recent entries")
    def history(self, group: PersonalDbGroupRow) -> SafeString:
        rows = (
            (found.index, _format_time(found), found.author, found.kind.value)
            for found in _entries(group, SHOWN_ENTRIES)
        )
        lines = format_html_join("", "<tr><td>{}</td><td>{}</td><td>{}</td><td>{}</td></tr>", rows)
        return format_html("<table>{}</table>", lines)


def _entries(group: PersonalDbGroupRow, count: int) -> list[EntryStatement]:
    """Return the statements of the last `count` entries, newest first. Unreadable ones are skipped."""
    rows = PersonalDbEntryRow.objects.filter(group_id=group.pk).order_by("-index").values_list("statement", flat=True)
    found = []
    for text in rows[:count]:
        with suppress(BadEntry):
            found.append(read_statement(text))
    return found


def _verify_chain(group: PersonalDbGroupRow, first: int) -> None:
    """Verify the entries from `first` to the head. Raises `BadEntry` if one is missing or invalid."""
    keys = {name: bytes(key) for name, key in PersonalDbKeyRow.objects.values_list("name", "public_key")}
    digest = Func("payload", template="encode(sha256(%(expressions)s), 'hex')", output_field=CharField())
    rows = PersonalDbEntryRow.objects.filter(group_id=group.pk, index__range=(first - 1, group.head_index))
    found = {index: rest for index, *rest in rows.values_list("index", "statement", "signature", digest)}
    previous = sha256(found[first - 1][0]) if first - 1 in found else GENESIS
    for index in range(first, group.head_index + 1):
        if index not in found:
            raise BadEntry(f"entry {index}: it is missing")
        text, signature, payload_hash = found[index]
        statement = check_entry(text, bytes(signature), keys, group=str(group.uid), index=index, previous=previous)
        if payload_hash not in (None, statement.payload_hash):
            raise BadEntry(f"entry {index}: its changes are not those that were agreed")
        previous = sha256(text)
    if previous != group.head_hash:
        raise BadEntry(f"entry {group.head_index}: it is not the group's head")


def _format_time(statement: EntryStatement) -> str:
    return f"{datetime.fromtimestamp(statement.time / 1e6, timezone.get_current_timezone()):%Y-%m-%d %H:%M %Z}"
