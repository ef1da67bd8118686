"""Starts an installed OpenSearch on 127.0.0.1, and runs the OpenSearch tests against it.

    python -m tests.support.programs.real_open_search /usr/share/opensearch [ARGUMENTS OF PYTEST]

The folder must contain the distribution's `bin`, `config` and `modules`. It is not modified.
"""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.programs.open_search import REAL_URL
from tests.support.waiting import wait_until

TESTS = (
    "tests/unit/dataplane/search/opensearch/test_index.py",
    "tests/integration/metadata/test_opensearch_words.py",
    "tests/integration/metadata/test_embed_documents.py",
    "tests/property/test_search_secrecy.py",
)
START_SECONDS = 600
SETTINGS = {
    "discovery.type": "single-node",
    "network.host": "127.0.0.1",
    "http.port": "0",
    "transport.port": "0",
    "node.portsfile": "true",
    "cluster.routing.allocation.disk.threshold_enabled": "false",
}
JAVA_OPTIONS = "-Xms512m -Xmx512m -XX:TieredStopAtLevel=1"


@contextmanager
def real_open_search(home: Path) -> Iterator[str]:
    """Its URL."""
    with tempfile.TemporaryDirectory(prefix="anvil-opensearch-") as made:
        directory = Path(made)
        own = _own_home(home, directory)
        user = "nobody" if os.geteuid() == 0 else None  # it refuses root
        if user:
            for path in (directory, *directory.rglob("*")):
                shutil.chown(path, user)
        output, ports = directory / "output", own / "logs" / "http.ports"
        # make hands on the installation's OPENSEARCH_HOME, which the start script would prefer to its own place.
        options = {"OPENSEARCH_HOME": str(own), "OPENSEARCH_JAVA_OPTS": JAVA_OPTIONS, "OPENSEARCH_TMPDIR": made}
        with output.open("wb") as log:
            process = subprocess.Popen(
                [own / "bin" / "opensearch", *(f"-E{name}={value}" for name, value in SETTINGS.items())],
                env=os.environ | options,
                user=user,
                cwd=own,
                stdout=log,
                stderr=log,
            )

        def has_started() -> bool:
            assert process.poll() is None, f"OpenSearch has ended:\n{output.read_text()[-3000:]}"
            return "] started" in output.read_text()

        try:
            wait_until(has_started, "OpenSearch has started", START_SECONDS, pause_seconds=0.5)
            yield f"http://{ports.read_text().split()[0]}"
        finally:
            process.kill()
            process.wait()


def _own_home(home: Path, directory: Path) -> Path:
    """A copy without the installation's data, settings and plugins: it writes into its home."""
    own = directory / "opensearch"
    shutil.copytree(home, own, ignore=lambda at, _: ("data", "logs", "plugins", "jdk") if Path(at) == home else ())
    for name in ("logs", "plugins"):
        (own / name).mkdir()
    (own / "config" / "opensearch.yml").write_text("")
    return own


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("home", type=Path, help="of OpenSearch; without a `jdk` in it, JAVA_HOME names Java")
    given, rest = parser.parse_known_args()
    home = given.home.resolve()
    if not (home / "bin" / "opensearch").exists() or not (home / "modules").is_dir():
        parser.error(f"{home} has no bin/opensearch and modules: name the folder of OpenSearch's distribution")
    if (home / "jdk").is_dir():
        os.environ["OPENSEARCH_JAVA_HOME"] = str(home / "jdk")
    with real_open_search(home) as url:
        return subprocess.call([sys.executable, "-m", "pytest", *TESTS, *rest], env={**os.environ, REAL_URL: url})


if __name__ == "__main__":
    sys.exit(main())
