"""The session tags and source identity of a role session, including those inherited through role chaining.

Sources: https://docs.aws.amazon.com/IAM/latest/UserGuide/id_session-tags.html and
https://docs.aws.amazon.com/IAM/latest/UserGuide/id_credentials_temp_control-access_monitor.html.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from control.iam.call import IamCall
from control.services.iam.entities import check_tags
from dataplane.errors import AccessDenied, InvalidArgument

Tags = Mapping[str, tuple[str, ...]]

_SOURCE_IDENTITY = re.compile(r"(?!aws:)[\w+=,.@-]{2,64}", re.ASCII)


@dataclass(frozen=True, slots=True)
class SessionAttributes:
    tags: Tags = field(default_factory=dict)
    transitive: tuple[str, ...] = ()
    """The keys of the tags that chained sessions inherit."""
    source_identity: str = ""

    def actions(self, assume_action: str) -> tuple[str, ...]:
        """Return the actions that the role's trust policy must allow for this session."""
        tagging = ("sts:TagSession",) if self.tags else ()
        return (assume_action, *tagging, *(("sts:SetSourceIdentity",) if self.source_identity else ()))


def requested_attributes(call: IamCall) -> SessionAttributes:
    """Return the tags and source identity of an AssumeRole call, merged with those of the calling session.

    Raises `AccessDenied` if the call would change the source identity, and `InvalidArgument` for invalid values.
    """
    session = call.principal.session
    inherited = {} if session is None else {key: call.principal.tags.get(key, ()) for key in session.transitive_tags}
    tags = {key: (value,) for key, value in check_tags(call.tags()).items()}
    if conflicts := sorted(inherited.keys() & tags.keys()):
        raise InvalidArgument("tags", conflicts[0], "the calling session has a transitive tag of this key.")
    source_identity = check_source_identity(call.find("SourceIdentity") or "")
    before = "" if session is None else session.source_identity
    if before and source_identity not in ("", before):
        raise AccessDenied(f"The source identity of the calling session is {before!r}, and cannot be changed")
    transitive = check_transitive(call.texts("TransitiveTagKeys"), tags)
    return SessionAttributes({**inherited, **tags}, (*inherited, *transitive), source_identity or before)


def check_source_identity(text: str) -> str:
    if text and _SOURCE_IDENTITY.fullmatch(text) is None:
        allowed = "2 to 64 letters, digits and _+=,.@- are allowed, and not aws: before them."
        raise InvalidArgument("sourceIdentity", text[:64], allowed)
    return text


def check_transitive(keys: Sequence[str], tags: Tags) -> tuple[str, ...]:
    for key in keys:
        if key not in tags:
            raise InvalidArgument("transitiveTagKeys", key[:128], "it is the key of none of the tags in the request.")
    return tuple(dict.fromkeys(keys))
