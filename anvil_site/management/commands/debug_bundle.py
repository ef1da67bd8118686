"""Writes an archive of diagnostic information for a bug report."""

from __future__ import annotations

import io
import os
import tarfile
import time
from argparse import ArgumentParser
from pathlib import Path
from typing import Any

from django.core.management.base import CommandError

from control.management.output import EXIT_FAILURE, ControlCommand


class Command(ControlCommand):
    help = (
        "Write a .tar.gz with the state of this node for a bug report: options, health, metrics, cluster, databases, "
        "tasks. Without secrets and names of objects; look through it before you share it."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("file", nargs="?", help="default: anvil-debug-TIME.tar.gz")
        parser.add_argument("--log", type=Path, help="the node's log, of which the last 16 MiB are added")

    def run(self, **given: Any) -> None:
        from anvil_site.management.diagnostics import collect_diagnostics

        path = Path(given["file"] or f"anvil-debug-{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}.tar.gz")
        try:
            descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        except OSError as error:
            raise CommandError(f"{path} cannot be written: {error.strerror}", returncode=EXIT_FAILURE) from error
        names = []
        with open(descriptor, "wb") as file, tarfile.open(fileobj=file, mode="w:gz") as bundle:
            for name, data in collect_diagnostics(given["log"]):
                member = tarfile.TarInfo(name)
                member.size, member.mtime, member.mode = len(data), int(time.time()), 0o600
                bundle.addfile(member, io.BytesIO(data))
                names.append(name)
        self.show({"file": str(path), "contents": names})
