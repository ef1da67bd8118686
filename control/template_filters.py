"""Filters and tags that every console template has. See `builtins` in the template settings."""

from __future__ import annotations

import re
from typing import Any

from django import template
from django.utils.html import conditional_escape, escape
from django.utils.safestring import SafeString

from control.deployment import get_deployment_or_none
from control.menu import has_region_choice, is_regional, page_title
from control.models import Bucket, Region
from control.services.buckets import public_access
from control.sizes import in_units

register = template.Library()


@register.filter
def filesizeformat(size: float | None) -> str:
    """Format a size in binary units. This replaces Django's filter, which labels 1,024 bytes as 1 KB."""
    return in_units(size or 0).replace(" ", "\N{NO-BREAK SPACE}")


@register.filter
def public_through(bucket: object) -> str:
    """Name the settings that make a bucket public, or return "" if it is private or the page has no bucket."""
    return public_access.describe(public_access.sources_of(bucket)) if isinstance(bucket, Bucket) else ""


@register.inclusion_tag("control/admin/region_scope.html", takes_context=True)
def region_scope(context: template.Context) -> dict[str, Any]:
    """Say which region a page shows, or that it shows all. With one region, and to members, nothing is said."""
    deployment, request = get_deployment_or_none(), context.get("request")
    if deployment is None or not deployment.other_regions or request is None or request.resolver_match is None:
        return {}
    if getattr(request.user, "is_member", True):
        return {}
    name, bucket = request.resolver_match.url_name or "", context.get("bucket") or context.get("object")
    region = bucket.region.name if isinstance(bucket, Bucket) else context.get("shown_region")
    return {
        "is_shown": True,
        "region": region or (deployment.regional.region if is_regional(name) else ""),
        "is_overview": name == "index",
        "choices": Region.objects.exclude(database_id=None)
        if has_region_choice(name) and not request.resolver_match.kwargs
        else (),
    }


@register.filter
def menu_title(url: object) -> str:
    """Return the menu's title for a URL, so that a page's heading matches its menu entry."""
    return page_title(str(url))


@register.filter
def command_spans(text: str) -> SafeString:
    """Show the commands between backticks as code. Other backticks stay, because they may be part of a name."""
    return SafeString(re.sub(r"`((?:anvil|aws|mc) [^`]+)`", r"<code>\1</code>", conditional_escape(text)))


@register.filter
def code_spans(text: str) -> SafeString:
    """Show the parts of a message between backticks as code, and escape all of it."""
    return SafeString(re.sub(r"`([^`]+)`", r"<code>\1</code>", escape(text)))
