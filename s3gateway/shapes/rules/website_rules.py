"""What a bucket's website configuration says of a path: which key, or where else to. Pure.

Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/how-to-page-redirect.html.
Must not know: XML, HTTP headers.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from urllib.parse import quote

_PLAIN = "/~!*'()"
"""Of a key, what stands in a URL as it is."""
_URL_SYNTAX = _PLAIN + "#?&=%+,;:@$"
"""A rule's replacement text is part of a URL: it may add a query or a fragment, and may already be encoded."""
_STRAY_PERCENT = re.compile(r"%(?![0-9A-Fa-f]{2})")


@dataclass(frozen=True, slots=True)
class Target:
    """Where a redirect leads; None: as in the request."""

    host: str | None = None
    protocol: str | None = None
    key: str | None = None
    key_prefix: str | None = None
    """Replaces the prefix that the rule asked for."""
    status: int = 301


@dataclass(frozen=True, slots=True)
class RoutingRule:
    target: Target
    key_prefix: str | None = None
    error_status: int | None = None


@dataclass(frozen=True, slots=True)
class Website:
    index_suffix: str = ""
    error_key: str = ""
    everything: Target | None = None
    """Where all requests are sent to; nothing else is said then."""
    rules: tuple[RoutingRule, ...] = ()

    def index_key(self, key: str) -> str:
        """The key behind a path that ends in a slash, or else the path's own."""
        return key + self.index_suffix if not key or key.endswith("/") else key


@dataclass(frozen=True, slots=True)
class Redirect:
    status: int
    location: str


def route(site: Website, key: str, host: str, protocol: str, error_status: int | None = None) -> Redirect | None:
    """Before an object is read, and again with the status of what went wrong with it; the first rule that fits."""
    if site.everything is not None:
        return _redirect(site.everything, quote(key, safe=_PLAIN), host, protocol)
    for rule in site.rules:
        if rule.error_status == error_status and key.startswith(rule.key_prefix or ""):
            return _redirect(rule.target, _replaced(rule, key), host, protocol)
    return None


def to_folder(key: str) -> Redirect:
    """For a path without its last slash: relative links of the index document would lead astray."""
    return Redirect(302, f"/{quote(key, safe=_PLAIN)}/")


def _replaced(rule: RoutingRule, key: str) -> str:
    """Return the encoded path of the redirect. The request's key is always data, never URL syntax."""
    target = rule.target
    if target.key is not None:
        return _url_text(target.key)
    if target.key_prefix is not None:
        return _url_text(target.key_prefix) + quote(key[len(rule.key_prefix or "") :], safe=_PLAIN)
    return quote(key, safe=_PLAIN)


def _url_text(replacement: str) -> str:
    return _STRAY_PERCENT.sub("%25", quote(replacement, safe=_URL_SYNTAX))


def _redirect(target: Target, path: str, host: str, protocol: str) -> Redirect:
    return Redirect(target.status, f"{target.protocol or protocol}://{target.host or host}/{path}")
