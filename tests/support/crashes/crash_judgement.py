"""Reads a workload's objects back over S3, and reports any that contradict the ledger of acknowledged writes."""

from __future__ import annotations

import http.client
import time
from collections.abc import Mapping
from xml.etree import ElementTree

from tests.support.crashes.crash_ledger import Ledger, State
from tests.support.crashes.crash_load import PLAIN, SOURCE, SOURCE_BODY, VERSIONED, Ledgers, digest_of
from tests.support.s3_node import App, Reply

RECOVERY_SECONDS = 90.0
UNREADABLE_SECONDS = 10.0
"""How long keys may answer 503 after the node is ready again: all of them together."""


class Judge:
    def __init__(self, app: App, ledgers: Ledgers) -> None:
        self._app = app
        self._ledgers = ledgers

    def prepare(self) -> None:
        """The buckets of the load, and the object that copies are made of."""
        self.asked("PUT", f"/{PLAIN}")
        self.asked("PUT", f"/{VERSIONED}")
        enabled = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        self.asked("PUT", f"/{VERSIONED}", "versioning", body=enabled)
        self.asked("PUT", f"/{PLAIN}/{SOURCE}", body=SOURCE_BODY)
        self._ledgers.plain.settle({SOURCE: digest_of(SOURCE_BODY)})

    def contradictions(self) -> list[str]:
        """While nobody writes."""
        return [
            *self._judge_plain(),
            *self._ledgers.versions.settle(self._versions()),
            *_differences(self._ledgers.buckets, self._bucket_states()),
        ]

    def _judge_plain(self) -> list[str]:
        listed = {
            each.findtext("Key", ""): (int(each.findtext("Size", "-1")), each.findtext("ETag"))
            for each in self.pages(PLAIN, "list-type=2", "Contents", ("continuation-token", "NextContinuationToken"))
        }
        problems, found = [], {}
        deadline = time.monotonic() + UNREADABLE_SECONDS
        for key in sorted(self._ledgers.plain.keys() | listed.keys()):
            reply = self.asked("GET", f"/{PLAIN}/{key}", statuses=(200, 404, 503), deadline=deadline)
            if reply.status == 503:
                problems.append(f"{key} cannot be read: {reply.body[:200]!r}")
                continue
            read = (len(reply.body), reply.headers.get("etag")) if reply.status == 200 else None
            if read != listed.get(key):
                problems.append(f"{key} is read as {read} and listed as {listed.get(key)}")
            if reply.status == 200:
                found[key] = digest_of(reply.body)
        return [*problems, *self._ledgers.plain.settle(found)]

    def _versions(self) -> list[tuple[str, str, State]]:
        found: list[tuple[str, str, State]] = []
        marker = ("key-marker", "NextKeyMarker"), ("version-id-marker", "NextVersionIdMarker")
        deadline = time.monotonic() + UNREADABLE_SECONDS
        for kind in ("Version", "DeleteMarker"):
            for each in self.pages(VERSIONED, "versions", kind, *marker):
                key, version_id = each.findtext("Key", ""), each.findtext("VersionId", "")
                state = None
                if kind == "Version":
                    named = f"versionId={version_id}"
                    reply = self.asked("GET", f"/{VERSIONED}/{key}", named, statuses=(200, 503), deadline=deadline)
                    state = digest_of(reply.body) if reply.status == 200 else "unreadable"
                found.append((key, version_id, state))
        return found

    def _bucket_states(self) -> Mapping[str, State]:
        listed = {each.text or "" for each in self.asked("GET", "/").xml.iter("Name")}
        return dict.fromkeys(listed - {PLAIN, VERSIONED}, "there")

    def pages(self, bucket: str, query: str, tag: str, *markers: tuple[str, str]) -> list[ElementTree.Element]:
        found: list[ElementTree.Element] = []
        more = ""
        while True:
            page = self.asked("GET", f"/{bucket}", query + more).xml
            found += page.findall(tag)
            if page.findtext("IsTruncated") != "true":
                return found
            more = "".join(f"&{name}={page.findtext(field, '')}" for name, field in markers)

    def asked(
        self,
        method: str,
        path: str,
        query: str = "",
        *,
        body: bytes = b"",
        statuses: tuple[int, ...] = (200, 204),
        deadline: float = 0.0,
    ) -> Reply:
        """For what must succeed on a node that is well: asked again only where its database was not there yet."""
        deadline = deadline or time.monotonic() + RECOVERY_SECONDS
        while True:
            try:
                reply = self._app.raw(method, path, query, body=body)
            except http.client.IncompleteRead as error:
                reply = Reply(503, {}, str(error).encode())
            if reply.status != 503 or time.monotonic() >= deadline:
                assert reply.status in statuses, f"{method} {path}?{query}: {reply.status} {reply.body[:300]!r}"
                return reply
            time.sleep(0.1)


def _differences(ledger: Ledger, found: Mapping[str, State]) -> list[str]:
    return [
        f"bucket {name} is {'there' if found.get(name) else 'not there'}"
        for name in sorted(ledger.keys() | found.keys())
        if found.get(name) not in ledger.allowed(name)
    ]
