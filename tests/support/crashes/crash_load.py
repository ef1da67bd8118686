"""A seeded S3 workload of writes, overwrites, deletes and reads that records the responses in a ledger.

`violations` collects responses that are never valid: a 500, a 503 without Retry-After, or data that was never written.
"""

from __future__ import annotations

import base64
import hashlib
import http.client
import random
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from xml.sax.saxutils import escape

from tests.support.crashes.crash_ledger import Ledger, Outcome, State, VersionLedger
from tests.support.requests.client_threads import ClientThreads
from tests.support.s3_node import App, Reply

PLAIN = "plain"
VERSIONED = "versioned"
KEYS = [f"key-{number:02}" for number in range(40)]
VERSIONED_KEYS = [f"versioned-{number:02}" for number in range(12)]
PART_BYTES = 5 << 20
SOURCE = "source"
"""Never overwritten: what copies are made of."""

PAUSE_SECONDS = 0.05
MAX_VIOLATIONS = 20


def content(name: str, size: int) -> bytes:
    return hashlib.shake_128(name.encode()).digest(size)


def digest_of(body: bytes) -> str:
    return hashlib.sha256(body).hexdigest()


SOURCE_BODY = content(SOURCE, PART_BYTES)


class NoAnswer(Exception):
    """The connection failed before the whole answer was there."""


@dataclass
class Ledgers:
    """What is known of a node over all rounds."""

    plain: Ledger = field(default_factory=Ledger)
    versions: VersionLedger = field(default_factory=VersionLedger)
    buckets: Ledger = field(default_factory=Ledger)
    """Never settled: the outbox may finish an unanswered creation much later."""


@dataclass(frozen=True, slots=True)
class LoadResponse:
    """One request as its client saw it. `status` is 0 where no whole answer came; times are `time.monotonic()`."""

    what: str
    status: int
    began: float
    ended: float
    error: str = ""
    """What a 5xx said, or why there was no answer."""


class Load(ClientThreads):
    """Runs `writers` threads from `start` to `stop`."""

    def __init__(
        self,
        app: App,
        ledgers: Ledgers,
        seed: str,
        *,
        writers: int = 16,
        reads: int = 12,
        pause_seconds: float = 0.0,
    ) -> None:
        """`reads`: their weight beside 88 of all else. `pause_seconds`: of each writer, between its steps."""
        super().__init__(seed, writers)
        self.app = app
        self.ledgers = ledgers
        self.reads = reads
        self._pause_seconds = pause_seconds
        self.timeline: list[LoadResponse] = []

    def _work(self, seed: str) -> None:
        chance = random.Random(seed)
        writer = self._writer(chance, seed)
        while not self._stop.wait(self._pause_seconds):
            try:
                writer.step()
            except NoAnswer:
                self._stop.wait(PAUSE_SECONDS)
            except Exception as error:
                self.complain(f"{type(error).__name__}: {error}")

    def _writer(self, chance: random.Random, name: str) -> Writer:
        return _Writer(self, chance, name)

    def note(self, what: str, reply: Reply | None, began: float, error: str = "") -> None:
        status = reply.status if reply else 0
        if reply and status >= 500:
            error = reply.body[:400].decode(errors="replace")
        with self._lock:
            self.answers[f"{what} {status or 'no answer'}"] += 1
            self.timeline.append(LoadResponse(what, status, began, time.monotonic(), error))
        if reply is None:
            return
        if reply.status == 503 and "retry-after" not in reply.headers:
            self.complain(f"{what}: 503 without Retry-After")
        if reply.status >= 500 and reply.status not in (503, 507):
            self.complain(f"{what}: {reply.status} {reply.body[:200]!r}")

    def complain(self, text: str) -> None:
        with self._lock:
            if len(self.violations) < MAX_VIOLATIONS:
                self.violations.append(text)


