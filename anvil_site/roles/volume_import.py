"""Imports MinIO's data from the directories of `anvil server`, before the node opens its ports.

The import writes to a private node on loopback. Clients cannot connect meanwhile, so none of them can take an object
that has not arrived yet for a missing one.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from types import FrameType
from typing import Final, NoReturn

from anvil.s3.connection import S3Connection
from anvil.s3.endpoints import Endpoint
from anvil.s3.errors import CommandFailed
from anvil.s3.request_signing import Credential
from anvil_cli.minio_import.migration import import_volume
from anvil_cli.minio_volume.source import VOLUME_JOBS, MinioVolume
from anvil_cli.output import CommandOutput, counted, readable_size
from anvil_cli.s3_import.context import ImportOptions
from anvil_cli.s3_import.stores import S3Store
from anvil_cli.session import CommandSession
from anvil_durability.child_process import make_preexec_fn, python_environment
from anvil_durability.drive_calls import free_bytes
from anvil_durability.node_state.primary_store import find_layout
from anvil_durability.storage_layout import StorageError
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import environment_with_flags
from anvil_site.configuration.options import Options
from anvil_site.configuration.provisioning_options import IMPORTING_VARIABLE
from anvil_site.node.drives.reserved_space import database_reserve
from anvil_site.node.processes.running_node import read_running_node
from anvil_site.node.start.minio_directories import IN_PLACE_TARGET, find_journal, new_journal, record_import
from anvil_site.node.start.minio_secrets import read_minio_secrets
from dataplane.erasure.profile import choose_profile

_ANVIL: Final = (sys.executable, "-P", "-m", "anvil_site")
_PRIVATE_OPTIONS: Final = {"api_listen": "127.0.0.1:0", "admin_listen": "127.0.0.1:0", "tls_required": "false"}
_POLL_SECONDS: Final = 0.05
_OUTAGE_SECONDS: Final = 60.0
"""The time for which requests are retried, which covers the restart of a worker."""
_DATABASE_BYTES: Final = 256 << 20
_BYTES_PER_VERSION: Final = 4096
"""An allowance for a version's rows, its journal entry and the partly used blocks of its shards."""


