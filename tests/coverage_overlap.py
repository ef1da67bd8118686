"""List the test files by the branches that no other test file runs. `make coverage` prints this after its report.

A file with few such branches may repeat others. Compare the assertions before you delete it.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Iterator

from coverage import CoverageData


def branches_by_test_file(data: CoverageData) -> Iterator[tuple[str, set[tuple[str, int, int]]]]:
    sources = data.measured_files()
    for context in sorted(data.measured_contexts() - {""}):
        data.set_query_context(context)
        yield context, {(source, *arc) for source in sources for arc in data.arcs(source) or ()}


def main(data_file: str) -> None:
    data = CoverageData(data_file)
    data.read()
    # Two passes keep the branches of only one test file in memory.
    runs = Counter(branch for _, branches in branches_by_test_file(data) for branch in branches)
    rows = [
        (sum(runs[branch] == 1 for branch in branches), len(branches), file)
        for file, branches in branches_by_test_file(data)
    ]
    print(f"{'Only here':>10} {'Branches':>9}  Test file")
    for unique, total, file in sorted(rows):
        print(f"{unique:>10} {total:>9}  {file}")


if __name__ == "__main__":
    main(sys.argv[1])
