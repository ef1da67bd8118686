"""Imports MinIO's data from the directories of `anvil server`, before the node serves clients.

The import writes to a private node on loopback. Clients get 503 meanwhile, so none of them can take an object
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
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from types import FrameType
from typing import Final, NoReturn

from anvil.s3.connection import S3Connection
from anvil.s3.endpoints import Endpoint
from anvil.s3.errors import CommandFailed
from anvil.s3.request_signing import Credential
from anvil_cli.minio_import.journal import open_migration_journal
from anvil_cli.minio_import.migration import MigrationResult, import_volume
from anvil_cli.minio_import.target import IdentityTarget
from anvil_cli.minio_import.volume_files import is_store
from anvil_cli.minio_volume.errors import UnreadableData
from anvil_cli.minio_volume.layout import Finding
from anvil_cli.minio_volume.source import VOLUME_JOBS, MinioVolume
from anvil_cli.output import CommandOutput, counted, readable_size
from anvil_cli.s3_import.context import ImportOptions
from anvil_cli.s3_import.journal_set import JournalSet
from anvil_cli.s3_import.minio_admin import MinioAdminClient
from anvil_cli.s3_import.stores import S3Store
from anvil_cli.s3_import.target_record import read_imports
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
from anvil_site.node.start.import_marker import RECORD_LOST, ImportMarker, read_activities, write_marker
from anvil_site.node.start.minio_directories import IN_PLACE_TARGET, ImportStep, VolumeState, find_journal, new_journal
from anvil_site.node.start.minio_secrets import read_minio_secrets
from anvil_site.roles.import_listener import import_listener
from dataplane.erasure.profile import choose_profile
from dataplane.shards.store.file_systems import device_of

_ANVIL: Final = (sys.executable, "-P", "-m", "anvil_site")
_PRIVATE_OPTIONS: Final = {"api_listen": "127.0.0.1:0", "admin_listen": "127.0.0.1:0", "tls_required": "false"}
_POLL_SECONDS: Final = 0.05
_OUTAGE_SECONDS: Final = 60.0
"""The time for which requests are retried, which covers the restart of a worker."""
_DATABASE_BYTES: Final = 256 << 20
_BYTES_PER_VERSION: Final = 4096
"""An allowance for a version's rows, its journal entry and the partly used blocks of its shards."""


@contextlib.contextmanager
def planned_import(options: Options, volumes: Sequence[Path], state: VolumeState) -> Iterator[Callable[[], list[str]]]:
    """Answer probes, and provide the function that takes the state's step and returns warnings.

    Raises `InvalidOptions` or `StorageError` if the node must not start. A first import is checked before anything is
    written.
    """
    task = VolumeImport(options, volumes, state)
    handlers = {number: signal.signal(number, task.stop) for number in (signal.SIGTERM, signal.SIGINT)}
    with import_listener(options, task.progress):
        if state.step is ImportStep.IMPORT:
            task.check()
        yield task.run if state.step is ImportStep.IMPORT else task.attempt
    for number, handler in handlers.items():
        signal.signal(number, handler)


