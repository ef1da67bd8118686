"""A compiled query gives what its queryset gives, whatever its arguments and thread."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import connections, transaction
from django.db.models import QuerySet

from control.compiled_query import CompiledQuery
from control.models import App, Tenant

NAMES = ("web", "WEB", "it's", "100%s", "%(name)s", "\\")


def apps_named(tenant_id: int, name: str) -> QuerySet[App]:
    return App.objects.select_related("tenant").filter(name__iexact=name, enabled=True, tenant_id=tenant_id)


def test_each_call_has_its_own_arguments(tenant: Tenant) -> None:
    App.objects.bulk_create(App(tenant=tenant, name=name, tags={"name": name}) for name in NAMES)
    compiled = CompiledQuery(apps_named)

    def tags_of(name: str) -> list[tuple[str, object]]:
        try:
            return [(app.tenant.name, app.tags) for app in compiled(tenant.pk, name)]
        finally:
            connections.close_all()

    expected = [[(tenant.name, app.tags) for app in apps_named(tenant.pk, name)] for name in NAMES]
    assert list(map(len, expected)) == [2, 2, 1, 1, 1, 1]
    with ThreadPoolExecutor(4) as threads:
        assert list(threads.map(tags_of, NAMES * 3)) == expected * 3
    assert compiled.first(tenant.pk + 1, "web") is None


def test_a_lock_always_needs_a_transaction(tenant: Tenant) -> None:
    lock: CompiledQuery[int, Tenant] = CompiledQuery(lambda pk: Tenant.objects.select_for_update().filter(pk=pk))
    with transaction.atomic():
        assert lock(tenant.pk) == [tenant]
    with pytest.raises(transaction.TransactionManagementError):
        lock(tenant.pk)
