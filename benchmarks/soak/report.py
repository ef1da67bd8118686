"""Evaluates a soak test's samples, and reports the result as text, Markdown and SVG."""

from __future__ import annotations

import platform
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from benchmarks.soak.judge import WARM_UP_SHARE, Point, Rule, Verdict, after_warm_up, judge_all, shown
from benchmarks.soak.plot import Panel, draw
from benchmarks.soak.recording import Record, series_of

KIB, MIB = 1 << 10, 1 << 20

RULES: Mapping[str, Rule] = {
    # The allocator retains freed memory in chunks, and each transfer holds a few segment buffers.
    "memory": Rule(0.05, 8 * MIB, "B"),
    "descriptors": Rule(0.10, 4, ""),
    "threads": Rule(0.10, 2, ""),
    "processes": Rule(0.10, 2, ""),
    "files/shards": Rule(0.10, 24, ""),
    "bytes/shards": Rule(0.10, 8 * MIB, "B"),
    "bytes/metrics page": Rule(0.10, 16 * KIB, "B"),
    "bytes/metrics files": Rule(0.10, MIB, "B"),
    "files/tmp": Rule(0.10, 24, ""),
    # PostgreSQL extends tables and their maps by several pages at a time.
    "table": Rule(0.10, 96 * KIB, "B"),
    "index": Rule(0.10, 96 * KIB, "B"),
    # These follow a sawtooth: a partition is dropped every minute, and each vacuum frees deleted inline objects.
    "table/journal": Rule(0.15, 256 * KIB, "B"),
    "index/journal": Rule(0.15, 128 * KIB, "B"),
    "toast": Rule(0.15, MIB, "B"),
    "catalogue": Rule(0.05, 256 * KIB, "B"),
    "partitions": Rule(0.10, 1, ""),
    # The WAL grows in segments of 16 MiB.
    "wal/bytes": Rule(0.10, 48 * MIB, "B"),
    "server": Rule(0.10, MIB, "B"),
    "database/bytes": Rule(0.05, 4 * MIB, "B"),
    "database/backends": Rule(0.10, 2, ""),
    "tasks": Rule(0.10, 32, ""),
}

LEDGERS: Mapping[str, float] = {
    "control_auditentry": 4 * KIB,
    "bucket_state": KIB,
    "bucket_usage": KIB,
}
"""The tables that grow by design, and the bytes that each may gain per created and deleted bucket."""
LEDGER_GRAIN = 256 * KIB
"""An allowance for PostgreSQL adding pages in batches, and creating a table's maps during its first vacuum."""


@dataclass(frozen=True, slots=True)
class Result:
    records: Sequence[Record]
    verdicts: Sequence[Verdict]
    problems: Sequence[str]
    """The failures that are not covered by `verdicts`."""

    @classmethod
    def of(cls, records: Sequence[Record], problems: Iterable[str] = ()) -> Result:
        series = series_of(records)
        kept = {name: points for name, points in series.items() if name.partition("/")[2] not in LEDGERS}
        changes = [Point(record["seconds"], record["load"].get("bucket_changes", 0)) for record in records]
        return cls(records, judge_all(kept, RULES), [*problems, *ledger_problems(series, changes)])

    @property
    def good(self) -> bool:
        return not self.problems and all(verdict.flat for verdict in self.verdicts)

    @property
    def growing(self) -> list[Verdict]:
        return [verdict for verdict in self.verdicts if not verdict.flat]

    def text(self) -> str:
        lines = [str(verdict) for verdict in self.verdicts if verdict.flat and _is_worth_a_line(verdict)]
        lines += [str(verdict) for verdict in self.growing] + [f"PROBLEM: {problem}" for problem in self.problems]
        lines.append(self.summary())
        lines.append(
            "Everything levelled out."
            if self.good
            else f"{len(self.growing)} series grow, {len(self.problems)} problems."
        )
        return "\n".join(lines)

    def summary(self) -> str:
        done, p50, p99 = totals(self.records)
        load = self.records[-1]["load"]
        return (
            f"{sum(done.values()):,} actions in {self.records[-1]['seconds'] / 60:.1f} min, "
            f"{shown(load.get('written_bytes', 0), 'B')} written, {load.get('errors', 0)} errors; "
            f"p50 {p50:.1f} ms, p99 {p99:.1f} ms (medians of five seconds each)"
        )

    def write(self, output: Path) -> None:
        """Write the charts to OUTPUT.svg and the results table to OUTPUT.md."""
        output.with_suffix(".svg").write_text(draw(panels(series_with_load(self.records)), warm_up_share=WARM_UP_SHARE))
        output.with_suffix(".md").write_text(self.page())

    def page(self) -> str:
        rows = [_row(verdict) for verdict in self.verdicts if _is_worth_a_line(verdict)]
        head = ["| series | level | growth in the judged time | allowed |", "|---|--:|--:|--:|"]
        about = f"{self.summary()}. Python {platform.python_version()}, Linux {platform.release()}."
        return "\n".join([about, "", *head, *rows, "", *self.problems]).rstrip() + "\n"