class VolumeImport:
    def __init__(self, options: Options, volumes: Sequence[Path], state: VolumeState) -> None:
        self._options = options
        self._volumes = volumes
        self._state = state
        self._output = CommandOutput(as_json=False)
        self._node: subprocess.Popen[bytes] | None = None
        self._total_bytes: int | None = None

    def progress(self) -> str:
        """Describe the progress for anyone who can reach the port, and therefore without names."""
        if self._total_bytes is None:
            return "measuring the volume"
        done, total = self._output.done_bytes, self._total_bytes
        return f"{100 * done // max(1, total)}% ({readable_size(done)} of {readable_size(total)})"

    def check(self) -> None:
        """Check the keys, the drives and, for a new node, the free space. Raises `InvalidOptions` or `StorageError`."""
        options = self._options
        if not (options.root_user and options.root_password):
            advice = "Set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD. If MinIO ran without them, both are minioadmin"
            raise InvalidOptions([f"IMPORT_MINIO needs MinIO's root user, which is not on its volume. {advice}"])
        self._key = Credential(options.root_user, options.root_password)
        self._activities = read_activities(self._volumes)
        try:
            self._volume = MinioVolume(self._volumes, read_minio_secrets(os.environ))
            if not any(map(is_store, options.storage_paths)):
                self._require_space(None)
        except CommandFailed as error:
            raise StorageError(f"MinIO's data cannot be imported: {error}.") from error
        if omitted := self._volume.drives.omitted:
            self._output.notice(
                f"warning: MinIO had {counted(omitted, 'more drive')}. The node's redundancy depends on the number of "
                "its directories, so add any that you have forgotten"
            )

    def attempt(self) -> list[str]:
        """Take a step whose failure must not stop a node that has already served its data."""
        assert self._state.marker is not None
        try:
            self.check()
            return self.run()
        except (InvalidOptions, StorageError) as error:
            return [f"The record of the import from MinIO was not updated. {error}"]

    def run(self) -> list[str]:
        """Import, record the result and return warnings. Raises `StorageError` if the node must not start."""
        root = find_journal(self._volumes) or new_journal(self._volume.drives.present[0])
        try:
            with self._private_node() as target:
                journals = JournalSet(root, self._volume.identity, target, is_in_store=True)
                if obstacle := self._obstacle(journals):
                    if self._state.marker is None:
                        raise StorageError(f"{obstacle}.")
                    if self._options.import_minio == "partial":
                        return [f"Nothing was imported, so the node may be incomplete. {obstacle}."]
                    raise StorageError(f"{obstacle}. IMPORT_MINIO=partial starts the node without importing.")
                tenant = read_imports(MinioAdminClient(target)).tenant_created.isoformat()
                journals.connect(self._output)
                problem = self._take_step(journals, ImportOptions(root))
        except CommandFailed as error:
            raise StorageError(f"The import has stopped: {error}. The next start continues it.") from error
        finally:
            self._output.close()
        marker = ImportMarker(self._activities, self._volume.identity, tenant, problem, locks_root=self._locks_root())
        write_marker(self._options.storage_paths, marker)
        return []

    def _obstacle(self, journals: JournalSet) -> str:
        """Return why nothing can be imported, or ""."""
        if not IdentityTarget(journals.target).accepts(self._key.access_key, self._key.secret_key):
            return (
                "The import needs the root key, which was revoked or disabled at Anvil. Set a new MINIO_ROOT_PASSWORD, "
                "and enable a disabled key with `anvil admin credentials enable`"
            )
        return RECORD_LOST if self._state.marker is not None and not journals.is_received() else ""

    def _locks_root(self) -> bool:
        """Return whether MinIO locks out root."""
        with contextlib.suppress(UnreadableData):  # The import reports that.
            return not self._volume.server_settings.allows_root
        return False

    def _take_step(self, journals: JournalSet, options: ImportOptions) -> str:
        """Return why the import is incomplete afterwards, or ""."""
        if self._state.step is ImportStep.ADOPT:
            self._output.notice("copying the journal of the import into the database")
            with open_migration_journal(journals) as journal:
                return journal.publish_state()
        if self._total_bytes is None:
            self._require_space(journals)
        if self._state.marker is None:  # Later, a missing key was deleted on purpose.
            self._create_kms_key()
        with contextlib.closing(CommandSession({}, self._output, VOLUME_JOBS)) as session:
            result = import_volume(session, self._volume, journals, options, target_locks_root=True)
        if self._state.step is ImportStep.IMPORT:
            _require_tolerated(result, self._options.import_minio)
        return result.problem

    def _require_space(self, journals: JournalSet | None) -> None:
        """Measure the volume, and require room for the versions that the journals do not record as imported."""
        self._output.notice("measuring MinIO's data")
        count = size = new_count = new_size = 0
        for bucket in self._volume.bucket_names():
            with journals.open(bucket) if journals else contextlib.nullcontext() as journal:
                for found in self._volume.scan(bucket):
                    if not isinstance(found, Finding):
                        count, size = count + 1, size + found.size
                        if journal is None or not journal.has_arrived(found):
                            new_count, new_size = new_count + 1, new_size + found.size
        self._total_bytes = size
        self._output.notice(f"MinIO has {counted(count, 'version')} with {readable_size(size)}")
        if new_count or journals is None:
            require_space(self._options.storage_paths, new_count, new_size, has_database=journals is not None)

    @contextlib.contextmanager
    def _private_node(self) -> Iterator[S3Store]:
        environment = environment_with_flags(python_environment(), _PRIVATE_OPTIONS) | {IMPORTING_VARIABLE: "1"}
        self._node = node = subprocess.Popen(  # noqa: S603 - our own command
            [*_ANVIL, "serve", "--drain-seconds=0", "--log-level=warning"],
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,  # Its banner would announce that it is ready.
            preexec_fn=make_preexec_fn(signal.SIGTERM),  # noqa: PLW1509 - it takes no lock of another thread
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

    def stop(self, number: int, _frame: FrameType | None) -> NoReturn:
        if self._node is not None:
            self._node.terminate()
            with contextlib.suppress(ChildProcessError):
                os.waitpid(self._node.pid, 0)
        os.write(sys.stderr.fileno(), b"anvil: The import was interrupted. The next start continues it.\n")
        os._exit(128 + number)  # Threads may be waiting for the node.


def _require_tolerated(result: MigrationResult, import_minio: str) -> None:
    needed = "partial" if result.lacks_objects else "objects"
    if result.problem and import_minio not in (needed, "partial"):
        served = "the rest" if result.lacks_objects else "the objects, which have all arrived"
        raise StorageError(
            "The import is incomplete, so the node does not start. MinIO's files are unchanged. Correct what is named "
            f"above and start again, or set IMPORT_MINIO={needed} to serve {served}. Any flags named above belong to "
            "`anvil import minio DIR`, which you can run once the node has started."
        )


def require_space(stores: Sequence[Path], count: int, size: int, *, has_database: bool) -> None:
    """Raise `StorageError` unless each file system has room for its share of the versions."""
    profile = choose_profile(len(stores))
    assert profile is not None
    share = (size * profile.shards // profile.k + count * _BYTES_PER_VERSION) // len(stores)
    places: dict[int, Path] = {}
    needed: Counter[int] = Counter()
    for store in stores:
        place = next(path for path in (store, *store.parents) if os.access(path, os.F_OK))
        device = device_of(place)
        places.setdefault(device, place)
        needed[device] += share
    for device, place in places.items():
        wanted = (
            needed[device] + (0 if has_database else _DATABASE_BYTES) + database_reserve(shutil.disk_usage(place).total)
        )
        if (free := free_bytes(place)) < wanted:
            raise StorageError(
                f"The import needs {readable_size(wanted)} on the drive of {place}, which has {readable_size(free)} "
                "free, because MinIO's files stay until you remove them. Free that space, or start Anvil on another "
                "volume and run `anvil import minio DIR` (docs/start/minio.md)."
            )
