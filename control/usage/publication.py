"""Copies the rows of a region's ledger to the global database. Each step can be repeated, also by several nodes."""

# ruff: noqa: S608 - the statements are built from constants

from __future__ import annotations

from typing import Final

from django.db import connection, transaction
from django.db.models import Q

from control.deployment import get_deployment
from control.global_copy import transfer
from control.models import DailyUsage, Tenant, UsageLedger
from dataplane.contracts.usage import COUNTERS
from dataplane.metadata.usage.ledger import COLUMNS, KEY, LEVELS, LedgerPage, LedgerState

_TABLE: Final = DailyUsage._meta.db_table
_TENANT_NAME: Final = f"""coalesce(
    nullif(tenant, ''),
    (SELECT name FROM {Tenant._meta.db_table} WHERE id = given.tenant_id),
    (SELECT tenant FROM {_TABLE} WHERE tenant_id = given.tenant_id ORDER BY day DESC LIMIT 1),
    ''
)"""
# Counters never fall, even if the regional database was put back to an earlier state without this being noticed.
_COPY: Final = f"""
    INSERT INTO {_TABLE} AS u (ledger_id, {", ".join(COLUMNS)})
    SELECT %s, {", ".join(_TENANT_NAME if name == "tenant" else name for name in COLUMNS)}
    FROM jsonb_populate_recordset(NULL::{_TABLE}, %s::text::jsonb) AS given
    ON CONFLICT (ledger_id, {", ".join(KEY)}) DO UPDATE SET
        {", ".join(f"{name} = excluded.{name}" for name in ("bucket", *LEVELS))},
        {", ".join(f"{name} = greatest(u.{name}, excluded.{name})" for name in COUNTERS)}
    """


def find_ledger(state: LedgerState) -> UsageLedger:
    """Return the global row of the region's ledger. A new one ends those before it."""
    if (found := UsageLedger.objects.filter(pk=state.id).first()) is not None:
        return found
    regional = get_deployment().regional
    regional.check_database()
    with transaction.atomic():
        values = {"region": regional.region, "started_at": state.started}
        ledger, is_new = UsageLedger.objects.get_or_create(pk=state.id, defaults=values)
        if is_new:
            UsageLedger.objects.filter(~Q(pk=state.id), region=regional.region, ended_at=None).update(
                ended_at=state.started
            )
    return ledger


def add_page(ledger: UsageLedger, page: LedgerPage) -> bool:
    """Copy the rows that follow `ledger.revision`, and advance it. Return False if another node has done so."""
    with transaction.atomic(), connection.cursor() as cursor:
        if not UsageLedger.objects.filter(pk=ledger.pk, revision=ledger.revision).update(revision=page.revision):
            return False
        cursor.execute(_COPY, [ledger.pk, page.rows])
    ledger.revision = page.revision
    return True


def mark_reported(state: LedgerState) -> None:
    """Record that all rows up to the state have been copied."""
    is_behind = Q(reported_at=None) | Q(reported_at__lt=state.measured)
    UsageLedger.objects.filter(is_behind, pk=state.id).update(reported_at=state.measured)
    transfer.drop_repeated_changes(_TABLE)
