"""Spark against the Iceberg catalog: `make proof NAME=spark SPARK_HOME=/opt/spark`."""

from __future__ import annotations

import os

from tests.support.programs.clients import PROGRAMS, Clients


def test_spark_writes_reads_and_maintains_a_table(clients: Clients, bucket: str) -> None:
    home = os.environ.get("SPARK_HOME")
    assert home, "Set SPARK_HOME to a Spark that has Iceberg's runtime and the AWS SDK among its jars."
    submit = f"SPARK_HOME='{home}' SPARK_LOCAL_IP=127.0.0.1 '{home}/bin/spark-submit' --master 'local[1]'"
    options = "--driver-java-options -XX:TieredStopAtLevel=1"  # A short run gains nothing from full optimization.
    assert "done" in clients.shell(f"{submit} {options} '{PROGRAMS}/spark_program.py' share {bucket}").splitlines()