def ledger_problems(series: Mapping[str, Sequence[Point]], changes: Sequence[Point]) -> list[str]:
    """Report the `LEDGERS` tables that grew too much. `changes` is the running count of created and deleted buckets."""
    counted = growth(after_warm_up(changes))
    problems = []
    for table, most in LEDGERS.items():
        parts = [after_warm_up(series.get(f"{part}/{table}", ())) for part in ("table", "index", "toast")]
        grown, allowed = sum(map(growth, parts)), most * counted + LEDGER_GRAIN
        if grown > allowed:
            problems.append(
                f"{table} grows by {shown(grown, 'B')} while {counted:.0f} buckets are made and deleted, "
                f"allowed {shown(allowed, 'B')}"
            )
    return problems


def growth(points: Sequence[Point]) -> float:
    return points[-1].value - points[0].value if points else 0.0


def totals(records: Sequence[Record]) -> tuple[Counter[str], float, float]:
    """Return the count of each operation, and the medians of the per-interval p50 and p99 in milliseconds."""
    ticks = {record["load"]["at"]: record["load"] for record in records if record["load"]}.values()
    done: Counter[str] = Counter()
    for tick in ticks:
        done.update(tick["operations"])
    p50, p99 = (median(tick[name] for tick in ticks) if ticks else 0.0 for name in ("p50_ms", "p99_ms"))
    return done, p50, p99


def series_with_load(records: Sequence[Record]) -> dict[str, list[Point]]:
    """Return the sampled series plus the load generator's rate, p50 and p99."""
    series = series_of(records)
    before: Record | None = None
    for record in records:
        load, seconds = record["load"], record["seconds"]
        if before is not None and load and before["at"] != load["at"]:
            rate = sum(load["operations"].values()) / (load["at"] - before["at"])
            for name, value in (("rate", rate), ("p50", load["p50_ms"]), ("p99", load["p99_ms"])):
                series.setdefault(f"load/{name}", []).append(Point(seconds, value))
        before = load or before
    return series


def panels(series: Mapping[str, Sequence[Point]]) -> list[Panel]:
    def some(kind: str, names: Iterable[str]) -> dict[str, Sequence[Point]]:
        return {name: series.get(f"{kind}/{name}", ()) for name in names}

    processes = ("worker-1", "worker-2", "steward", "supervisor")
    tables = ("object_version", "blob", "journal", "task", "upload")
    return [
        Panel("Resident memory", "B", some("memory", [*processes, "postgres"])),
        Panel("Open descriptors", "", some("descriptors", processes)),
        Panel("Open descriptors of PostgreSQL", "", some("descriptors", ["postgres"])),
        Panel("Write-ahead log", "B", some("wal", ["bytes"])),
        Panel("Shard files", "", some("files", ["shards", "tmp"])),
        Panel("Bytes in shard files", "B", some("bytes", ["shards"])),
        Panel("Tables", "B", some("table", tables)),
        Panel("Indexes", "B", some("index", tables)),
        Panel("Inline bodies (TOAST)", "B", some("toast", ["object_version"])),
        Panel("All databases", "B", some("database", ["bytes"])),
        Panel("Tasks waiting", "", some("tasks", ["waiting", "dead"])),
        Panel("Actions a second; milliseconds", "", some("load", ["rate", "p50", "p99"])),
    ]


def _row(verdict: Verdict) -> str:
    growth, allowed = (shown(value, verdict.unit, sign=True) for value in (verdict.growth, verdict.allowed))
    return (
        f"| {verdict.series} | {shown(verdict.level, verdict.unit)} | {growth} | {allowed} |"
        f"{'' if verdict.flat else ' grows |'}"
    )


def _is_worth_a_line(verdict: Verdict) -> bool:
    """Return whether to show a verdict. Small, stable sizes are omitted, because many tables stay empty."""
    return verdict.unit != "B" or verdict.level >= 512 * KIB or not verdict.flat
