"""Builds the C modules with AddressSanitizer and UBSan in a copy of the checkout, and tests and fuzzes them there."""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pyeclib

from tests.support.node_process import ROOT

TESTS = (
    "tests/unit/dataplane/erasure",
    "tests/unit/dataplane/hashing",
    "tests/unit/dataplane/shards",
    "tests/unit/dataplane/transport/test_local.py",
    "tests/integration/engine/test_fast_reads.py",
)
FUZZ_TARGETS = ("shards", "coder", "minio_codecs")
_PACKAGES = ("anvil_cli", "dataplane")
_FLAGS = "-g -fno-omit-frame-pointer -fno-wrapv -fsanitize=address,undefined -fno-sanitize-recover=all"
_CHECK_MODULE = """
import importlib, pathlib, sys
file = pathlib.Path(importlib.import_module(sys.argv[1]).__file__)
assert file.is_relative_to(pathlib.Path.cwd()), f"{file} is not in the copy"
assert b"__asan_init" in file.read_bytes() and b"__ubsan_handle" in file.read_bytes(), f"{file} is not instrumented"
"""


def _output(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, check=True, capture_output=True, text=True).stdout


def _build(copy: Path) -> list[str]:
    """Copy the checkout with its uncommitted changes, and build the modules. Return their names."""
    for name in _output("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0"):
        if (ROOT / name).is_file():
            (copy / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, copy / name)
    environment = os.environ | {"CFLAGS": _FLAGS, "LDFLAGS": _FLAGS}
    subprocess.run(
        [sys.executable, "setup.py", "--quiet", "build_ext", "--inplace"], cwd=copy, env=environment, check=True
    )
    return [
        f"{file.parts[-3]}.{file.parent.name}._{file.stem}" for name in _PACKAGES for file in copy.glob(f"{name}/*/*.c")
    ]


def _environment(reports: Path) -> dict[str, str]:
    # The runtime must be loaded first, and needs the C++ library to intercept the exceptions of other modules.
    libraries = [_output("gcc", f"-print-file-name={name}").strip() for name in ("libasan.so", "libstdc++.so.6")]
    if not all(map(os.path.isabs, libraries)):
        sys.exit("The sanitizers need GCC's libasan and libstdc++. On Debian and Ubuntu: apt-get install gcc")
    return os.environ | {
        "LD_PRELOAD": " ".join(libraries),
        # The sanitizer intercepts dlopen, which then ignores the search path of the library that has called it.
        "LD_LIBRARY_PATH": str(Path(pyeclib.__file__).parents[1] / "pyeclib.libs"),
        "PYTHONMALLOC": "malloc",  # Python's own allocator would hide the bounds of small buffers.
        "ASAN_OPTIONS": f"detect_leaks=0:allocator_may_return_null=1:log_path={reports}/asan",
        "UBSAN_OPTIONS": f"print_stacktrace=1:log_path={reports}/ubsan",
    }


def main() -> int:
    parser = argparse.ArgumentParser(prog="make proof NAME=sanitizers ARGS=", description=__doc__)
    parser.add_argument("--seconds", type=int, default=60, help="for each fuzzer (default 60)")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        copy, reports = Path(directory, "checkout"), Path(directory, "reports")
        reports.mkdir()
        Path(directory).chmod(0o755)
        environment = _environment(reports)
        commands = [
            *(("-c", _CHECK_MODULE, module) for module in _build(copy)),
            ("-m", "pytest", "-q", "-x", "-p", "no:cacheprovider", "--capture=sys", *TESTS),
            ("-m", "tests.fuzz", f"--seconds={arguments.seconds}", *(f"--target={name}" for name in FUZZ_TARGETS)),
        ]
        has_passed = all(
            subprocess.run([sys.executable, *command], cwd=copy, env=environment, check=False).returncode == 0
            for command in commands
        )
        findings = [file.read_text() for file in reports.iterdir()]
    print(*findings, "The sanitizers have found nothing." if has_passed and not findings else "The proof has failed.")
    return 0 if has_passed and not findings else 1


if __name__ == "__main__":
    sys.exit(main())
