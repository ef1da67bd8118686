"""Parses and serializes `AccessControlPolicy` documents, and parses the x-amz-grant-* headers.

Grantee IDs and email addresses are returned as sent, without being resolved to tenants.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from dataplane.access.acl import MAX_GRANTS, Acl, AclGrant, AclGroup, AclPermission, Ownership
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.http.request import header_text
from s3gateway.shapes.buckets import write_owner
from s3gateway.xml.reader import Element
from s3gateway.xml.writer import XmlWriter

_XSI: Final = ' xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"'
_URIS: Final = {
    AclGroup.ALL_USERS: "http://acs.amazonaws.com/groups/global/AllUsers",
    AclGroup.AUTHENTICATED_USERS: "http://acs.amazonaws.com/groups/global/AuthenticatedUsers",
    AclGroup.LOG_DELIVERY: "http://acs.amazonaws.com/groups/s3/LogDelivery",
}
GROUPS: Final[Mapping[str, AclGroup]] = {uri: group for group, uri in _URIS.items()}

GRANT_HEADERS: Final[Mapping[bytes, AclPermission]] = {
    b"x-amz-grant-read": AclPermission.READ,
    b"x-amz-grant-write": AclPermission.WRITE,
    b"x-amz-grant-read-acp": AclPermission.READ_ACP,
    b"x-amz-grant-write-acp": AclPermission.WRITE_ACP,
    b"x-amz-grant-full-control": AclPermission.FULL_CONTROL,
}


class GranteeKind(enum.Enum):
    """The ways to identify a grantee. Each value is the key used in x-amz-grant-* headers."""

    ID = "id"
    URI = "uri"
    EMAIL = "emailAddress"


class RequestedGrant(NamedTuple):
    kind: GranteeKind
    value: str
    permission: AclPermission


_ELEMENTS: Final = {"ID": GranteeKind.ID, "URI": GranteeKind.URI, "EmailAddress": GranteeKind.EMAIL}
_KINDS: Final = {kind.value.lower(): kind for kind in GranteeKind}
_PERMISSIONS: Final = frozenset(AclPermission)
_HEADER_GRANTEE: Final = re.compile(r'[ \t]*+([A-Za-z]++)[ \t]*+=[ \t]*+(?:"([^"]*+)"[ \t]*+|([^",]*+))(?:,|\Z)')


def acl_document(owner: str, acl: Acl) -> bytes:
    """Serialize an ACL.

    Groups come first, because some clients that sort by name fail if unnamed grantees follow named ones.
    """
    xml = XmlWriter("AccessControlPolicy")
    write_owner(xml, owner)
    xml.open("AccessControlList")
    for grant in sorted(acl, key=lambda grant: grant.grantee not in _URIS):
        _write_grant(xml, grant)
    xml.close("AccessControlList")
    return xml.document()


def _write_grant(xml: XmlWriter, grant: AclGrant) -> None:
    xml.open("Grant")
    if grant.grantee in _URIS:
        xml.open("Grantee", f'{_XSI} xsi:type="Group"')
        xml.text("URI", _URIS[AclGroup(grant.grantee)])
    else:
        xml.open("Grantee", f'{_XSI} xsi:type="CanonicalUser"')
        xml.text("ID", grant.grantee)
        xml.text("DisplayName", grant.grantee)
    xml.close("Grantee")
    xml.text("Permission", grant.permission)
    xml.close("Grant")


def parse_acl(root: Element, owner: str) -> list[RequestedGrant]:
    """Parse an `AccessControlPolicy`. Raises MalformedACLError, or AccessDenied if it names a different owner."""
    owner_element, listed = root.child("Owner"), root.child("AccessControlList")
    root.require_name("AccessControlPolicy", "MalformedACLError")
    if owner_element is None or listed is None:
        raise root.malformed("needs <Owner> and <AccessControlList>", "MalformedACLError")
    if owner_element.text_of("ID") != owner:
        raise S3Error("AccessDenied", "An ACL does not change whose a bucket or an object is.")
    return _check_grant_count([_parse_grant(element) for element in listed.children])


def _parse_grant(element: Element) -> RequestedGrant:
    grantee, permission = element.child("Grantee"), element.text_of("Permission")
    element.require_name("Grant", "MalformedACLError")
    if grantee is None or permission not in _PERMISSIONS:
        raise element.malformed("needs <Grantee> and a valid <Permission>, such as READ", "MalformedACLError")
    named = [(_ELEMENTS[child.name], child.text.strip()) for child in grantee.children if child.name in _ELEMENTS]
    if len(named) != 1:
        raise grantee.malformed("needs exactly one of <ID>, <URI> and <EmailAddress>", "MalformedACLError")
    return RequestedGrant(*named[0], AclPermission(permission))


def parse_grant_headers(headers: Mapping[bytes, bytes]) -> list[RequestedGrant]:
    """Parse headers such as `x-amz-grant-read: id="acme", uri="..."`. Raises InvalidArgument or MalformedACLError."""
    grants: list[RequestedGrant] = []
    for name, permission in GRANT_HEADERS.items():
        if name in headers:
            value = header_text(headers[name])
            grants += (RequestedGrant(kind, grantee, permission) for kind, grantee in _grantees(name.decode(), value))
    return _check_grant_count(grants)


def _grantees(header: str, value: str) -> Iterator[tuple[GranteeKind, str]]:
    position = 0
    while position < len(value):
        match = _HEADER_GRANTEE.match(value, position)
        kind = _KINDS.get(match[1].lower()) if match else None
        if match is None or kind is None:
            raise invalid_argument(header, value, "Argument format not recognized")
        yield kind, match[2] if match[2] is not None else match[3].strip()
        position = match.end()


def _check_grant_count(grants: list[RequestedGrant]) -> list[RequestedGrant]:
    if len(grants) > MAX_GRANTS:
        raise S3Error("MalformedACLError", f"The ACL has {len(grants)} grants; at most {MAX_GRANTS} are allowed.")
    return grants


def parse_ownership(root: Element) -> Ownership:
    """Parse an `OwnershipControls` document. Raises MalformedXML."""
    rules = list(root.all("Rule"))
    root.require_name("OwnershipControls")
    if len(rules) != 1:
        raise root.malformed("needs exactly one <Rule>")
    try:
        return Ownership(rules[0].text_of("ObjectOwnership") or "")
    except ValueError:
        raise rules[0].malformed("needs a valid <ObjectOwnership>, such as BucketOwnerEnforced") from None


def ownership_document(ownership: Ownership) -> bytes:
    xml = XmlWriter("OwnershipControls")
    xml.open("Rule")
    xml.text("ObjectOwnership", ownership)
    xml.close("Rule")
    return xml.document()
