"""The table of the proofs, which take too long for CI. `make proof NAME=...` runs one, and `make proof` lists them."""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from string import Template


@dataclass(frozen=True)
class Proof:
    summary: str
    command: str
    """The arguments of Python. A word may name a variable of `defaults`, as in `$MINUTES`."""
    defaults: Mapping[str, str] = field(default_factory=dict)
    """The variables that the proof reads from the environment, which `make` fills from its command line."""


def _pytest(*names: str, stop_early: bool = False) -> str:
    """Return the command for proof files, given as TIER/NAME. With `stop_early`, their tests share one cluster."""
    files = (f"tests/{tier}/proof_of_{name}.py" for tier, _, name in (each.rpartition("/") for each in names))
    return f"-m pytest -q -s {'-x ' if stop_early else ''}{' '.join(files)}"


PROOFS = {
    "model": Proof("Run random steps of all kinds against a reference model", "-m tests.model", {"MINUTES": "0"}),
    "manual": Proof(
        "Run the commands of the start, deploy and operate pages as they are printed",
        "-m pytest tests/tidy/test_manual_commands.py tests/integration/manual tests/faults/test_restore.py "
        "tests/interop/test_from_minio.py::test_the_commands_of_the_page",
    ),
    "interop": Proof(
        "Move 1 GiB and 2,000 files with each S3 client", "-m pytest -q tests/interop", {"INTEROP_SIZE": "large"}
    ),
    "conformance": Proof(
        "Run a checkout of ceph/s3-tests against a fresh node",
        "-m tests.conformance.s3tests --checkout $S3TESTS",
        {"S3TESTS": "../s3-tests"},
    ),
    "rest-fuzz": Proof(
        "Send a fresh node the requests that its OpenAPI document allows",
        "-m tests.fuzz.rest_api --program $SCHEMATHESIS",
    ),
    "simulation": Proof(
        "Simulate clusters that lose datagrams and members",
        "-m tests.simulation --seeds $SEEDS --nodes $NODES",
        {"SEEDS": "20", "NODES": "100"},
    ),
    "rolling-upgrade": Proof(
        "Upgrade three nodes of the last release, or of FROM, in turn under load", _pytest("upgrade/rolling_upgrade")
    ),
    "regions": Proof("Cut and fail over two regions 80 ms apart, beside MinIO", _pytest("cluster/regions")),
    "postgres-builds": Proof(
        "Move a node's data between the wheel's PostgreSQL and conda-forge's",
        "-m pytest -q tests/upgrade/test_postgres_builds.py",
    ),
    "power-loss": Proof(
        "Cut a node's power at each fail point, on ext4 and XFS",
        _pytest("model/power_loss", "model/database_conversions", stop_early=True),
        {"EACH_POINT": "twice"},
    ),
    "speed": Proof("Require the README's ratios to MinIO, on a quiet machine", _pytest("performance/speed")),
    "growth": Proof("Count statements and rows beside ten times as many tenants", _pytest("performance/growth")),
    "small-node": Proof(
        "Use a node that the kernel limits to 384 MiB", "-m pytest -q tests/integration/node/test_small_node.py"
    ),
    "sanitizers": Proof("Test and fuzz the C code under AddressSanitizer and UBSan", "-m tests.sanitizers"),
    "containers": Proof(
        "Build the images, and run them, the Compose files and the chart",
        _pytest("containers/images", "containers/chart"),
    ),
    "arm64": Proof("Install the pinned packages for ARM64, and use a node under QEMU", _pytest("containers/arm64")),
    "pythons": Proof(
        "Run make serve and make test on a minimal Debian 13, with each Python", _pytest("containers/pythons")
    ),
    "lowest-versions": Proof(
        "Install and test the lowest versions that pip may choose", _pytest("integration/installed/lowest_versions")
    ),
    "crash": Proof(
        "Kill parts of a loaded node again and again",
        "-m tests.faults.crash_rounds --rounds $ROUNDS --stores $STORES",
        {"ROUNDS": "50", "STORES": "6"},
    ),
    "drive": Proof("Destroy every pair of a loaded node's drives in turn", _pytest("faults/drive_loss")),
    "slow-drive": Proof("Delay one drive by 200 ms, and then let it hang", _pytest("faults/slow_drive")),
    "start-time": Proof("Require that a node's second start is quick", _pytest("integration/node/start_time")),
    "search": Proof(
        "Compare the text indexes of a failing node with their buckets",
        "-m tests.faults.search_rounds --minutes $MINUTES",
        {"MINUTES": "30"},
    ),
    "file-histories": Proof(
        "Edit and synchronize a shared SQLite file, with kills",
        "-m tests.faults.file_histories --histories $HISTORIES",
        {"HISTORIES": "10000"},
    ),
    "minio-histories": Proof(
        "Move random histories from a real MinIO, go back and forth, and remove its files",
        "-m tests.interop.minio_histories --minutes $MINUTES",
        {"MINUTES": "60"},
    ),
    "native": Proof("Repeat other proofs with native code, without it, and while it fails", "-m tests.native_proofs"),
    "cluster": Proof(
        "Kill, cut off, add and drain nodes under load",
        _pytest("cluster/losses", "cluster/growth", "cluster/node_changes"),
    ),
    "production": Proof(
        "Kill, freeze, cut off and wipe each of three machines", _pytest("cluster/production_cluster", stop_early=True)
    ),
    "impairments": Proof(
        "Impair the network, drive and CPU of one of three machines", _pytest("cluster/impairments"), {"MINUTES": "10"}
    ),
    "pause": Proof(
        "Fail the primary's machine, and limit the pauses of real clients",
        _pytest("cluster/fast_failover", stop_early=True),
        {"LOAD": "dense", "RUNS": "5"},
    ),
    "load": Proof("Require that full load causes no failover", _pytest("cluster/full_load"), {"MINUTES": "60"}),
    "pack": Proof("Kill the primary's machine at each step of packing", _pytest("cluster/packs")),
    "iceberg": Proof("Kill the primary's machine while eight writers append to a table", _pytest("cluster/iceberg")),
    "restore": Proof("Back up a cluster through a failing tier, destroy it and restore it", _pytest("cluster/restore")),
    "monitoring": Proof(
        "Fail a drive and nodes while Prometheus evaluates alerts", _pytest("cluster/minio_monitoring")
    ),
    "stripe": Proof(
        "Upgrade three machines to 8+4, and take drives and machines away", _pytest("cluster/wide_stripes")
    ),
    "drive-loss": Proof(
        "Destroy 30 sets of four drives in three machines", _pytest("cluster/drive_losses", stop_early=True)
    ),
    "lifecycle": Proof(
        "Upgrade, grow, shrink and restore a cluster", _pytest("cluster/cluster_lifecycle", stop_early=True)
    ),
    "linearizability": Proof(
        "Check the order of operations in a failing cluster", _pytest("cluster/order"), {"MINUTES": "30"}
    ),
    "watch": Proof(
        "Require that the watches of a failing cluster miss nothing",
        _pytest("cluster/watches"),
        {"MINUTES": "30"},
    ),
    "site": Proof("Require that two replicating sites agree after faults", _pytest("cluster/sites"), {"MINUTES": "30"}),
    "failover": Proof("Kill the primary of your own PostgreSQL twice under Patroni", _pytest("faults/failover")),
    "media": Proof("Upgrade three nodes while Wagtail keeps its media there", _pytest("upgrade/application")),
    "upload": Proof("Upload 2 GiB from Chromium with the network cut once", _pytest("browser/upload")),
    "undelete": Proof("Delete and restore a folder in Chromium", _pytest("browser/undelete"), {"OBJECTS": "100000"}),
    "ruby": Proof(
        "Use aws-sdk-s3 and fog-aws as Mastodon and GitLab do", f"{_pytest('interop/ruby_and_php')} -k test_ruby"
    ),
    "php": Proof("Use the SDK in AWS_SDK_PHP as Nextcloud does", f"{_pytest('interop/ruby_and_php')} -k test_php"),
    "stores": Proof(
        "Back up, tier, replicate, import and sync with four real stores and three mocks",
        f"{_pytest('interop/other_stores/real_stores')} tests/interop/other_stores/test_mocks.py",
    ),
    "spark": Proof("Run the Spark in SPARK_HOME against the catalog", _pytest("interop/spark")),
    "opensearch": Proof(
        "Run the tests of OpenSearch against a real one",
        "-m tests.support.programs.real_open_search $OPENSEARCH_HOME",
        {"OPENSEARCH_HOME": "/opt/opensearch"},
    ),
}


def listing() -> str:
    lines = ["Run one with: make proof NAME=model"]
    for name, proof in PROOFS.items():
        defaults = " ".join(f"{variable}={value}" for variable, value in proof.defaults.items())
        lines.append(f"  {name:16} {proof.summary}{f' ({defaults})' if defaults else ''}")
    return "\n".join(lines)


def main(name: str = "", *arguments: str) -> int:
    if name not in PROOFS:
        print(
            f"There is no proof {name!r}. {listing()}" if name else listing(), file=sys.stderr if name else sys.stdout
        )
        return 2 if name else 0
    proof = PROOFS[name]
    environment = {**proof.defaults, **os.environ, "STRICT_SKIPS": "1"}
    words = [Template(word).substitute(environment) for word in proof.command.split()]
    return os.execve(sys.executable, [sys.executable, *words, *arguments], environment)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
