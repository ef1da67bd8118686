"""Questions of permissions, and their answers. The site answers: it knows what the S3 gateway asks of a request."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from control.models import App, IamRole
    from dataplane.access.decide import Decision


@dataclass(frozen=True, slots=True)
class AccessQuestion:
    """Whether `owner` may do something."""

    owner: App | IamRole
    action: str
    """As policies name it: `s3:GetObject`."""
    resource: str
    """A bucket, `bucket/key`, `*`, or an ARN."""
    source_ip: str = ""
    access_key: str = ""
    policy: str = ""
    """Text of an identity policy that counts as if it were attached; "": none."""

    @property
    def bucket(self) -> str:
        """Whose rules speak in it too; "": no bucket's."""
        from dataplane.access.policy.document import ARN_PREFIX  # noqa: PLC0415 - most commands explain nothing

        action = self.action.lower()
        if not action.startswith("s3:") or action in ("s3:createbucket", "s3:listallmybuckets"):
            return ""
        return self.resource.removeprefix(ARN_PREFIX).partition("/")[0]


class Voice(NamedTuple):
    """A grant, a statement of a policy or a relationship that applies to the request."""

    source: str
    statement: str
    effect: str


@dataclass(frozen=True, slots=True)
class Explanation:
    decision: Decision
    voices: tuple[Voice, ...]
    note: str = ""
    """What else the reader must know, as a sentence."""

    @property
    def deciding(self) -> list[Voice]:
        """Those that say what was decided. None of them: nothing allows it."""
        return [voice for voice in self.voices if (voice.effect == "Allow") == self.decision.allowed]


Explainer = Callable[[AccessQuestion], Explanation]
"""Raises `MalformedPolicy`, `InvalidArgument` for an action that nobody asks for."""