class Writer:
    """One thread's requests: `steps` with how often each is drawn."""

    steps: list[tuple[Callable[[], None], int]]

    def __init__(self, load: Load, chance: random.Random, name: str) -> None:
        self._app = load.app
        self._note = load.note
        self._complain = load.complain
        self._chance = chance
        self._name = name
        self._count = 0

    def step(self) -> None:
        steps, weights = zip(*self.steps, strict=True)
        self._chance.choices(steps, weights)[0]()

    def _ask(self, what: str, method: str, path: str, query: str = "", **more: object) -> Reply:
        """Raises NoAnswer."""
        began = time.monotonic()
        try:
            reply = self._app.raw(method, path, query, **more)  # type: ignore[arg-type]
        except (OSError, http.client.HTTPException) as error:
            self._note(what, None, began, repr(error))
            raise NoAnswer(str(error)) from error
        self._note(what, reply, began)
        return reply


class _Writer(Writer):
    def __init__(self, load: Load, chance: random.Random, name: str) -> None:
        super().__init__(load, chance, name)
        self._ledgers = load.ledgers
        self.steps = [
            (self._put_small, 28),
            (self._put_sharded, 16),
            (self._put_version, 10),
            (self._delete, 12),
            (self._delete_several, 4),
            (self._delete_version, 3),
            (self._copy, 8),
            (self._multipart, 5),
            (self._bucket, 2),
            (self._read, load.reads),
        ]

    def _write(self, ledger: Ledger, key: str, state: State, request: Callable[[], Reply]) -> Outcome:
        attempt = ledger.begin(key, state)
        outcome = Outcome.UNKNOWN
        try:
            outcome = outcome_of(request())
        finally:
            ledger.end(attempt, outcome)
        return outcome

    def _body(self, low: int, high: int) -> bytes:
        self._count += 1
        return content(f"{self._name}/{self._count}", self._chance.randint(low, high))

    def _put(self, key: str, body: bytes) -> None:
        self._write(
            self._ledgers.plain,
            key,
            digest_of(body),
            lambda: self._ask("put", "PUT", f"/{PLAIN}/{key}", body=body),
        )

    def _put_small(self) -> None:
        self._put(self._chance.choice(KEYS), self._body(1, 60_000))

    def _put_sharded(self) -> None:
        self._put(self._chance.choice(KEYS), self._body(70_000, 2_500_000))

    def _put_version(self) -> None:
        key, body = self._chance.choice(VERSIONED_KEYS), self._body(1, 150_000)
        self._change_version("put version", "PUT", key, digest_of(body), body)

    def _delete_version(self) -> None:
        """Puts a marker on top; what it hides stays."""
        self._change_version("delete version", "DELETE", self._chance.choice(VERSIONED_KEYS), None, b"")

    def _change_version(self, what: str, method: str, key: str, state: State, body: bytes) -> None:
        versions = self._ledgers.versions
        try:
            reply = self._ask(what, method, f"/{VERSIONED}/{key}", body=body)
        except NoAnswer:
            versions.unknown(key, state)
            raise
        match outcome_of(reply):
            case Outcome.ACKNOWLEDGED:
                versions.acknowledged(key, reply.headers["x-amz-version-id"], state)
            case Outcome.UNKNOWN:
                versions.unknown(key, state)

    def _delete(self) -> None:
        key = self._chance.choice(KEYS)
        self._write(self._ledgers.plain, key, None, lambda: self._ask("delete", "DELETE", f"/{PLAIN}/{key}"))

    def _delete_several(self) -> None:
        keys = self._chance.sample(KEYS, 3)
        named = "".join(f"<Object><Key>{escape(key)}</Key></Object>" for key in keys)
        body = f"<Delete>{named}</Delete>".encode()
        ledger = self._ledgers.plain
        attempts = [ledger.begin(key, None) for key in keys]
        done: set[str | None] = set()
        try:
            md5 = base64.b64encode(hashlib.md5(body).digest()).decode()
            reply = self._ask("delete several", "POST", f"/{PLAIN}", "delete", body=body, headers={"Content-MD5": md5})
            if reply.status == 200:
                done = {each.findtext("Key") for each in reply.xml.iter("Deleted")}
        finally:
            for attempt in attempts:
                ledger.end(attempt, Outcome.ACKNOWLEDGED if attempt.key in done else Outcome.UNKNOWN)

    def _copy(self) -> None:
        key = self._chance.choice(KEYS)
        headers = {"x-amz-copy-source": f"/{PLAIN}/{SOURCE}"}
        self._write(
            self._ledgers.plain,
            key,
            digest_of(SOURCE_BODY),
            lambda: self._ask("copy", "PUT", f"/{PLAIN}/{key}", headers=headers),
        )

    def _multipart(self) -> None:
        """Two parts, the first one sometimes a copy; sometimes aborted, sometimes left behind."""
        path = f"/{PLAIN}/{self._chance.choice(KEYS)}"
        begun = self._ask("create upload", "POST", path, "uploads")
        if outcome_of(begun) is not Outcome.ACKNOWLEDGED:
            return
        upload = begun.xml.findtext("UploadId")
        copies = self._chance.random() < 0.4
        first = SOURCE_BODY if copies else self._body(PART_BYTES, PART_BYTES)
        bodies = [first, self._body(1, 300_000)]
        etags = []
        for number, body in enumerate(bodies, 1):
            etag = self._part(path, f"partNumber={number}&uploadId={upload}", body, copies=copies and number == 1)
            if not etag:
                return
            etags.append(etag)
        match self._chance.choices(("complete", "abort", "leave"), (8, 1, 1))[0]:
            case "complete":
                self._complete(path, f"uploadId={upload}", etags, digest_of(b"".join(bodies)))
            case "abort":
                self._ask("abort upload", "DELETE", path, f"uploadId={upload}")

    def _part(self, path: str, query: str, body: bytes, *, copies: bool) -> str:
        """The part's ETag, "" where it was not acknowledged."""
        if copies:
            reply = self._ask("copy part", "PUT", path, query, headers={"x-amz-copy-source": f"/{PLAIN}/{SOURCE}"})
        else:
            reply = self._ask("put part", "PUT", path, query, body=body)
        if outcome_of(reply) is not Outcome.ACKNOWLEDGED:
            return ""
        return (reply.xml.findtext("ETag") or "") if copies else reply.headers["etag"]

    def _complete(self, path: str, query: str, etags: list[str], digest: str) -> None:
        parts = "".join(
            f"<Part><PartNumber>{number}</PartNumber><ETag>{escape(etag)}</ETag></Part>"
            for number, etag in enumerate(etags, 1)
        )
        body = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
        key = path.rpartition("/")[2]
        self._write(
            self._ledgers.plain, key, digest, lambda: self._ask("complete upload", "POST", path, query, body=body)
        )

    def _bucket(self) -> None:
        """A bucket's short life: names are never used twice."""
        self._count += 1
        name = "b-" + hashlib.sha256(f"{self._name}/{self._count}".encode()).hexdigest()[:24]
        ledger = self._ledgers.buckets
        made = self._write(ledger, name, "there", lambda: self._ask("create bucket", "PUT", f"/{name}"))
        if made is Outcome.ACKNOWLEDGED and self._chance.random() < 0.7:
            self._write(ledger, name, None, lambda: self._ask("delete bucket", "DELETE", f"/{name}"))

    def _read(self) -> None:
        key, ledger = self._chance.choice(KEYS), self._ledgers.plain
        began = ledger.now()
        reply = self._ask("read", "GET", f"/{PLAIN}/{key}")
        if reply.status not in (200, 404):
            return
        state = digest_of(reply.body) if reply.status == 200 else None
        if state not in ledger.allowed(key, began):
            self._complain(f"a read of {key} found {state or 'nothing'} ({len(reply.body)} bytes)")


def outcome_of(reply: Reply) -> Outcome:
    if 200 <= reply.status < 300 and b"<Error>" not in reply.body[:1000]:
        return Outcome.ACKNOWLEDGED
    return Outcome.REFUSED if 400 <= reply.status < 500 else Outcome.UNKNOWN
