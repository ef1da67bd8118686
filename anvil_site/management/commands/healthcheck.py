"""Checks whether a node is ready, for container health checks and scripts."""

from __future__ import annotations

import ssl
import sys
import urllib.error
from argparse import ArgumentParser
from typing import Any

from django.core.management.base import CommandError

from anvil_site.management.local_node import local_url, open_without_proxy
from control.management.command import AnvilCommand

_TIMEOUT_SECONDS = 5.0
USAGE = 2


class Command(AnvilCommand):
    help = (
        "Health check: print the response of the node's /ready. Exit 0 if it is ready, 1 if not or if no node runs "
        "on STORAGE_PATH."
    )

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--url", help="the node's address; default: the node that runs on STORAGE_PATH")

    def handle(self, *_: Any, **given: Any) -> None:
        url = f"{(given['url'] or local_url()).rstrip('/')}/ready"
        if not url.startswith(("http://", "https://")):
            raise CommandError(f"{url} is not an http address", returncode=USAGE)
        try:
            with open_without_proxy(url, _TIMEOUT_SECONDS, verify=bool(given["url"])) as reply:
                self.stdout.write(reply.read().decode(), ending="")
        except urllib.error.HTTPError as error:
            with error:
                self.stdout.write(error.read().decode(errors="replace"), ending="")
            sys.exit(1)
        except OSError as error:
            if isinstance(reason := getattr(error, "reason", None), ssl.SSLCertVerificationError):
                raise CommandError(
                    f"The certificate of {url} is not trusted ({reason.verify_message}). If a private authority issued "
                    "it, add that authority to CAs in TLS_DIRECTORY, or name it in SSL_CERT_FILE.",
                    returncode=1,
                ) from error
            raise CommandError(f"{url} does not answer: {error}", returncode=1) from error
