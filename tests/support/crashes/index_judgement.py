"""Compares each document of a text index with the current objects of its bucket."""

from __future__ import annotations

from collections.abc import Iterator

from dataplane.contracts.storage import Encryption
from dataplane.crypto.content_keys import ContentKeys
from dataplane.search.model.text_cipher import TextCipher
from tests.support.crashes.crash_judgement import Judge
from tests.support.crashes.crash_load import Ledgers
from tests.support.metadata import rows
from tests.support.s3_node import App
from tests.support.text_search import hits, state

COMPARED = 60_000
"""Characters of each document: so many are surely kept."""

DOCUMENTS = """
    SELECT key, body, encryption_key_id, wrapped_key FROM index_document d
    JOIN text_index t ON t.id = d.index_id AND t.active = d.generation
    WHERE bucket_id = %s AND body IS NOT NULL
    """

REMAINS = """
    SELECT index_id, generation, count(*)
    FROM (SELECT index_id, generation FROM index_document UNION ALL SELECT index_id, generation FROM index_passage) d
    WHERE NOT EXISTS (SELECT FROM text_index t WHERE t.id = d.index_id AND t.active = d.generation) GROUP BY 1, 2
    """


class IndexJudge:
    """`word` is in every document."""

    def __init__(self, app: App, global_url: str, regional_url: str, word: str, keys: ContentKeys) -> None:
        self._keys = keys
        self._app = app
        self._global_url = global_url
        self._regional_url = regional_url
        self._word = word
        self._s3 = Judge(app, Ledgers())

    def contradictions(self, bucket: str) -> Iterator[str]:
        """While nobody writes; objects that are no text have a content encoding."""
        definition = state(self._app, bucket)
        there = {
            key: found
            for key, found in self._objects(bucket).items()
            if key.startswith(definition["prefix"]) and key.endswith(definition["suffix"])
        }
        found = {hit["key"]: hit["etag"] for hit in hits(self._app, bucket, self._word)}  # waits for the index
        yield from _differences(f"{bucket} is searched", {key: etag for key, (etag, _) in there.items()}, found)
        [(bucket_id,)] = rows(self._global_url, "SELECT id FROM control_bucket WHERE name = %s", [bucket])
        kept = {
            key: TextCipher(self._keys.cipher(Encryption(key_id, wrapped_key))).open(body)[:COMPARED]
            for key, body, key_id, wrapped_key in rows(self._regional_url, DOCUMENTS, [bucket_id])
        }
        yield from _differences(f"{bucket} is indexed", {key: text for key, (_, text) in there.items()}, kept)

    def _objects(self, bucket: str) -> dict[str, tuple[str, str]]:
        """ETag and text of each."""
        pages = self._s3.pages(bucket, "list-type=2", "Contents", ("continuation-token", "NextContinuationToken"))
        found = {}
        for key in (each.findtext("Key", "") for each in pages):
            reply = self._s3.asked("GET", f"/{bucket}/{key}")
            if "content-encoding" not in reply.headers:
                found[key] = reply.headers["etag"].strip('"'), reply.body[:COMPARED].decode()
        return found


def _differences(what: str, expected: dict[str, str], found: dict[str, str]) -> Iterator[str]:
    for key in sorted(expected.keys() | found.keys()):
        if expected.get(key) != found.get(key):
            yield f"{what}: {key} is {found.get(key, 'missing')[:60]}, not {expected.get(key, 'missing')[:60]}"
