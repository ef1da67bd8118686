"""Measures metadata, full-text and vector searches, and the write overhead of an index.

    python -m benchmarks.search_cost [--parts texts,vectors] [--texts 1000000]

Latency is measured with one query at a time. CPU time covers all of the node's processes, including PostgreSQL. The
data is generated from a seed and deleted afterwards. Objects are uploaded in archives that the node extracts, and
vectors with PutVectors. Only `--seeds` texts are uploaded; the rest are copies made in the database.
"""

from __future__ import annotations

import argparse
import tempfile
from pathlib import Path

from benchmarks.bench.started import target_of
from benchmarks.search_cost import objects, texts, vectors, writes
from benchmarks.workloads.versions import running_versions
from tests.support.node_process import running_node

PARTS = ("objects", "texts", "vectors", "writes")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", default=",".join(PARTS), help=f"of {', '.join(PARTS)}")
    parser.add_argument("--objects", type=int, default=839_980, help="with twelve fields")
    parser.add_argument("--texts", type=int, default=1_000_000)
    parser.add_argument("--seeds", type=int, default=20_000, help="texts that are not copies")
    parser.add_argument("--vectors", type=int, default=200_000)
    parser.add_argument("--questions", type=int, default=100, help="of each kind")
    parser.add_argument("--before", type=Path, help="a checkout of another version, with its .venv, to compare with")
    parser.add_argument("--rounds", type=int, default=9, help="of writes, the versions in turns")
    parser.add_argument("--directory", type=Path, help="where the data goes: some 8 GB")
    given = parser.parse_args()
    for part in given.parts.split(","):
        with tempfile.TemporaryDirectory(prefix="anvil-search-", dir=given.directory) as made:
            directory = Path(made)
            directory.chmod(0o755)
            if part == "writes":
                writes.measure(directory, given.before, given.rounds)
                continue
            if part == "texts":
                with running_versions(directory, given.before, 1) as versions:
                    texts.measure(versions, given.texts, given.seeds, given.questions)
                continue
            with running_node(directory) as node:
                target = target_of(node, part, disposable=True)
                if part == "objects":
                    objects.measure(node, target, given.objects, given.questions, directory)
                else:
                    vectors.measure(node, target, given.vectors, given.questions)


if __name__ == "__main__":
    main()
