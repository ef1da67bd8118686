"""Builds the store records of imaginary clusters."""

from __future__ import annotations

from collections.abc import Sequence

from dataplane.contracts.storage import StoreRecord


def cluster(*machines: int | Sequence[float], cells: Sequence[int] = ()) -> tuple[StoreRecord, ...]:
    """Each machine is a number of equal drives or a list of weights. `cells` gives the cell of each machine."""
    drives = [
        (machine, weight)
        for machine, given in enumerate(machines)
        for weight in ([1.0] * given if isinstance(given, int) else given)
    ]
    return tuple(
        StoreRecord(
            number, f"store-{number}", f"node-{machine}", weight=weight, cell=f"cell-{cells[machine]}" if cells else ""
        )
        for number, (machine, weight) in enumerate(drives, 1)
    )
