"""Measures how many statements a second the tunnel can carry to the primary.

    python -m benchmarks.tunnel_cost [--forwarders 0,1,4]

pgbench sends short prepared statements from another node. A small machine is saturated before the tunnel is, so the cap
is calculated: the rate at which the primary's busiest tunnel process would use a whole core.

In one run with 32 connections on two cores, one forwarder carried 10,500 statements a second at 60 µs each, a cap of
16,700. Four carried 9,700 at 95 µs each, a cap of 35,800.
"""

from __future__ import annotations

import argparse
import re
import subprocess

import psutil

from anvil_durability.databases.binaries import find_binaries, program_environment
from tests.support.cluster.tunnel import forwarded_tunnel

CLIENTS = 32
STATEMENTS = 2000
STATEMENT = "SELECT repeat('x', 300)"


def measure(count: int) -> str:
    with forwarded_tunnel(count, 2) as (primary, other):
        processes = [psutil.Process(), *primary.processes()]
        before = [sum(process.cpu_times()[:2]) for process in processes]
        flags = ["--no-vacuum", "--protocol=prepared", f"--client={CLIENTS}", f"-t{STATEMENTS}", "--file=-"]
        output = subprocess.check_output(
            [find_binaries() / "pgbench", *flags, other.url], input=STATEMENT, text=True, env=program_environment()
        )
        used = [sum(process.cpu_times()[:2]) - start for process, start in zip(processes, before, strict=True)]
    done, rate = CLIENTS * STATEMENTS, float(re.findall(r"tps = (\S+)", output)[0])
    return f"| {count} | {rate:,.0f} | {sum(used) / done * 1e6:.0f} µs | {done / max(used):,.0f} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--forwarders", default="0,1,4", help="the numbers to compare; with 0, the agent forwards")
    arguments = parser.parse_args()
    print("| Forwarders | Statements/s | CPU time of each | Cap |\n|--:|--:|--:|--:|")
    for count in arguments.forwarders.split(","):
        print(measure(int(count)), flush=True)


if __name__ == "__main__":
    main()
