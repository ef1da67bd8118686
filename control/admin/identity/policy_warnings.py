"""Warns on the console's pages about stored policies that do not work as written."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import islice
from typing import Any, ClassVar

from django.contrib import messages
from django.db.models import QuerySet
from django.http import HttpRequest

from control.admin.base import ConsoleAdmin
from control.services.iam.policy_problems import PolicyProblem
from dataplane.access.policy.identity import parse_identity_policy
from dataplane.access.policy.version_gaps import version_gap_warnings

MAX_WARNINGS = 5


class PolicyWarningsAdmin(ConsoleAdmin):
    """Shows the problems of the rows on a list page, and those of a row on its own page."""

    find_problems: ClassVar[Callable[[QuerySet[Any]], Iterator[PolicyProblem]]]

    def get_changelist_instance(self, request: HttpRequest) -> Any:
        listing = super().get_changelist_instance(request)
        self._warn(request, [row.pk for row in listing.result_list])
        return listing

    def render_change_form(self, request: HttpRequest, context: dict[str, Any], *args: Any, **kwargs: Any) -> Any:
        if request.method == "GET" and (row := kwargs.get("obj")) is not None:
            self._warn(request, [row.pk])
        return super().render_change_form(request, context, *args, **kwargs)

    def identity_documents(self, ids: list[int]) -> Iterable[tuple[str, str]]:
        """Return the name and text of each of these rows that is an identity policy."""
        return ()

    def _warn(self, request: HttpRequest, ids: list[int]) -> None:
        parse, documents = partial(parse_identity_policy, stored=True), self.identity_documents(ids)
        gaps = (gap for name, text in documents for gap in version_gap_warnings(f"policy {name}", text, parse))
        for gap in islice(gaps, MAX_WARNINGS):
            messages.warning(request, gap)
        found = list(islice(type(self).find_problems(self.model.objects.filter(pk__in=ids)), MAX_WARNINGS + 1))
        for each in found[:MAX_WARNINGS]:
            messages.warning(request, f"The {each.policy} of {each.tenant} does not work as written: {each.problem}")
        if len(found) > MAX_WARNINGS:
            messages.warning(request, "There are more such problems. `anvil policy check` lists all of them.")
