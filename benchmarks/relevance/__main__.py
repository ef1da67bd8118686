"""Compares Anvil's search ranking with BM25 by nDCG@10 on the Cranfield collection.

    python -m benchmarks.relevance [--source REPOSITORY] [--before CHECKOUT]

The first run fetches the collection with git. Queries are whole sentences, so few documents contain all their words.
"""

from __future__ import annotations

import argparse
import tempfile
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from statistics import mean
from typing import Final

from benchmarks.bench.target import Target
from benchmarks.relevance.cranfield import SOURCE, Collection, fetched
from benchmarks.relevance.ranking import Bm25, ndcg
from benchmarks.search_cost.archives import Small, store
from benchmarks.search_cost.index_size import index_mib
from benchmarks.search_cost.questions import HEADING, load_average, search, search_in_turns
from benchmarks.search_cost.texts import make_index
from benchmarks.workloads.versions import running_versions
from dataplane.search.model.analysis import tokens
from dataplane.search.model.query_tree import MAX_TERMS

BUCKET: Final = "cranfield"
BEST: Final = 10


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--source", default=SOURCE, help="a git repository with the collection, or a copy of it")
    parser.add_argument("--before", type=Path, help="a checkout of another version, with its .venv, to compare with")
    given = parser.parse_args()
    collection = fetched(given.source)
    objects = [Small(f"{name}.txt", text.encode(), {}) for name, text in collection.documents.items()]
    bm25 = Bm25({name: _words(text) for name, text in collection.documents.items()})
    print("| | nDCG@10 |\n|---|--:|")
    _line("BM25", collection, lambda asked: bm25.best(asked, BEST))
    with tempfile.TemporaryDirectory(prefix="anvil-relevance-") as made:
        directory = Path(made)
        directory.chmod(0o755)
        with running_versions(directory, given.before, 1) as versions:
            for version in versions:
                version.s3.create_bucket(Bucket=BUCKET)
                store(version.node, BUCKET, objects)
                make_index(version.target, BUCKET)
                _line(f"any_word ({version.name})", collection, partial(_found, version.target, any_word=True))
                _line(f"all words ({version.name})", collection, partial(_found, version.target, any_word=False))
            print(f"\n{load_average()}\n\n{HEADING}")
            queries = [_query(_words(text), any_word=True) for text in collection.questions.values()]
            search_in_turns("any_word", versions, BUCKET, queries)
            for version in versions:
                print(f"\n{version.name}: the index has {index_mib(version.node):.1f} MiB.")


def _query(words: Sequence[str], *, any_word: bool) -> dict[str, object]:
    return {"text": " ".join(words if any_word else words[:MAX_TERMS]), "any_word": any_word, "limit": BEST}


def _found(target: Target, words: Sequence[str], *, any_word: bool) -> list[str]:
    page = search(target, BUCKET, _query(words, any_word=any_word))
    return [hit["key"].removesuffix(".txt") for hit in page["hits"]]


def _words(text: str) -> list[str]:
    return [word.text for word in tokens(text)]


def _line(name: str, collection: Collection, ask: Callable[[Sequence[str]], list[str]]) -> None:
    """Print the mean nDCG of `ask`, which returns the top documents for a list of words."""
    gains = [
        ndcg(ask([*dict.fromkeys(_words(text))]), collection.relevant[question])
        for question, text in collection.questions.items()
    ]
    print(f"| {name} | {mean(gains):.3f} |", flush=True)


if __name__ == "__main__":
    main()
