"""An S3 workload of all operations that can change a text index. Each document contains the word `every`.

It keeps no ledger, because other tests cover the durability of acknowledged writes.
"""

from __future__ import annotations

import json
import random
from typing import Final

from tests.support.crashes.crash_ledger import Outcome
from tests.support.crashes.crash_load import Ledgers, Load, Writer, outcome_of
from tests.support.s3_node import App

PLAIN: Final = "documents"
VERSIONED: Final = "histories"
SHORT_LIVED: Final = "short-lived"
"""Removed with all that is in it, and made again."""
BUCKETS: Final = PLAIN, VERSIONED, SHORT_LIVED
BRIEF: Final = "brief/"
"""What lies there expires after a day."""
KEYS: Final = [f"{folder}{number:02}.txt" for folder in ("", "a/", "a/b/", BRIEF) for number in range(15)]
_LIFECYCLE: Final = f"""<LifecycleConfiguration><Rule><ID>brief</ID><Status>Enabled</Status>
    <Filter><Prefix>{BRIEF}</Prefix></Filter><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>"""
_VERSIONING: Final = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
_WORDS: Final = [f"word{number}" for number in range(50)]


def prepare(app: App) -> None:
    """The buckets of the load, with their rules and indexes."""
    for bucket in BUCKETS:
        requests = [("", b""), ("searchIndex", b"{}")]
        if bucket != SHORT_LIVED:
            requests.append(("lifecycle", _LIFECYCLE.encode()))
        if bucket == VERSIONED:
            requests.append(("versioning", _VERSIONING))
        for query, body in requests:
            reply = app.raw("PUT", f"/{bucket}", query, body=body)
            assert reply.status == 200, reply.body


class SearchLoad(Load):
    def __init__(self, app: App, seed: str, *, writers: int, pause_seconds: float = 0.0) -> None:
        super().__init__(app, Ledgers(), seed, writers=writers, pause_seconds=pause_seconds)

    def _writer(self, chance: random.Random, name: str) -> Writer:
        return _DocumentWriter(self, chance, name)


class _DocumentWriter(Writer):
    def __init__(self, load: Load, chance: random.Random, name: str) -> None:
        super().__init__(load, chance, name)
        self.steps = [
            (self._put, 50),
            (self._put_large, 3),
            (self._delete, 14),
            (self._delete_several, 4),
            (self._delete_version, 8),
            (self._copy, 8),
            (self._claim_compression, 4),
            (self._build_again, 1),
            (self._replace_bucket, 2),
        ]

    def _path(self) -> str:
        return f"/{self._chance.choice(BUCKETS)}/{self._chance.choice(KEYS)}"

    def _text(self, words: int) -> bytes:
        """What comes first tells one document from all others."""
        self._count += 1
        name = f"{self._name}/{self._count}".encode().hex()
        return " ".join([f"n{name}", "every", *self._chance.choices(_WORDS, k=words)]).encode()

    def _put(self) -> None:
        self._ask("put", "PUT", self._path(), body=self._text(self._chance.randint(0, 300)))

    def _put_large(self) -> None:
        """Some with more than an index looks at."""
        self._ask("put large", "PUT", self._path(), body=self._text(self._chance.randint(20_000, 200_000)))

    def _delete(self) -> None:
        self._ask("delete", "DELETE", self._path())

    def _delete_several(self) -> None:
        self._delete_keys(self._chance.choice(BUCKETS), [(key, "") for key in self._chance.sample(KEYS, 5)])

    def _delete_keys(self, bucket: str, versions: list[tuple[str, str]]) -> None:
        named = "".join(
            f"<Object><Key>{key}</Key>{version and f'<VersionId>{version}</VersionId>'}</Object>"
            for key, version in versions
        )
        self._ask("delete several", "POST", f"/{bucket}", "delete", body=f"<Delete>{named}</Delete>".encode())

    def _versions(self, bucket: str, prefix: str = "") -> list[tuple[str, str]]:
        listed = self._ask("list versions", "GET", f"/{bucket}", f"versions&prefix={prefix}")
        if listed.status != 200:
            return []
        found = [*listed.xml.findall("Version"), *listed.xml.findall("DeleteMarker")]
        return [(each.findtext("Key", ""), each.findtext("VersionId", "")) for each in found]

    def _delete_version(self) -> None:
        """What it hid is there again."""
        versions = self._versions(VERSIONED, self._chance.choice(KEYS))
        if versions:
            key, version = self._chance.choice(versions)
            self._ask("delete version", "DELETE", f"/{VERSIONED}/{key}", f"versionId={version}")

    def _copy(self) -> None:
        self._ask("copy", "PUT", self._path(), headers={"x-amz-copy-source": self._path()})

    def _claim_compression(self) -> None:
        """The same bytes, but no text any more."""
        path = self._path()
        headers = {"x-amz-copy-source": path, "x-amz-metadata-directive": "REPLACE", "Content-Encoding": "gzip"}
        self._ask("replace metadata", "PUT", path, headers=headers)

    def _build_again(self) -> None:
        """Sometimes by another definition."""
        bucket = self._chance.choice(BUCKETS)
        definition = self._chance.choice([{}, {}, {"prefix": "a/"}])
        self._ask("build index", "PUT", f"/{bucket}", "searchIndex", body=json.dumps(definition).encode())

    def _replace_bucket(self) -> None:
        """Others may write into it meanwhile: then it stays."""
        versions = self._versions(SHORT_LIVED)
        if versions:
            self._delete_keys(SHORT_LIVED, versions)
        removed = self._ask("delete bucket", "DELETE", f"/{SHORT_LIVED}")
        if outcome_of(removed) is Outcome.ACKNOWLEDGED or removed.status == 404:
            self._ask("create bucket", "PUT", f"/{SHORT_LIVED}")
            self._ask("build index", "PUT", f"/{SHORT_LIVED}", "searchIndex", body=b"{}")
