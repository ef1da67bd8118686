"""Measures storing, indexing and filtering small JSON objects with twelve metadata fields.

The synthetic corpus and the query with four conditions are modeled on the upstream project's.
"""

from __future__ import annotations

import json
import random
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from benchmarks.bench.target import Target
from benchmarks.limits.memory import NodeMemory
from benchmarks.search_cost.archives import Small, packed_before, send_all
from benchmarks.search_cost.questions import HEADING, ask, load_average, search, step
from benchmarks.search_cost.texts import make_index
from tests.support.node_process import RunningNode

BUCKET: Final = "advisories"
ECOSYSTEMS: Final = [f"ecosystem-{number}" for number in range(20)]
SEVERITIES: Final = ("none", "low", "medium", "high", "critical")
LICENCES: Final = ("MIT", "Apache-2.0", "GPL-3.0", "BSD-3-Clause", "none")
FIELDS: Final = {"published": "date", "score": "number"}
"""The fields by which results can be sorted."""


def objects(count: int) -> Iterator[Small]:
    chance = random.Random(count)
    for number in range(count):
        fields = {
            "reviewed": chance.choice(("true", "false")),
            "withdrawn": "true" if chance.random() < 0.1 else "false",
            "ecosystem": chance.choice(ECOSYSTEMS),
            "severity": chance.choice(SEVERITIES),
            "score": f"{chance.uniform(0, 10):.1f}",
            "published": f"20{chance.randint(10, 26)}-{chance.randint(1, 12):02}-{chance.randint(1, 28):02}",
            "package": f"package-{chance.randrange(100_000)}",
            "source": f"source-{chance.randrange(8)}",
            "versions": str(chance.randrange(200)),
            "aliases": f"CVE-{chance.randrange(1_000_000)}",
            "licence": chance.choice(LICENCES),
            "batch": str(number // 1_000),
        }
        yield Small(f"{number % 1_000:03}/{number:07}.json", json.dumps(fields).encode(), fields)


def measure(node: RunningNode, target: Target, count: int, questions: int, directory: Path) -> None:
    archives = packed_before(objects(count), directory)
    replace(target, bucket=BUCKET).make_bucket()
    memory = NodeMemory(node.pid)
    memory.reset()
    step(target, f"{count:,} objects are stored", count, lambda: send_all(node, BUCKET, archives))
    step(target, "and indexed", count, lambda: make_index(target, BUCKET, fields=FIELDS, fields_only=True))
    print(f"largest processes: {', '.join(f'{name} {mib:.0f} MiB' for name, mib in memory.peaks_mib().items())}")
    print(f"{target.cost(memory=True).pss_mib:.0f} MiB in all\n\n{count:,} objects, {load_average()}\n\n{HEADING}")
    chance = random.Random(1)

    def four_conditions() -> dict[str, Any]:
        return {
            "reviewed": "true",
            "withdrawn": "false",
            "ecosystem": chance.choice(ECOSYSTEMS),
            "severity": {"$in": chance.sample(SEVERITIES, 3)},
        }

    def asked(**more: Any) -> int:
        return len(search(target, BUCKET, {"filter": four_conditions(), "limit": 4, **more})["hits"])

    ask("four conditions, 4 objects by their keys", target, asked, questions)
    ask("the newest 4", target, lambda: asked(order_by="published", descending=True), questions)
    ask("the 50 of the highest score", target, lambda: asked(order_by="score", descending=True, limit=50), questions)
    step(target, "indexed again with their words", count, lambda: make_index(target, BUCKET, fields=FIELDS))
