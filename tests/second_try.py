"""Reruns the few tests that failed in `make test-slow`, one at a time. The target fails if one of them fails again.

Two files run at a time, with nodes that are paused, killed and started: on a busy machine a deadline can pass without
any fault. More than a few failures are one, and get no second try.
"""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

MOST = 5
FAILED = Path(".pytest_cache/v/cache/lastfailed")


def main() -> int:
    failed = json.loads(FAILED.read_text()) if FAILED.exists() else {}
    if not 0 < len(failed) <= MOST:
        return 1
    print(f"\nOnce more, one at a time: {', '.join(failed)}", flush=True)
    command = [sys.executable, "-m", "pytest", "--last-failed", "--last-failed-no-failures=none", "-n", "0"]
    if code := subprocess.run(command, check=False).returncode:
        return code
    print("They passed alone. If one of them is here again, look for what it does not wait for.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
