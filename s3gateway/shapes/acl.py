"""Parses and serializes `AccessControlPolicy` documents, and parses the x-amz-grant-* headers.

Grantee IDs and email addresses are returned as sent, without being resolved to tenants.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from dataplane.access.acl import MAX_GRANTS, Acl, AclGrant, Group, Ownership, Permission
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.http.request import header_text
from s3gateway.shapes.buckets import write_owner
from s3gateway.xml.reader import Element
from s3gateway.xml.writer import XmlWriter

_XSI: Final = ' xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"'
_URIS: Final = {
    Group.ALL_USERS: "http://acs.amazonaws.com/groups/global/AllUsers",
    Group.AUTHENTICATED_USERS: "http://acs.amazonaws.com/groups/global/AuthenticatedUsers",
    Group.LOG_DELIVERY: "http://acs.amazonaws.com/groups/s3/LogDelivery",
}
GROUPS: Final[Mapping[str, Group]] = {uri: group for group, uri in _URIS.items()}

GRANT_HEADERS: Final[Mapping[bytes, Permission]] = {
    b"x-amz-grant-read": Permission.READ,
    b"x-amz-grant-write": Permission.WRITE,
    b"x-amz-grant-read-acp": Permission.READ_ACP,
    b"x-amz-grant-write-acp": Permission.WRITE_ACP,
    b"x-amz-grant-full-control": Permission.FULL_CONTROL,
}


class GranteeKind(enum.Enum):
    """The ways to identify a grantee. Each value is the key used in x-amz-grant-* headers."""

    ID = "id"
    URI = "uri"
    EMAIL = "emailAddress"


class AskedGrant(NamedTuple):
    kind: GranteeKind
    value: str
    permission: Permission


_ELEMENTS: Final = {"ID": GranteeKind.ID, "URI": GranteeKind.URI, "EmailAddress": GranteeKind.EMAIL}
_KINDS: Final = {kind.value.lower(): kind for kind in GranteeKind}
_PERMISSIONS: Final = frozenset(Permission)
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
        xml.text("URI", _URIS[Group(grant.grantee)])
    else:
        xml.open("Grantee", f'{_XSI} xsi:type="CanonicalUser"')
        xml.text("ID", grant.grantee)
        xml.text("DisplayName", grant.grantee)
    xml.close("Grantee")
    xml.text("Permission", grant.permission)
    xml.close("Grant")


def parse_acl(root: Element, owner: str) -> list[AskedGrant]:
    """Parse an `AccessControlPolicy`. Raises MalformedACLError, or AccessDenied if it names a different owner."""
    holder, listed = root.child("Owner"), root.child("AccessControlList")
    if root.name != "AccessControlPolicy" or holder is None or listed is None:
        raise S3Error("MalformedACLError")
    if holder.text_of("ID") != owner:
        raise S3Error("AccessDenied", "An ACL does not change whose a bucket or an object is.")
    return _bounded([_parse_grant(element) for element in listed.children])


def _parse_grant(element: Element) -> AskedGrant:
    grantee, permission = element.child("Grantee"), element.text_of("Permission")
    if element.name != "Grant" or grantee is None or permission not in _PERMISSIONS:
        raise S3Error("MalformedACLError")
    named = [(_ELEMENTS[child.name], child.text.strip()) for child in grantee.children if child.name in _ELEMENTS]
    if len(named) != 1:
        raise S3Error("MalformedACLError")
    return AskedGrant(*named[0], Permission(permission))


def parse_grant_headers(headers: Mapping[bytes, bytes]) -> list[AskedGrant]:
    """Parse headers such as `x-amz-grant-read: id="acme", uri="..."`. Raises InvalidArgument or MalformedACLError."""
    asked: list[AskedGrant] = []
    for name, permission in GRANT_HEADERS.items():
        if name in headers:
            value = header_text(headers[name])
            asked += (AskedGrant(kind, said, permission) for kind, said in _grantees(name.decode(), value))
    return _bounded(asked)


def _grantees(header: str, value: str) -> Iterator[tuple[GranteeKind, str]]:
    position = 0
    while position < len(value):
        match = _HEADER_GRANTEE.match(value, position)
        kind = _KINDS.get(match[1].lower()) if match else None
        if match is None or kind is None:
            raise invalid_argument(header, value, "Argument format not recognized")
        yield kind, match[2] if match[2] is not None else match[3].strip()
        position = match.end()


def _bounded(asked: list[AskedGrant]) -> list[AskedGrant]:
    if len(asked) > MAX_GRANTS:
        raise S3Error("MalformedACLError", f"The ACL has {len(asked)} grants; at most {MAX_GRANTS} are allowed.")
    return asked


def parse_ownership(root: Element) -> Ownership:
    """Parse an `OwnershipControls` document. Raises MalformedXML."""
    rules = list(root.all("Rule"))
    if root.name != "OwnershipControls" or len(rules) != 1:
        raise S3Error("MalformedXML")
    try:
        return Ownership(rules[0].text_of("ObjectOwnership") or "")
    except ValueError:
        raise S3Error("MalformedXML") from None


def ownership_document(ownership: Ownership) -> bytes:
    xml = XmlWriter("OwnershipControls")
    xml.open("Rule")
    xml.text("ObjectOwnership", ownership)
    xml.close("Rule")
    return xml.document()