class VolumeImport:
    def __init__(self, options: Options, volumes: Sequence[Path]) -> None:
        """Check the keys, the drives and the free space. Raises `InvalidOptions` or `StorageError`."""
        if not (options.root_user and options.root_password):
            advice = "Set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD. If MinIO ran without them, both are minioadmin"
            raise InvalidOptions([f"IMPORT_MINIO needs MinIO's root user, which is not on its volume. {advice}"])
        self._options = options
        self._volumes = volumes
        self._key = Credential(options.root_user, options.root_password)
        self._output = CommandOutput(as_json=False)
        self._previous_handler = signal.signal(signal.SIGTERM, self._stop)
        signal.signal(signal.SIGINT, self._stop)
        self._node: subprocess.Popen[bytes] | None = None
        try:
            self._volume = MinioVolume(volumes, read_minio_secrets(os.environ))
            self._output.notice("measuring MinIO's data")
            count, size = self._volume.measure()
        except CommandFailed as error:
            raise StorageError(f"MinIO's data cannot be imported: {error}.") from error
        self._output.notice(f"MinIO has {counted(count, 'version')} with {readable_size(size)}")
        if omitted := self._volume.drives.omitted:
            self._output.notice(
                f"warning: MinIO had {counted(omitted, 'more drive')}. The node's redundancy depends on the number of "
                "its directories, so add any that you have forgotten"
            )
        require_space(options.storage_paths, count, size)

    def run(self) -> None:
        """Import, and record that this is done. Raises `StorageError` if the node must not start."""
        journal = find_journal(self._volumes) or new_journal(self._volume.drives.present[0])
        session = CommandSession({}, self._output, VOLUME_JOBS)
        try:
            with self._private_node() as target:
                self._create_kms_key()
                import_volume(session, self._volume, target, ImportOptions(journal))
                session.close()
        except CommandFailed as error:
            raise StorageError(f"The import has stopped: {error}. The next start continues it.") from error
        finally:
            self._output.close()
        if self._output.has_failed and self._options.import_minio != "partial":
            raise StorageError(
                "The import is incomplete, so the node does not start. MinIO's files are unchanged. Correct what is "
                "named above and start again, or set IMPORT_MINIO=partial to serve the rest."
            )
        record_import(self._options.storage_paths, self._volume.opened_at_activity)
        signal.signal(signal.SIGTERM, self._previous_handler)
        signal.signal(signal.SIGINT, signal.default_int_handler)

    @contextlib.contextmanager
    def _private_node(self) -> Iterator[S3Store]:
        environment = environment_with_flags(python_environment(), _PRIVATE_OPTIONS) | {IMPORTING_VARIABLE: "1"}
        self._node = node = subprocess.Popen(  # noqa: S603 - our own command
            [*_ANVIL, "serve", "--drain-seconds=0", "--log-level=warning"],
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,  # Its banner would announce that it is ready.
            preexec_fn=make_preexec_fn(signal.SIGTERM),  # noqa: PLW1509 - no other thread is at work yet
        )
        try:
            connection = S3Connection(Endpoint(f"http://{self._await_address(node)}", self._options.region, self._key))
            connection.outage_seconds = _OUTAGE_SECONDS
            yield S3Store(connection, IN_PLACE_TARGET)
            connection.close_all()
        finally:
            node.terminate()
            node.wait()

    def _await_address(self, node: subprocess.Popen[bytes]) -> str:
        while node.poll() is None:
            with contextlib.suppress(OSError, ValueError):
                running = read_running_node(find_layout(self._options.storage_paths))
                if running.pid == node.pid:
                    socket.create_connection(("127.0.0.1", int(running.api_address.rpartition(":")[2]))).close()
                    return running.api_address
            time.sleep(_POLL_SECONDS)
        raise StorageError("The import has not begun, because the node did not start. The lines above say why.")

    def _create_kms_key(self) -> None:
        """Create a key with the name of MinIO's, which applications send with SSE-KMS. It may exist already."""
        if name := self._volume.secrets.kms_name:
            command = [*_ANVIL, "admin", "encryption-keys", "create", "--tenant-name=default", f"--name={name}"]
            subprocess.run(command, env=python_environment(), capture_output=True, check=False)  # noqa: S603

    def _stop(self, number: int, _frame: FrameType | None) -> NoReturn:
        if self._node is not None:
            self._node.terminate()
            with contextlib.suppress(ChildProcessError):
                os.waitpid(self._node.pid, 0)
        os.write(sys.stderr.fileno(), b"anvil: The import was interrupted. The next start continues it.\n")
        os._exit(128 + number)  # Threads may be waiting for the node.


def require_space(stores: Sequence[Path], count: int, size: int) -> None:
    """Raise `StorageError` unless each file system has room for its share of the versions, apart from those it has."""
    profile = choose_profile(len(stores))
    assert profile is not None
    share = (size * profile.shards // profile.k + count * _BYTES_PER_VERSION) // len(stores)
    places: dict[int, Path] = {}
    needed: Counter[int] = Counter()
    for store in stores:
        place = next(path for path in (store, *store.parents) if os.access(path, os.F_OK))
        device = place.stat().st_dev
        places.setdefault(device, place)
        needed[device] += share - _used_bytes(store)
    for device, place in places.items():
        wanted = needed[device] + _DATABASE_BYTES + database_reserve(shutil.disk_usage(place).total)
        if (free := free_bytes(place)) < wanted:
            raise StorageError(
                f"The import needs {readable_size(wanted)} on the drive of {place}, which has {readable_size(free)} "
                "free, because MinIO's files stay until you remove them. Free that space, or start Anvil on another "
                "volume and run `anvil import minio DIR` (docs/start/minio-volume.md)."
            )


def _used_bytes(store: Path) -> int:
    """Return the space that an interrupted import has filled."""
    total = 0
    for parent, _, names in os.walk(store):
        for name in names:
            with contextlib.suppress(OSError):
                total += Path(parent, name).lstat().st_blocks * 512
    return total
