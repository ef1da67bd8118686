"""Measures S3, the drives and the network, and names the slowest part."""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from argparse import ArgumentParser
from collections.abc import Callable
from dataclasses import asdict
from typing import TYPE_CHECKING, Any, Final

from django.core.management.base import CommandError
from django.db import connections

from anvil_site.management.local_node import require_local_node
from control.management.output import EXIT_FAILURE, EXIT_USAGE, ControlCommand, printable

if TYPE_CHECKING:
    from anvil_site.smoke.context import SmokeContext
    from anvil_site.speedtest.results import Measurement

_PARTS: Final = ("s3", "drive", "network")
_COLUMNS: Final = ("part", "target", "test", "throughput", "requests/s", "latency")
_INTERRUPTED: Final = 130


class Command(ControlCommand):
    help = (
        "Measure S3 requests, each drive and the network between the nodes, and name the slowest part. Run it on a "
        "node. It slows down other clients, and removes its data afterwards. Exit 0 if every test ran."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--only", choices=_PARTS, help="test only this part")
        parser.add_argument("--seconds", type=float, default=3.0, help="duration of each test; default: 3")
        parser.add_argument("--concurrency", type=int, default=8, help="parallel S3 requests; default: 8")
        parser.add_argument("--url", help="the S3 endpoint, such as your load balancer; default: the local node")

    def run(self, **options: Any) -> None:
        from anvil_site.configuration.option_sources import load_options
        from anvil_site.management.temporary_tenant import new_context
        from anvil_site.management.verification import progress_line
        from anvil_site.speedtest.hardware import plan_tests, run_tests
        from anvil_site.speedtest.results import conclusions
        from control.iam.minio.cluster import read_cluster
        from control.services.topology.capacity import total_capacity

        for name, low, high in (("seconds", 0.1, 600), ("concurrency", 1, 256)):
            if not low <= options[name] <= high:
                raise CommandError(f"--{name} is {options[name]:g}; give {low} to {high}.", returncode=EXIT_USAGE)
        node, context = require_local_node(), new_context(options["url"])
        cluster, progress = read_cluster(), progress_line()
        if options["only"] == "network" and len(cluster.nodes) < 2:
            raise CommandError("A single node has no network to test; omit --only.", returncode=EXIT_USAGE)
        expansion = cluster.stripe_width / (cluster.stripe_width - cluster.parity)
        tests = [test for test in plan_tests(cluster) if options["only"] in (None, test.part)]
        signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT))
        signal.signal(signal.SIGINT, signal.default_int_handler)
        try:
            results = asyncio.run(run_tests(tests, load_options(os.environ), node, options["seconds"], progress))
            if options["only"] in (None, "s3"):
                max_bytes = int(total_capacity(cluster.stores).free_bytes / expansion / 20)
                results += self._test_s3(context, options, max_bytes, progress)
        except KeyboardInterrupt:
            sys.exit(_INTERRUPTED)
        finally:
            progress("")
        self._report(results, conclusions(results, nodes=len(cluster.nodes), expansion=expansion))

    def _test_s3(
        self, context: SmokeContext, options: dict[str, Any], max_bytes: int, progress: Callable[[str], None]
    ) -> list[Measurement]:
        from anvil.s3.errors import CommandFailed
        from anvil_site.management.temporary_tenant import remove_tenant
        from anvil_site.speedtest.results import Measurement
        from anvil_site.speedtest.s3_tests import SIZES, S3Test

        results: list[Measurement] = []
        try:
            context.begin()
            test = S3Test(context.store, context.name, options["seconds"], options["concurrency"], max_bytes)
            test.client.make_bucket(test.bucket)
            for target in SIZES:
                progress(f"Testing S3 with {target}")
                results += test.run(target)
        except CommandFailed as error:
            results.append(Measurement("s3", context.url, error=str(error)))
        finally:
            connections.close_all()  # A signal may have arrived inside a transaction.
            if not remove_tenant(context, self.stderr.write):
                results.append(Measurement("s3", "cleanup", error=f"the tenant {context.name} remains"))
        return results

    def _report(self, results: list[Measurement], sentences: list[str]) -> None:
        if self._format == "table":
            self.list([each.table_row() for each in results], columns=_COLUMNS)
            if sentences:
                self.stdout.write("\n" + "\n".join(map(printable, sentences)))
        else:
            self.show({"results": [asdict(each) for each in results], "conclusions": sentences})
        failed = [each for each in results if each.error]
        for each in failed:
            self.stderr.write(printable(f"anvil: The {each.part} test ({each.target}) failed: {each.error}"))
        if failed:
            sys.exit(EXIT_FAILURE)
