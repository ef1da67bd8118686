"""The variables that the Dockerfile sets, and the behavior that differs in a container."""

from __future__ import annotations

import os
import signal
from collections.abc import Mapping
from typing import Final

IMAGE_STORAGE_PATH: Final = "ANVIL_IMAGE_STORAGE_PATH"
"""The variable that identifies the container image. Its value is the image's default for STORAGE_PATH."""
IMAGE_LISTEN_ADDR: Final = "ANVIL_IMAGE_LISTEN_ADDR"
"""The variable that holds the image's default for API_LISTEN_ADDR."""
IMAGE_DROPS_ROOT: Final = "ANVIL_IMAGE_DROPS_ROOT"
"""The variable that identifies the build target `minio`, which starts as root and then switches accounts."""


def emulate_default_sigterm() -> None:
    """Let SIGTERM end the first process of a container like any other. Without a handler, the kernel discards it."""
    if os.getpid() == 1:
        signal.signal(signal.SIGTERM, lambda number, _: os._exit(128 + number))


def without_image_address(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the environment without the image's API_LISTEN_ADDR, which must not override MinIO's port."""
    default = ("API_LISTEN_ADDR", environ.get(IMAGE_LISTEN_ADDR))
    return dict(item for item in environ.items() if item != default)


def volume_advice() -> str:
    """Return the remedy to append to a permission error for a storage path, or "" outside the image."""
    if IMAGE_STORAGE_PATH not in os.environ:
        return ""
    advice = f" Mount a directory there, and run `chown {os.geteuid()}:{os.getegid()}` on it on the host."
    advice += " For a named volume, run that command in a container with `--user root`."
    if IMAGE_DROPS_ROOT not in os.environ:
        advice += " The image from `docker build --target minio` does this itself for a directory that belongs to root."
    return advice
