"""Searches long documents for random phrases, and fails unless 99 % are found with a snippet that shows them.

    python -m benchmarks.phrases [--phrases 200] [--seed 1] [--before CHECKOUT]

The documents are the Debian Reference in four languages, as text and as PDF. The phrases of a PDF are drawn from the
output of pdftotext. The run also reports the size of the index and the time of the queries.
"""

from __future__ import annotations

import argparse
import json
import random
import tempfile
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final

from benchmarks.phrases.books import Book, read_books
from benchmarks.phrases.sampling import draw_phrases, shows
from benchmarks.search_cost.index_size import index_mib
from benchmarks.search_cost.questions import HEADING, load_average, search, search_in_turns
from benchmarks.search_cost.texts import make_index
from benchmarks.workloads.versions import Version, running_versions

BUCKET: Final = "books"
REQUIRED_PERCENT: Final = 99


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--phrases", type=int, default=200, help="rounded up to the same number for each file")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--before", type=Path, help="a checkout of another version, with its .venv, to compare with")
    given = parser.parse_args()
    books, chance = [*read_books()], random.Random(given.seed)
    by_key = {book.key: draw_phrases(book.text, -(-given.phrases // len(books)), chance) for book in books}
    phrases = [phrase for drawn in by_key.values() for phrase in drawn]
    with tempfile.TemporaryDirectory(prefix="anvil-phrases-") as made:
        Path(made).chmod(0o755)
        with running_versions(Path(made), given.before, 1) as versions:
            for version in versions:
                _index(version, books)
                explain = version is versions[-1]
                found = sum(_count_found(version, key, drawn, explain=explain) for key, drawn in by_key.items())
                print(f"{version.name}: {found} of {len(phrases)} phrases were found with the right snippet.\n")
            print(f"{load_average()}\n\n{HEADING}")
            search_in_turns("a phrase", versions, BUCKET, [{"text": f'"{phrase}"'} for phrase in phrases])
            search_in_turns("its first word", versions, BUCKET, [{"text": phrase.split()[0]} for phrase in phrases])
    if 100 * found < REQUIRED_PERCENT * len(phrases):
        raise SystemExit(f"Fewer than {REQUIRED_PERCENT} % were found. The missed phrases are listed above.")


def _index(version: Version, books: Sequence[Book]) -> None:
    version.s3.create_bucket(Bucket=BUCKET)
    for book in books:
        version.s3.put_object(Bucket=BUCKET, Key=book.key, Body=book.data)
    cost = version.cost_of(partial(make_index, version.target, BUCKET))
    print(f"{version.name}: the index has {index_mib(version.node):.1f} MiB and took {cost.cpu_seconds:.0f} s of CPU.")
    _, state = replace(version.target, bucket=BUCKET).call("GET", query={"searchIndex": ""})
    for key, reason in json.loads(state)["failed"].items():
        print(f"  {key} is not fully indexed: {reason}")


def _count_found(version: Version, key: str, phrases: Sequence[str], *, explain: bool) -> int:
    found = 0
    for phrase in phrases:
        hits = search(version.target, BUCKET, {"text": f'"{phrase}"'})["hits"]
        snippet = next((hit.get("snippet", "") for hit in hits if hit["key"] == key), None)
        if snippet is not None and shows(snippet, phrase):
            found += 1
        elif explain:
            print(f"    {phrase!r} {'was not found' if snippet is None else f'is not in the snippet {snippet!r}'}")
    print(f"  {key}: {found} of {len(phrases)}", flush=True)
    return found


if __name__ == "__main__":
    main()
