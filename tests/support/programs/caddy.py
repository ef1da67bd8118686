"""Runs Caddy as a reverse proxy with the manual's `reverse_proxy h2c://` configuration."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.ports import free_ports
from tests.support.waiting import wait_until

CADDY = Path(sys.executable).with_name("caddy")

CADDYFILE = """
{{
    admin off
    auto_https off
    grace_period 1s
    default_bind 127.0.0.1
    servers {{
        protocols {protocols}
    }}
}}
{site}://127.0.0.1:{port} {{
    {tls}
    reverse_proxy {upstreams} {{
        lb_try_duration 10s
        {health}
    }}
}}
"""


def _accepts(port: int) -> bool:
    try:
        socket.create_connection(("127.0.0.1", port), timeout=1).close()
    except OSError:
        return False
    return True


@contextmanager
def caddy(
    *upstream_ports: int, port: int = 0, scheme: str = "h2c", health_path: str = "", certificates: Path | None = None
) -> Iterator[int]:
    """Its port; HTTP/1.1 and h2c on the outside. With `health_path` it looks there which upstreams to use.

    With `certificates`, a folder with `tls.crt` and `tls.key`, it serves HTTPS instead.
    """
    outside = {"site": "http", "protocols": "h1 h2c", "tls": ""}
    if certificates:
        outside = {"site": "https", "protocols": "h1 h2", "tls": f"tls {certificates}/tls.crt {certificates}/tls.key"}
    port = port or free_ports(1)[0]
    upstreams = " ".join(f"{scheme}://127.0.0.1:{upstream}" for upstream in upstream_ports)
    health = f"health_uri {health_path}\n        health_interval 50ms" if health_path else ""
    with tempfile.TemporaryDirectory() as directory:
        config = Path(directory) / "Caddyfile"
        config.write_text(CADDYFILE.format(port=port, upstreams=upstreams, health=health, **outside))
        with open(Path(directory) / "log", "w+b") as log:
            process = subprocess.Popen(
                [CADDY, "run", "--config", config, "--adapter", "caddyfile"],
                stdout=log,
                stderr=subprocess.STDOUT,
                env={"PATH": os.environ["PATH"], "HOME": directory, "XDG_DATA_HOME": directory},
            )
            try:
                wait_until(lambda: process.poll() is not None or _accepts(port), "Caddy to listen")
                assert process.poll() is None, (Path(directory) / "log").read_text()
                yield port
            finally:
                process.terminate()
                try:
                    process.wait(20)
                except subprocess.TimeoutExpired:
                    process.kill()
                    process.wait()
                    raise
