"""Runs the durability and compatibility proofs with native code, without it, and with failing native calls.

python -m tests.native_proofs
python -m tests.native_proofs --ways failing --proofs crashes,stores
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import time

from tests.support.native_path import OPTIONS, VARIABLE

PYTEST = ("-m", "pytest", "-q", "-n", "0")
CRASHES = ("-m", "tests.faults.crash_rounds")
PROOFS = {
    "crashes": ((*CRASHES, "--rounds", "5", "--stores", "6"), (*CRASHES, "--rounds", "2", "--stores", "1")),
    "stores": ((*PYTEST, "tests/faults/test_damage.py", "tests/faults/test_store_life.py"),),
    "upgrade": ((*PYTEST, "tests/upgrade/test_released_data.py"),),
    "rolling-upgrade": ((*PYTEST, "tests/upgrade/proof_of_rolling_upgrade.py"),),
    "linearizability": ((*PYTEST, "tests/cluster/proof_of_order.py"),),
    "conformance": ((*PYTEST, "tests/conformance"),),
    "limits": (
        (
            "-m",
            "benchmarks.limits",
            "--size",
            "128m",
            "--stores",
            "1",
            "--workers",
            "2",
            "--parts",
            "memory,drain",
        ),
    ),
}


def chosen(text: str, known: list[str]) -> list[str]:
    names = text.split(",")
    if unknown := set(names) - set(known):
        raise argparse.ArgumentTypeError(f"{','.join(sorted(unknown))}: choose from {','.join(known)}")
    return names


def main() -> int:
    ways, proofs = list(OPTIONS), list(PROOFS)
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--ways", type=lambda text: chosen(text, ways), default=ways, help=f"of {','.join(ways)}")
    parser.add_argument("--proofs", type=lambda text: chosen(text, proofs), default=proofs, help=",".join(proofs))
    options = parser.parse_args()
    failed = []
    for way in options.ways:
        for proof in options.proofs:
            began = time.monotonic()
            runs = [
                subprocess.run([sys.executable, *command], env=os.environ | {VARIABLE: way}, check=False)
                for command in PROOFS[proof]
            ]
            is_good = not any(run.returncode for run in runs)
            failed += [] if is_good else [f"{proof} {way}"]
            print(f"== {proof}, native code: {way}: {'ok' if is_good else 'FAILED'}, "
                  f"{time.monotonic() - began:.0f} s", flush=True)  # fmt: skip
    print(f"failed: {', '.join(failed)}" if failed else "all good")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
