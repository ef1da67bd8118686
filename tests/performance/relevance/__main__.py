"""How good the best hits of a search are, beside BM25 over the same words: nDCG@10 over the Cranfield collection.

    python -m tests.performance.relevance [--source REPOSITORY]

The first run fetches the collection with git. Questions are whole sentences, so few documents have all of their words.
"""

from __future__ import annotations

import argparse
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from statistics import mean
from typing import Final

from dataplane.indexes.analysis_v1 import fold, words
from dataplane.indexes.query_tree import MAX_TERMS
from tests.performance.bench.started import target_of
from tests.performance.bench.target import Target
from tests.performance.relevance.cranfield import SOURCE, Collection, fetched
from tests.performance.relevance.ranking import Bm25, ndcg
from tests.performance.search_cost.archives import Small, store
from tests.performance.search_cost.questions import search
from tests.performance.search_cost.texts import make_index
from tests.support.node_process import running_node

BUCKET: Final = "cranfield"
BEST: Final = 10


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--source", default=SOURCE, help="a git repository with the collection, or a copy of it")
    collection = fetched(parser.parse_args().source)
    bm25 = Bm25({name: _words(text) for name, text in collection.documents.items()})
    print("| | nDCG@10 |\n|---|--:|")
    _line("BM25", collection, lambda asked: bm25.best(asked, BEST))
    with tempfile.TemporaryDirectory(prefix="anvil-relevance-") as made:
        directory = Path(made)
        directory.chmod(0o755)
        with running_node(directory) as node:
            target = replace(target_of(node, BUCKET, disposable=True), bucket=BUCKET)
            target.make_bucket()
            store(
                node, BUCKET, (Small(f"{name}.txt", text.encode(), {}) for name, text in collection.documents.items())
            )
            make_index(target, BUCKET)
            _line("any_word", collection, lambda asked: _found(target, " ".join(asked), any_word=True))
            _line("all words", collection, lambda asked: _found(target, " ".join(asked[:MAX_TERMS]), any_word=False))


def _found(target: Target, text: str, *, any_word: bool) -> list[str]:
    page = search(target, BUCKET, {"text": text, "any_word": any_word, "limit": BEST})
    return [hit["key"].removesuffix(".txt") for hit in page["hits"]]


def _words(text: str) -> list[str]:
    return [word.text for word in words(fold(text))]


def _line(name: str, collection: Collection, ask: Callable[[Sequence[str]], list[str]]) -> None:
    """`ask`: the best documents for some words."""
    gains = [
        ndcg(ask([*dict.fromkeys(_words(text))]), collection.relevant[question])
        for question, text in collection.questions.items()
    ]
    print(f"| {name} | {mean(gains):.3f} |", flush=True)


if __name__ == "__main__":
    main()
