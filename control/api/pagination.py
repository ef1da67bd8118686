"""Cursor pagination for list endpoints. It is stable under concurrent changes and reads one index range per page."""

from __future__ import annotations

from rest_framework.pagination import CursorPagination


class IdPagination(CursorPagination):
    """Cursor pagination by ID, oldest first."""

    page_size = 100
    max_page_size = 1000
    page_size_query_param = "page_size"
    ordering = "id"


class NamePagination(IdPagination):
    ordering = "name"


class NewestFirstPagination(IdPagination):
    ordering = "-id"
