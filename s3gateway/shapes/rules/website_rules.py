"""Applies a bucket's website configuration to a path, producing a key or a redirect.

See https://docs.aws.amazon.com/AmazonS3/latest/userguide/how-to-page-redirect.html.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from urllib.parse import quote

_PLAIN = "/~!*'()"
"""The punctuation in a key that is not percent-encoded in a redirect URL."""
_URL_SYNTAX = _PLAIN + "#?&=%+,;:@$"
"""The characters preserved in a rule's replacement, which may add a query or fragment and may already be encoded."""
_STRAY_PERCENT = re.compile(r"%(?![0-9A-Fa-f]{2})")


@dataclass(frozen=True, slots=True)
class RedirectTarget:
    """The target of a redirect. A field that is None keeps the request's value."""

    host: str | None = None
    protocol: str | None = None
    key: str | None = None
    key_prefix: str | None = None
    """The replacement for the prefix that the rule matched."""
    status: int = 301


@dataclass(frozen=True, slots=True)
class RoutingRule:
    target: RedirectTarget
    key_prefix: str | None = None
    error_status: int | None = None


@dataclass(frozen=True, slots=True)
class Website:
    index_suffix: str = ""
    error_key: str = ""
    everything: RedirectTarget | None = None
    """The target of RedirectAllRequestsTo, which excludes all other settings."""
    rules: tuple[RoutingRule, ...] = ()

    def index_key(self, key: str) -> str:
        """Return the index document's key for the root or a path that ends with a slash, otherwise `key` itself."""
        return key + self.index_suffix if not key or key.endswith("/") else key


@dataclass(frozen=True, slots=True)
class Redirect:
    status: int
    location: str


def route(site: Website, key: str, host: str, protocol: str, error_status: int | None = None) -> Redirect | None:
    """Return the redirect of the first matching rule, or None.

    Call this before reading the object, and again with `error_status` if the read fails.
    """
    if site.everything is not None:
        return _redirect(site.everything, quote(key, safe=_PLAIN), host, protocol)
    for rule in site.rules:
        if rule.error_status == error_status and key.startswith(rule.key_prefix or ""):
            return _redirect(rule.target, _redirect_path(rule, key), host, protocol)
    return None


def folder_redirect(key: str) -> Redirect:
    """Return a redirect that adds a trailing slash, so that relative links in the index document resolve correctly."""
    return Redirect(302, f"/{quote(key, safe=_PLAIN)}/")


def _redirect_path(rule: RoutingRule, key: str) -> str:
    """Return the encoded path of the redirect. The request's key is always data, never URL syntax."""
    target = rule.target
    if target.key is not None:
        return _url_text(target.key)
    if target.key_prefix is not None:
        return _url_text(target.key_prefix) + quote(key[len(rule.key_prefix or "") :], safe=_PLAIN)
    return quote(key, safe=_PLAIN)


def _url_text(replacement: str) -> str:
    return _STRAY_PERCENT.sub("%25", quote(replacement, safe=_URL_SYNTAX))


def _redirect(target: RedirectTarget, path: str, host: str, protocol: str) -> Redirect:
    return Redirect(target.status, f"{target.protocol or protocol}://{target.host or host}/{path}")
