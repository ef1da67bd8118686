"""From samples to a verdict, a page and a graph."""

from __future__ import annotations

from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest

from benchmarks.soak import recording
from benchmarks.soak.judge import WARM_UP_SHARE, Point
from benchmarks.soak.plot import COLOURS, MAX_POINTS, Panel, draw, rounded_up, thinned
from benchmarks.soak.recording import Recording, series_of
from benchmarks.soak.report import LEDGER_GRAIN, LEDGERS, RULES, Result, panels, series_with_load

SVG = "{http://www.w3.org/2000/svg}"


def records(minutes: int = 10, **leaks_a_second: float) -> list[dict[str, Any]]:
    """Samples of everything there is a rule for, level but for `leaks_a_second` (`__` is the slash)."""
    names = [name if "/" in name else f"{name}/some" for name in RULES] + [f"table/{name}" for name in LEDGERS]
    leaks = {name.replace("__", "/"): rate for name, rate in leaks_a_second.items()}
    made = []
    for number in range(minutes * 12):
        seconds = number * 5.0
        sample = {name: 1e8 + leaks.get(name, 0.0) * seconds for name in {*names, *leaks}}
        load = {"at": 1e9 + seconds, "operations": {"put": 250, "get": 150}, "p50_ms": 4.0, "p99_ms": 20.0}
        made.append({"seconds": seconds, "sample": sample, "load": {**load, "errors": 0, "bucket_changes": number}})
    return made


def test_level_samples_are_good() -> None:
    result = Result.of(records())
    assert result.good, result.text()
    assert "48,000 actions in 9.9 min" in result.text()
    assert "Everything levelled out" in result.text()


@pytest.mark.parametrize("name", ["memory__worker-1", "wal__bytes", "table__object_version", "descriptors__steward"])
def test_one_leak_is_named(name: str) -> None:
    result = Result.of(records(**{name: 1e6}))
    assert [verdict.series for verdict in result.growing] == [name.replace("__", "/")]
    assert not result.good
    assert f"{name.replace('__', '/')}: GROWS" in result.text()


def test_a_problem_is_not_good_either() -> None:
    result = Result.of(records(), ["1 wrong answers, such as: x"])
    assert not result.good
    assert "PROBLEM: 1 wrong answers" in result.text()


def test_a_ledger_may_grow_with_what_it_records_and_no_faster() -> None:
    """A change every five seconds, 79 in the 395 seconds that are judged."""
    allowed = (LEDGERS["control_auditentry"] * 79 + LEDGER_GRAIN) / 395
    assert Result.of(records(table__control_auditentry=allowed * 0.99)).good
    result = Result.of(records(table__control_auditentry=allowed * 1.01))
    [problem] = result.problems
    assert problem.startswith(
        "control_auditentry grows by 578 KiB while 79 buckets are made and deleted, allowed 572 KiB"
    )


def test_the_files_are_written(tmp_path: Path) -> None:
    record = tmp_path / "samples.jsonl"
    written = Recording(record)
    for each in records(**{"memory__worker-1": 1e6}):
        written.add(each)
    written.close()
    assert recording.load(record) == written.records
    Result.of(recording.load(record)).write(tmp_path / "soak")
    page = (tmp_path / "soak.md").read_text()
    assert "| memory/worker-1 | 474 MiB | +377 MiB | +23.7 MiB | grows |" in page
    ElementTree.parse(tmp_path / "soak.svg")


def test_series_know_when_they_began() -> None:
    late = [{"seconds": 0.0, "sample": {"a": 1.0}}, {"seconds": 5.0, "sample": {"a": 2.0, "b": 7.0}}]
    assert series_of(late) == {"a": [Point(0.0, 1.0), Point(5.0, 2.0)], "b": [Point(5.0, 7.0)]}


def test_the_graph_has_every_panel_and_every_line() -> None:
    series = series_with_load(records())
    drawn = panels(series)
    root = ElementTree.fromstring(draw(drawn, warm_up_share=WARM_UP_SHARE))
    assert [text.text for text in root.iter(f"{SVG}text") if text.get("class") == "title"] == [
        panel.title for panel in drawn
    ]
    assert len(list(root.iter(f"{SVG}polyline"))) == sum(len(panel.lines) for panel in drawn)
    assert series["load/rate"][0].value == pytest.approx(80.0)


def test_points_stand_where_their_values_are() -> None:
    line = [Point(0.0, 0.0), Point(60.0, 50.0), Point(120.0, 100.0)]
    root = ElementTree.fromstring(draw([Panel("p", "", {"<one>": line})], warm_up_share=0.5))
    [polyline] = root.iter(f"{SVG}polyline")
    (x0, y0), (x1, y1), (x2, y2) = (map(float, pair.split(",")) for pair in polyline.attrib["points"].split())
    assert x1 - x0 == pytest.approx(x2 - x1)
    assert y0 - y1 == pytest.approx(y1 - y2)
    assert y0 > y2


def test_a_long_line_is_thinned_without_hiding_a_peak() -> None:
    line = [Point(float(second), 1000.0 if second == 777 else 1.0) for second in range(2000)]
    assert len(thinned(line)) <= MAX_POINTS
    assert max(point.value for point in thinned(line)) == 1000.0
    assert thinned(line[:5]) == line[:5]


def test_more_lines_than_colours_are_refused() -> None:
    with pytest.raises(ValueError, match="at most"):
        draw([Panel("p", "", {str(number): [] for number in range(COLOURS + 1)})], warm_up_share=0.3)


@pytest.mark.parametrize(
    ("value", "binary", "top"),
    [(0, False, 1), (7, False, 8), (41, False, 60), (1000, False, 1000), (300 << 20, True, 512 << 20), (5, True, 8)],
)
def test_axes_end_at_round_values(value: float, binary: bool, top: float) -> None:
    assert rounded_up(value, binary=binary) == top
