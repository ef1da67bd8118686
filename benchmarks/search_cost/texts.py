"""Measures full-text search over many documents in buckets of very different sizes.

Seed documents are uploaded and indexed normally. The rest are copied from them in the database, with new keys,
timestamps and buckets, because a million PUTs would take hours.
"""

from __future__ import annotations

import json
import random
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import accumulate
from typing import Final

import psycopg
from psycopg import sql

from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE, running_socket_dir, socket_url
from benchmarks.bench.target import Target
from benchmarks.search_cost.archives import Small, store
from benchmarks.search_cost.index_size import index_mib
from benchmarks.search_cost.questions import HEADING, load_average, search_in_turns, step
from benchmarks.workloads.versions import Version
from tests.support.node_process import RunningNode
from tests.support.waiting import wait_until

SEEDS: Final = "seeds"
BUCKETS: Final = 100
SMALL: Final = 3_000
"""The number of documents in the small bucket that is searched."""
VOCABULARY: Final = 50_000
EVERYWHERE: Final = "everywhere"
BUILD_SECONDS: Final = 7200.0
RARE, USUAL = 20_000, 100
"""The frequency ranks of a rare and a common word."""

# Copy n of seed s is document n * (number of seeds) + s in its bucket, and is n hours older than the seed.
COPY_OBJECTS: Final = """
    INSERT INTO object_version (bucket_id, key, created, {columns})
    SELECT %(bucket_id)s, n || '-' || key, created - n * interval '1 hour', {columns}
    FROM object_version, generate_series(0, %(count)s / %(seeds)s) n
    WHERE bucket_id = %(seed_bucket)s AND n * %(seeds)s + left(key, 7)::int < %(count)s
    """

COPY_DOCUMENTS: Final = """
    INSERT INTO index_document (index_id, generation, key, written, words, {columns})
    SELECT %(index_id)s, %(generation)s, n || '-' || key, written - n * interval '1 hour',
        array_to_tsvector(ARRAY[%(label)s]) || ts_delete(words, %(seed_label)s), {columns}
    FROM index_document, generate_series(0, %(count)s / %(seeds)s) n
    WHERE index_id = %(seed_index)s AND n * %(seeds)s + left(key, 7)::int < %(count)s
    """

COPY_KEY: Final = """
    UPDATE text_index SET wrapped_key = (SELECT wrapped_key FROM text_index WHERE id = %(seed_index)s)
    WHERE id = %(index_id)s
    """

QUICK: Final = """
    SET synchronous_commit = off;
    SET maintenance_work_mem = '512MB';
    SET max_parallel_maintenance_workers = 1
    """

SET_BY_COPIES: Final = {
    "object_version": ("id", "bucket_id", "key", "created"),
    "index_document": ("index_id", "generation", "key", "written", "words"),
}


class Texts:
    """Generates reproducible texts with Zipf-distributed words. Every text also contains `EVERYWHERE`."""

    def __init__(self, seed: int) -> None:
        self._chance = random.Random(seed)
        self._weights = list(accumulate(1 / rank for rank in range(1, VOCABULARY + 1)))

    def some(self, count: int) -> Iterator[Small]:
        for number in range(count):
            ranks = self._chance.choices(range(VOCABULARY), cum_weights=self._weights, k=self._chance.randint(20, 80))
            text = " ".join([EVERYWHERE, *map(word, ranks)])
            yield Small(f"{number:07}.txt", text.encode(), {})


def word(rank: int) -> str:
    return f"w{rank}"


def sizes(documents: int) -> list[int]:
    """Return the buckets' document counts in descending order, followed by `SMALL`."""
    whole = sum(1 / number for number in range(1, BUCKETS + 1))
    return [int(documents / number / whole) for number in range(1, BUCKETS + 1)] + [SMALL]


def measure(versions: Sequence[Version], documents: int, seeds: int, questions: int) -> None:
    counts = [count for count in sizes(documents) if count]
    made = f"{sum(counts):,} copies are made in the database"
    for version in versions:
        index_seeds(version.node, version.target, seeds)
        print(f"{version.name}: their index has {index_mib(version.node):.1f} MiB.")
        step(version.target, made, sum(counts), partial(multiply, version.node, version.target, counts, seeds))
    print(f"\n{sum(counts):,} documents in {len(counts)} buckets, {load_average()}\n\n{HEADING}")
    chance = random.Random(documents)

    def near(rank: int) -> str:
        return word(int(rank * chance.uniform(0.8, 1.2)))

    wanted = {
        "a rare word": lambda: near(RARE),
        "a usual word": lambda: near(USUAL),
        "a word in every document": lambda: EVERYWHERE,
        "two words": lambda: f"{near(USUAL)} {near(USUAL)}",
        "a rare and a usual word": lambda: f"{near(RARE)} {near(USUAL)}",
        "the beginning of a word": lambda: f"{near(USUAL * 10)}*",
        "a phrase": lambda: f'"{word(chance.randrange(5))} {word(chance.randrange(5))}"',
    }
    sentence = " ".join([EVERYWHERE, *map(word, range(6))])
    for bucket, count in ((bucket_name(0), counts[0]), (bucket_name(len(counts) - 1), counts[-1])):
        for name, text in wanted.items():
            queries = [{"text": text(), "limit": 10} for _ in range(questions)]
            search_in_turns(f"{name}, in a bucket of {count:,}", versions, bucket, queries)
        sentences = (" ".join([sentence, *map(near, (USUAL, USUAL * 3, USUAL * 10, RARE))]) for _ in range(questions))
        queries = [{"text": text, "any_word": True, "limit": 10} for text in sentences]
        search_in_turns(f"a question of eleven words, in a bucket of {count:,}", versions, bucket, queries)


