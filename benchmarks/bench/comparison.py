"""Builds the table that compares Anvil's request rate, CPU time and memory with those of other servers."""

from __future__ import annotations

from benchmarks.bench import report
from benchmarks.bench.cells import Cell, Sample


def table(cells: list[Cell], own: list[str], others: list[str]) -> list[str]:
    """Return the table's lines. Each ratio field has one value per Anvil target, in column order."""
    names = [*own, *others]
    ratios = [f"ours : {other}" for other in others]
    head: tuple[str, ...] = (
        "",
        "clients",
        *(f"{name}, /s" for name in names),
        *ratios,
        *(f"{name}, CPU ms" for name in names),
    )
    head += tuple(f"{name}, PSS MiB" for name in names)
    lines = [report.table_line(head), "|---|" + "--:|" * (len(head) - 1)]
    for cell in cells:
        samples = [cell.samples[name] for name in names]
        fields = [report.label(cell), str(cell.clients), *map(_rate, samples)]
        for other in others:
            fields.append(", ".join(report.ratio(cell.samples[name], cell.samples[other]) for name in own))
        lines.append(report.table_line((*fields, *map(_cpu, samples), *map(_pss, samples))))
    return lines


def _rate(samples: list[Sample]) -> str:
    return _shown(report.middle(samples, lambda sample: sample.outcome.requests_per_second))


def _cpu(samples: list[Sample]) -> str:
    return _shown(report.middle(samples, lambda sample: sample.cpu_ms_per_request))


def _pss(samples: list[Sample]) -> str:
    return _shown(max(sample.pss_mib for sample in samples))


def _shown(value: float) -> str:
    return report.show_number(value) if value else "-"
