"""Finds every page of the console through its URL configuration, and submits the forms as a browser does."""

from __future__ import annotations

import copy
import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from django.apps import apps
from django.contrib import admin
from django.db import connections, router, transaction
from django.test import Client
from django.urls import URLResolver, get_resolver

from control.admin.object_browser.views import BucketView
from control.models import AdminUser
from tests.support.html_forms import Form, forms_of

BUCKET: Final = "photos"
_BOOKKEEPING: Final = ("Session", "CacheEntry", "FormSubmission", "LogLineRow")
_ROW_PARAMETER: Final = re.compile(r"<(path:object_id|int:pk)>")


def routes(*, through_gateway: bool) -> list[str]:
    """Return the routes of the pages that do, or do not, send requests to a node's S3 gateway."""
    admin.autodiscover()
    return [
        route
        for route, view in _walk(get_resolver(), "/")
        if route.startswith("/admin/")
        and issubclass(getattr(view, "view_class", object), BucketView) == through_gateway
    ]


def _walk(resolver: URLResolver, prefix: str) -> Iterator[tuple[str, Any]]:
    for each in resolver.url_patterns:
        route = prefix + str(each.pattern)
        yield from _walk(each, route) if isinstance(each, URLResolver) else [(route, each.callback)]


def urls_of(route: str) -> list[str]:
    """Return the URLs of a route: one for each row if it takes an ID."""
    url = re.sub(r"<str:(name|bucket)>", BUCKET, route)
    if not _ROW_PARAMETER.search(url):
        return [url]
    [model] = [model for model in admin.site._registry if f"/{model._meta.model_name}/" in url]
    rows = model._default_manager.order_by("pk").values_list("pk", flat=True)
    assert rows, f"the walk needs a {model._meta.verbose_name}"
    return [_ROW_PARAMETER.sub(str(pk), url) for pk in rows[:2]]


def stored_state() -> dict[str, str]:
    """Return a digest of each table that a form can change."""
    state: dict[str, str] = {}
    for alias, connection in ((alias, connections[alias]) for alias in connections):
        tables = {
            model._meta.db_table
            for model in apps.get_models()
            if router.db_for_write(model) == alias and model._meta.managed and model.__name__ not in _BOOKKEEPING
        }
        queries = (f"SELECT '{each}', sum(hashtext(t::text)) FROM \"{each}\" t" for each in sorted(tables))
        with connection.cursor() as cursor:
            cursor.execute(" UNION ALL ".join(queries))
            state |= cursor.fetchall()
    return state


class Browser:
    """A signed-in user whose requests must pass the CSRF check."""

    def __init__(self, user: AdminUser) -> None:
        self.client = Client(enforce_csrf_checks=True, headers={"Accept": "text/html"})
        self.client.force_login(user)

    @contextmanager
    def undone(self) -> Iterator[None]:
        """Restore the databases and the cookies afterwards."""
        with self._keeping_cookies(), transaction.atomic(), transaction.atomic(using="regional"):
            yield
            for alias in connections:
                transaction.set_rollback(True, using=alias)

    @contextmanager
    def _keeping_cookies(self) -> Iterator[None]:
        cookies = copy.deepcopy(self.client.cookies)
        yield
        self.client.cookies = cookies

    def forms(self, url: str) -> list[Form]:
        response = self.client.get(url)
        return self.forms_in(response) if response.status_code == 200 else []

    def forms_in(self, response: Any) -> list[Form]:
        found = forms_of(response.wsgi_request.get_full_path(), response.text)
        return [form for form in found if not form.url.endswith("/logout/")]

    def submit(self, form: Form) -> Any:
        return self.client.post(form.url, form.fields, follow=True)

    def submit_and_disconnect(self, form: Form) -> Any:
        """Submit a form without receiving the response's cookies, as the first click of two does."""
        with self._keeping_cookies():
            return self.client.post(form.url, form.fields)

    def confirmation_in(self, response: Any) -> Form | None:
        return next((form for form in self.forms_in(response) if form.is_confirmation), None)
