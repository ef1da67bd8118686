"""Compares Anvil with a real MinIO after random histories."""

from __future__ import annotations

import argparse
import shutil
import sys
import tempfile
import time
import traceback
from collections.abc import Iterator
from pathlib import Path

from tests.interop.minio_histories.history import MoveHistory
from tests.support.seeds import further_seeds
from tests.support.temporary_files import fastest_directory

_COMMAND = "make proof NAME=minio-histories"


def _fresh_seeds(minutes: float) -> Iterator[str]:
    end = time.monotonic() + 60 * minutes
    for seed in further_seeds():
        yield seed
        if time.monotonic() >= end:
            return


def _passes(seed: str, *, reader_only: bool) -> bool:
    directory = Path(tempfile.mkdtemp(prefix="moves-", dir=fastest_directory()))
    directory.chmod(0o755)  # A node that root starts continues under another account.
    print(f'{_COMMAND} ARGS="--seed {seed}{" --reader-only" if reader_only else ""}"', flush=True)
    history = MoveHistory(seed, directory)
    try:
        (history.run_without_node if reader_only else history.run)()
    except Exception:
        print(f"{traceback.format_exc()}  FAILED. The files and steps.log are in {directory}.", flush=True)
        return False
    shutil.rmtree(directory)
    print(f"  passed ({', '.join(f'{name}: {count}' for name, count in sorted(history.counts.items()))})", flush=True)
    return True


def main() -> int:
    parser = argparse.ArgumentParser(prog=_COMMAND, description=__doc__)
    parser.add_argument("--minutes", type=float, default=0, help="start histories with fresh seeds for this long")
    parser.add_argument("--seed", nargs="+", help="repeat these histories instead")
    parser.add_argument("--reader-only", action="store_true", help="compare only the reader of volumes, without a node")
    options = parser.parse_args()
    seeds = options.seed or _fresh_seeds(options.minutes)
    results = {seed: _passes(seed, reader_only=options.reader_only) for seed in seeds}
    failed = [seed for seed, has_passed in results.items() if not has_passed]
    print(f"{len(results) - len(failed)} of {len(results)} histories passed. Failed: {' '.join(failed) or 'none'}")
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
