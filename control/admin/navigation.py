"""Builds the sidebar and the section tabs from the menu pages that the user may open."""

from __future__ import annotations

from typing import Any

from django.http import HttpRequest

from control.admin.tenancy import is_in_menu, is_super_admin
from control.menu import ADMIN_MENU, MEMBER_MENU, MenuEntry, MenuPage
from control.models import AdminUser, Role


def sidebar(request: HttpRequest) -> list[dict[str, Any]]:
    """Return django-unfold's sidebar navigation. `section_tabs.html` reads the keys `pages` and `open_page`."""
    entries = _entries(request)
    # URLs are nested, so the current page is the longest one that is a prefix of the path.
    prefixes = [page for entry in entries for page in entry.pages if request.path.startswith(page.url)]
    current = max(prefixes, key=lambda page: len(page.url), default=None)
    if current is not None and current.url_name == "index" and current.url != request.path:
        current = None
    items = [
        {
            "title": entry.title if len(entry.pages) > 1 else entry.pages[0].title,
            "icon": entry.icon,
            "link": entry.pages[0].url,
            "active": current in entry.pages,
            "pages": entry.pages,
            "open_page": next((page for page in entry.pages if page.url == request.path), None),
        }
        for entry in entries
    ]
    return [{"items": items}]


def _entries(request: HttpRequest) -> list[MenuEntry]:
    if not isinstance(request.user, AdminUser) or request.user.role == Role.ONBOARDER:
        return []
    if request.user.role == Role.MEMBER:
        return list(MEMBER_MENU)
    offered = ((entry, tuple(page for page in entry.pages if _is_offered(request, page))) for entry in ADMIN_MENU)
    return [entry._replace(pages=pages) for entry, pages in offered if pages]


def _is_offered(request: HttpRequest, page: MenuPage) -> bool:
    return is_super_admin(request) if page.super_admin_only else is_in_menu(request, page.url_name)
