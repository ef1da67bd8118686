"""Installs pinned requirement files, and then this checkout, into the virtual environment that runs it.

`make` runs it before any package is there, so it uses only the standard library. After a failure, its last line gives
the cause, which pip often prints far above its own last line.
"""

from __future__ import annotations

import platform
import re
import subprocess
import sys
from pathlib import Path

LOG = Path(sys.prefix, "install.log")
_BUILD_TOOLS = Path(__file__).with_name("build.txt")
# The files name every package, so nothing is left to resolve. Source packages are built with the pinned setuptools,
# because build isolation would download unverified tools. Without Cython, pyiceberg needs no C compiler.
_INSTALL = ("install", "--no-deps", "--no-build-isolation", "--use-pep517", "--progress-bar=off")
_THIS_PYTHON = f"Python {platform.python_version()} on {platform.machine()} with {platform.libc_ver()[0] or 'musl'}"
_OTHER_PYTHON = "remove .venv and name another interpreter, as in `make PYTHON=python3.14`"
_INDEX_SETTINGS = "Check the network, and pip's settings for the index, proxy and certificates."
_CAUSES = {
    r"No space left on device|Disk quota exceeded": "{0}. Free some space here and in the temporary directory.",
    r"(?:Permission denied|Read-only file system): '.*'": "{0}. Give this account write access to it.",
    r"(?s)DO NOT MATCH THE HASHES.*?\n\s+(\S+==\S+)": (
        "the download of {1} does not have the pinned checksum. Run `pip cache purge`, and check the package index."
    ),
    r"Retry\(total=0.*? broken by '(.*)': /\S*\n(?s:.*)ERROR: (?:No matching|Could not install)": (
        "pip cannot reach the package index: {1}. " + _INDEX_SETTINGS
    ),
    r"(?s)\(from versions: none\).*No matching distribution found for (\S+)": (
        f"the package index offers no version of {{1}} for {_THIS_PYTHON}. {_INDEX_SETTINGS} Or {_OTHER_PYTHON}."
    ),
    r"No matching distribution found for (\S+)": f"{{1}} has no build for {_THIS_PYTHON}. To go on, {_OTHER_PYTHON}.",
    r"(?s)Failed building wheel for (\S+)|\A.*Collecting (\S+).*(?:metadata-generation-failed|BackendUnavailable)": (
        f"{{1}} has no wheel for {_THIS_PYTHON}, and building it failed. Install a C compiler and Python's headers, "
        f"or {_OTHER_PYTHON}."
    ),
}
"""Patterns in pip's output, the most telling first, and their explanations. `{1}` is the group that has matched."""


def find_cause(output: str) -> str:
    for pattern, explanation in _CAUSES.items():
        if found := re.search(pattern, output):
            return explanation.format(found[0], *filter(None, found.groups()))
    lines = output.strip().splitlines() or ["pip has printed nothing."]
    return next((line for line in reversed(lines) if re.search(r"(?i)error\b", line)), lines[-1]).strip()


def run_pip(*arguments: str, packages: int = 0) -> None:
    """Run pip, report its progress through that many packages, and exit if it fails."""
    command = [sys.executable, "-m", "pip", "--disable-pip-version-check", "--no-input", *arguments]
    lines, collected = [], 0
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace"
    ) as pip:
        for line in pip.stdout or ():
            lines.append(line)
            if packages and line.startswith("Collecting ") and (collected := collected + 1) % 10 == 0:
                print(f"  {collected} of about {packages} packages", flush=True)
            elif packages and line.startswith("Installing "):
                print("  unpacking them", flush=True)
    if pip.returncode:
        output = "".join(lines)
        stopped = f"pip was ended by signal {-pip.returncode}. The machine may have run out of memory."
        sys.exit(f"{_keep(output)}\nThe installation failed: {stopped if pip.returncode < 0 else find_cause(output)}")


def _keep(output: str) -> str:
    """Write the output to the log and say so, or return the output itself if that is not possible."""
    try:
        LOG.write_text(output)
    except OSError:
        return output
    return f"pip's output is in {LOG}."


def main(*files: str) -> None:
    pins = {pin for name in files for pin in re.findall(r"(?m)^\S+==", Path(name).read_text(encoding="utf-8"))}
    run_pip("install", "--no-deps", "--require-hashes", f"--requirement={_BUILD_TOOLS}")
    run_pip(*_INSTALL, "--require-hashes", *(f"--requirement={name}" for name in files), packages=len(pins))
    run_pip("uninstall", "--yes", "anvil")  # Two distributions with a command `anvil` would take it from each other.
    run_pip(*_INSTALL, "--editable", ".")
    LOG.unlink(missing_ok=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
