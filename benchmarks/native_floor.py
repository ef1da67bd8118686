"""Prints the CPU milliseconds per MiB that a C program needs for the unavoidable work of large PUTs and GETs.

    python -m benchmarks.native_floor

It needs a C compiler, OpenSSL's headers and libxxhash (Debian: gcc, libssl-dev and libxxhash0). It uses the same
libcrypto and ISA-L as a node.
"""

from __future__ import annotations

import csv
import subprocess
import tempfile
from collections import defaultdict
from pathlib import Path
from statistics import median

import pyeclib

from dataplane.runtime.libcrypto import candidate_libraries

LAYOUTS = {
    "one node": {"K": 4, "M": 2, "LOCAL_SHARDS": 6, "TLS": 0},
    "three nodes": {"K": 8, "M": 4, "LOCAL_SHARDS": 4, "TLS": 1},
}
ROUNDS = 3


def build(program: Path, macros: dict[str, int]) -> None:
    [isal] = Path(pyeclib.__file__).parent.parent.glob("pyeclib.libs/libisal*")
    command = ["cc", "-O2", "-Wall", "-Werror", "-pthread", "-o", program, Path(__file__).with_suffix(".c")]
    command += [f"-D{name}={value}" for name, value in macros.items()]
    for library in (isal, Path(next(candidate_libraries()))):
        command += [f"-L{library.parent}", f"-l:{library.name}", f"-Wl,-rpath,{library.parent}"]
    subprocess.run([*command, "-l:libxxhash.so.0"], check=True)


def main() -> None:
    samples: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    with tempfile.TemporaryDirectory(prefix="anvil-floor-") as directory:
        for layout, macros in LAYOUTS.items():
            build(Path(directory, layout), macros)
        for layout in [*LAYOUTS] * ROUNDS:
            with tempfile.TemporaryDirectory(dir=directory) as store:
                output = subprocess.check_output([Path(directory, layout)], cwd=store, text=True)
            for method, stage, milliseconds in csv.reader(output.splitlines()):
                samples[stage][f"{method}, {layout}"].append(float(milliseconds))
    columns = list(samples["files"])
    table = {stage: [median(found[column]) for column in columns] for stage, found in samples.items()}
    table["total"] = [sum(column) for column in zip(*table.values(), strict=True)]
    print(f"| stage | {' | '.join(columns)} |\n|---|{'--:|' * len(columns)}")
    for stage, figures in table.items():
        print(f"| {stage} | {' | '.join(f'{figure:.2f}' for figure in figures)} |")


if __name__ == "__main__":
    main()
