"""Parses and serializes `WebsiteConfiguration`.

See https://docs.aws.amazon.com/AmazonS3/latest/API/API_PutBucketWebsite.html.
"""

from __future__ import annotations

import re
from typing import Final

from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.settings import MAX_KEY_BYTES
from s3gateway.shapes.rules.website_rules import RedirectTarget, RoutingRule, Website
from s3gateway.xml.reader import Element
from s3gateway.xml.writer import XmlWriter

_PROTOCOLS: Final = ("http", "https")
MAX_RULES: Final = 50
_HOST: Final = re.compile(r"[!-~]{1,255}")


def parse_website(root: Element) -> Website:
    """Parse a `WebsiteConfiguration`. Raises MalformedXML, or InvalidArgument or InvalidRequest with the reason."""
    redirect_all, index, error = (
        root.child(name) for name in ("RedirectAllRequestsTo", "IndexDocument", "ErrorDocument")
    )
    rules = root.child("RoutingRules")
    root.require_name("WebsiteConfiguration")
    if redirect_all is not None:
        if index is not None or error is not None or rules is not None:
            raise S3Error(
                "InvalidRequest", "RedirectAllRequestsTo cannot be provided in conjunction with other Routing Rules."
            )
        host = redirect_all.text_of("HostName")
        if not host:
            raise redirect_all.malformed("needs <HostName>")
        return Website(everything=RedirectTarget(host=host, protocol=_protocol(redirect_all)))
    suffix = None if index is None else index.text_of("Suffix")
    if index is None or suffix is None:
        raise invalid_argument(
            "IndexDocument",
            "null",
            "A value for IndexDocument Suffix must be provided if RedirectAllRequestsTo is empty",
        )
    if not suffix or "/" in suffix:
        raise invalid_argument("IndexDocument", suffix, "The IndexDocument Suffix is not well formed")
    error_key = "" if error is None else error.raw_text_of("Key")
    if error_key is None or (error is not None and not error_key):
        raise root.malformed("needs a <Key> in <ErrorDocument>")
    listed = [] if rules is None else list(rules.all("RoutingRule"))
    if len(listed) > MAX_RULES:
        raise S3Error("InvalidRequest", f"{len(listed)} routing rules were given; at most {MAX_RULES} are allowed.")
    return Website(suffix, error_key, rules=tuple(_rule(each) for each in listed))


def check_website(site: Website) -> None:
    """Raise InvalidArgument for values that would produce an overlong key or an invalid Location header.

    This is separate from `parse_website`, which must also read configurations stored before these limits existed.
    """
    targets = [rule.target for rule in site.rules] + ([] if site.everything is None else [site.everything])
    keys: dict[str, tuple[str, ...]] = {"IndexDocument": (site.index_suffix,), "ErrorDocument": (site.error_key,)}
    keys["KeyPrefixEquals"] = tuple(rule.key_prefix or "" for rule in site.rules)
    keys["ReplaceKeyWith"] = tuple(target.key or "" for target in targets)
    keys["ReplaceKeyPrefixWith"] = tuple(target.key_prefix or "" for target in targets)
    for name, values in keys.items():
        if longest := next((value for value in values if len(value.encode()) > MAX_KEY_BYTES), None):
            raise invalid_argument(name, longest, f"{name} has more than {MAX_KEY_BYTES} bytes, as no key has.")
    for target in targets:
        if target.host is not None and not _HOST.fullmatch(target.host):
            raise invalid_argument("HostName", target.host, "HostName is not the name of a host.")


def _rule(element: Element) -> RoutingRule:
    redirect, condition = element.child("Redirect"), element.child("Condition")
    if redirect is None:
        raise element.malformed("needs <Redirect>")
    target = RedirectTarget(
        host=redirect.text_of("HostName"),
        protocol=_protocol(redirect),
        key=redirect.raw_text_of("ReplaceKeyWith"),
        key_prefix=redirect.raw_text_of("ReplaceKeyPrefixWith"),
        status=_status(redirect, "HttpRedirectCode", 3) or 301,
    )
    if target.key is not None and target.key_prefix is not None:
        raise S3Error("InvalidRequest", "You can only define ReplaceKeyPrefix or ReplaceKey but not both.")
    if target == RedirectTarget():
        raise redirect.malformed("is empty; name the host, protocol or key to redirect to")
    if condition is None:
        return RoutingRule(target)
    prefix = condition.raw_text_of("KeyPrefixEquals")
    status = _status(condition, "HttpErrorCodeReturnedEquals", 4, 5)
    if prefix is None and status is None:
        raise S3Error(
            "InvalidRequest",
            "Condition cannot be empty. To redirect all requests without a condition, the "
            "condition element shouldn't be present.",
        )
    return RoutingRule(target, prefix, status)


def _status(element: Element, name: str, *classes: int) -> int | None:
    text = element.text_of(name)
    if text is None:
        return None
    if len(text) != 3 or not text.isascii() or not text.isdigit() or int(text[0]) not in classes:
        raise S3Error(
            "InvalidRequest",
            f"The provided HTTP {'redirect' if 3 in classes else 'error'} code ({text}) is not valid. Valid codes are "
            f"{' or '.join(f'{first}XX' for first in classes)}.",
        )
    return int(text)


def _protocol(element: Element) -> str | None:
    protocol = element.text_of("Protocol")
    if protocol is not None and protocol not in _PROTOCOLS:
        raise S3Error(
            "InvalidRequest",
            "Invalid protocol, protocol can be http or https. If not defined the protocol "
            "will be selected automatically.",
        )
    return protocol


def website_document(site: Website) -> bytes:
    xml = XmlWriter("WebsiteConfiguration")
    if site.everything is not None:
        xml.open("RedirectAllRequestsTo")
        xml.optional("HostName", site.everything.host)
        xml.optional("Protocol", site.everything.protocol)
        xml.close("RedirectAllRequestsTo")
        return xml.document()
    xml.open("IndexDocument")
    xml.text("Suffix", site.index_suffix)
    xml.close("IndexDocument")
    if site.error_key:
        xml.open("ErrorDocument")
        xml.text("Key", site.error_key)
        xml.close("ErrorDocument")
    if site.rules:
        xml.open("RoutingRules")
        for rule in site.rules:
            _write_rule(xml, rule)
        xml.close("RoutingRules")
    return xml.document()


def _write_rule(xml: XmlWriter, rule: RoutingRule) -> None:
    xml.open("RoutingRule")
    if rule.key_prefix is not None or rule.error_status is not None:
        xml.open("Condition")
        xml.optional("HttpErrorCodeReturnedEquals", rule.error_status)
        xml.optional("KeyPrefixEquals", rule.key_prefix)
        xml.close("Condition")
    target = rule.target
    xml.open("Redirect")
    xml.optional("Protocol", target.protocol)
    xml.optional("HostName", target.host)
    xml.optional("ReplaceKeyPrefixWith", target.key_prefix)
    xml.optional("ReplaceKeyWith", target.key)
    if target.status != 301:
        xml.text("HttpRedirectCode", target.status)
    xml.close("Redirect")
    xml.close("RoutingRule")
