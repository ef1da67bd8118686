"""Runs nginx on loopback with a few lines of configuration."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.programs.foreign_programs import accepts, installed, running

_TEMPORARY = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))


@contextmanager
def plain_nginx(folder: Path, port: int, server: str, general: str = "") -> Iterator[str]:
    """Yield the URL. `server` and `general` are the contents of the `server` and `http` blocks."""
    blocks = f"http {{ access_log off; {_TEMPORARY} {general} server {{ listen 127.0.0.1:{port}; {server} }} }}"
    (folder / "nginx.conf").write_text(f"daemon off; master_process off; pid pid; user root; events {{}} {blocks}")
    command = [installed("nginx", "nginx-light"), "-e", "stderr", "-p", f"{folder}/", "-c", "nginx.conf"]
    with running(command, {}, folder / "nginx.log", lambda: accepts(port)):
        yield f"http://127.0.0.1:{port}"
