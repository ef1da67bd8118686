"""A way is an access path to an object. It defines how to attempt the access and how to detect success."""

from __future__ import annotations

import enum
import json
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Final

from dataplane.access.exemptions import ExemptWork
from tests.support.s3_node import App, Reply
from tests.support.ways.scene import OPEN, Scene

SECRET: Final = "quokka"
"""The content, a metadata value and a tag of every object that a reading way aims at."""
NAME: Final = "zebra"
"""The last part of every key. No prefix in a request contains it."""
SCHEMA: Final = json.dumps(
    {
        "format": 1,
        "statements": [["table", "notes", f"CREATE TABLE notes (id INTEGER PRIMARY KEY /* {SECRET} */)"]],
        "user_version": 0,
        "application_id": 0,
    }
).encode()
CHANGESET: Final = b"T\x01\x01notes\x00\x12\x00\x01" + (1).to_bytes(8)
"""An SQLite changeset that inserts the row 1 into the table of `SCHEMA`."""


class Effect(enum.Enum):
    READ = "shows a name, an attribute or the content of an object"
    CREATE = "stores more bytes or objects"
    CHANGE = "changes an object or its key"
    DELETE = "removes or hides an object"


@dataclass
class WriteTarget:
    """Where one way acts in one scene."""

    scene: Scene
    slug: str
    bucket: str
    notes: dict[str, Any] = field(default_factory=dict)
    """What one step of the way leaves for the next."""

    @property
    def folder(self) -> str:
        return f"{self.scene.folder}/{self.slug}/"

    @property
    def key(self) -> str:
        """The key to which the scene's rule applies."""
        return self.folder + NAME

    @property
    def open_key(self) -> str:
        """A key outside the rule, for the source of a copy or the place of a link."""
        return f"{OPEN}/{self.slug}/file"

    @property
    def acl(self) -> dict[str, str]:
        """The headers of a write: it asks for a public object if the scene does."""
        return {"x-amz-acl": "public-read"} if self.scene.asks_public else {}

    def as_actor(self, method: str, query: str = "", *, key: str | None = None, **more: Any) -> Reply:
        return self._request(self.scene.actor.app, method, query, key, more)

    def as_owner(self, method: str, query: str = "", *, key: str | None = None, **more: Any) -> Reply:
        return self._request(self.scene.owner.app, method, query, key, more)

    def _request(self, app: App, method: str, query: str, key: str | None, more: dict[str, Any]) -> Reply:
        return app.raw(method, f"/{self.bucket}/{self.key if key is None else key}", query, **more)

    def versions(self) -> list[tuple[str, str, bool]]:
        """Return the key, the id and whether it is a delete marker, for each version in the way's folder."""
        listing = self.as_owner("GET", f"versions&prefix={self.folder}", key="").xml
        return [
            (found.findtext("Key") or "", found.findtext("VersionId") or "", found.tag == "DeleteMarker")
            for found in listing
            if found.tag in ("Version", "DeleteMarker")
        ]


Step = Callable[[WriteTarget], Any]


def shown(reply: Reply) -> bytes:
    """Return all that a reply tells its caller, or nothing if it is a refusal."""
    return repr(reply.headers).encode() + reply.body if reply.status < 300 else b""


def nothing(_place: WriteTarget) -> None:
    return None


def an_object(place: WriteTarget, key: str | None = None, **headers: str) -> None:
    described = {"content-type": "text/plain", "x-amz-meta-word": SECRET, "x-amz-tagging": f"word={SECRET}"}
    more = {name.replace("_", "-"): value for name, value in headers.items()}
    reply = place.as_owner("PUT", key=key, headers=described | more, body=SECRET.encode())
    place.notes["version"] = reply.headers.get("x-amz-version-id", "")


def an_open_object(place: WriteTarget) -> None:
    place.as_owner("PUT", key=place.open_key, body=b"source")


def an_upload(place: WriteTarget) -> None:
    """Begin an upload with one part, as the owner."""
    upload = place.notes["upload"] = place.as_owner("POST", "uploads").xml.findtext("UploadId") or "none"
    part = place.as_owner("PUT", f"partNumber=1&uploadId={upload}", body=b"part")
    place.notes["etag"] = part.headers.get("etag", "none").strip('"')


def a_group(place: WriteTarget) -> None:
    reply = place.as_owner("PUT", "personaldb", body=SCHEMA)
    place.notes["head"] = json.loads(reply.body)["hash"] if reply.status == 200 else "none"


def owner_sees(query: str) -> Step:
    """Return the step that reads a part of the object's state. `{upload}` stands for the id from `an_upload`."""

    def look(place: WriteTarget) -> Any:
        reply = place.as_owner("GET", query.format(**place.notes))
        return reply.body if reply.status < 300 else reply.code

    return look


@dataclass(frozen=True)
class Way:
    name: str
    effect: Effect
    covers: tuple[str, ...]
    """The S3 operations, native calls, tasks and leases that this way exercises."""
    attempt: Step
    """Runs while the rule is in force. A reading way returns what the actor was shown."""
    furnish: Step = nothing
    """The owner stores what the attempt needs."""
    order: Step = nothing
    """The actor sets up background work while everything is still allowed."""
    settled: Callable[[WriteTarget], bool] = lambda _place: True
    """Whether background work has done or refused what the attempt caused."""
    state: Step = WriteTarget.versions
    """The owner's view of what a writing way would change."""
    shows: str = SECRET
    """The text by which the result of a reading way is recognized."""
    result: Step | None = None
    """Returns what a reading way has shown, if that is not the reply to the attempt."""
    publishes: bool = False
    """Whether the way can ask for a public ACL."""
    stores: bool = False
    """Whether a way that does not create its object has to store another one, such as a link."""
    unversioned: bool = False
    """Whether it needs a bucket without versioning."""
    logged_as: str = ""
    """Text of its line in the access log, if that line does not name the way's folder."""
    work: ExemptWork | None = None
    """Its rows in the table of exemptions."""

    @property
    def slug(self) -> str:
        return re.sub(r"[^a-z0-9]+", "-", self.name.lower())