def index_seeds(node: RunningNode, target: Target, seeds: int) -> None:
    """Upload and index the seed documents through the node's API."""
    replace(target, bucket=SEEDS).make_bucket()
    step(target, f"{seeds:,} documents are stored", seeds, lambda: store(node, SEEDS, Texts(seeds).some(seeds)))
    step(target, "and indexed", seeds, lambda: make_index(target, SEEDS))


def make_index(target: Target, *names: str, **definition: object) -> None:
    """Create an index on each named bucket, and wait until all are ready."""
    body = json.dumps(definition).encode()
    for name in names:
        status, answer = replace(target, bucket=name).call("PUT", query={"searchIndex": ""}, body=body)
        assert status == 200, answer
    for name in names:
        # Poll slowly, because each request adds to the measured CPU time.
        wait_until(
            partial(is_ready, replace(target, bucket=name)), "the index is built", BUILD_SECONDS, pause_seconds=1
        )


def is_ready(target: Target) -> bool:
    _, answer = target.call("GET", query={"searchIndex": ""})
    return bool(json.loads(answer)["state"] == "ready")


def bucket_name(number: int) -> str:
    return f"texts-{number}"


def multiply(node: RunningNode, target: Target, counts: list[int], seeds: int) -> None:
    names = [bucket_name(number) for number in range(len(counts))]
    for name in names:
        replace(target, bucket=name).make_bucket()
    make_index(target, *names)
    sockets = running_socket_dir(node.storage[0] / "postgres")
    assert sockets is not None
    with psycopg.connect(socket_url(sockets, GLOBAL_DATABASE)) as connection:
        ids = dict(connection.execute("SELECT name, id FROM control_bucket").fetchall())
    with psycopg.connect(socket_url(sockets, REGIONAL_DATABASE), autocommit=True) as connection:
        found = connection.execute("SELECT bucket_id, id, greatest(generation, building) FROM text_index").fetchall()
        indexes = {bucket_id: (index_id, generation) for bucket_id, index_id, generation in found}
        seed_index, seed_generation = indexes[ids[SEEDS]]
        objects, documents = copies(connection, COPY_OBJECTS), copies(connection, COPY_DOCUMENTS)
        connection.execute(QUICK)
        # Rebuilding the word index is ten times faster than inserting a million documents into it.
        [definition] = connection.execute("SELECT pg_get_indexdef('index_document_words'::regclass)").fetchone() or ()
        connection.execute("DROP INDEX index_document_words")
        for number, count in enumerate(counts):
            bucket_id = ids[bucket_name(number)]
            index_id, generation = indexes[bucket_id]
            given = {
                "bucket_id": bucket_id,
                "index_id": index_id,
                "generation": generation,
                "seed_bucket": ids[SEEDS],
                "seed_index": seed_index,
                "count": count,
                "seeds": seeds,
                "seed_label": f"§{seed_index}.{seed_generation}",
                "label": f"§{index_id}.{generation}",
            }
            connection.execute(COPY_KEY, given)
            connection.execute(objects, given)
            connection.execute(documents, given)
        connection.execute(definition)
        connection.execute("VACUUM ANALYZE object_version")
        connection.execute("VACUUM ANALYZE index_document")


def copies(connection: psycopg.Connection, statement: str) -> sql.Composed:
    """Return `statement` with `{columns}` replaced by the columns that are copied unchanged."""
    table = statement.split()[2]
    names = connection.execute(
        "SELECT column_name FROM information_schema.columns WHERE table_name = %s AND is_generated = 'NEVER' "
        "AND column_name <> ALL (%s) ORDER BY ordinal_position",
        [table, list(SET_BY_COPIES[table])],
    )
    columns = sql.SQL(", ").join(sql.Identifier(name) for (name,) in names)
    return sql.SQL(statement).format(columns=columns)  # type: ignore[arg-type]
