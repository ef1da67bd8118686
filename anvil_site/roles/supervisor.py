"""The supervisor, which prepares a node's shared resources and keeps its child processes running.

The main thread has no event loop. It waits for signals, child exits and readiness messages on pipes. The kernel's
parent-death signal terminates the children if the supervisor is killed. When the primary store fails, the supervisor
stops its children and starts over on the other stores, while clients queue on the listening sockets.
"""

from __future__ import annotations

import contextlib
import logging
import multiprocessing.connection
import os
import selectors
import signal
import socket
import sys
import tempfile
import time
from pathlib import Path
from types import FrameType

import psycopg
from django.core.checks import run_checks
from django.db import DatabaseError, connections

from anvil_durability.child_process import python_environment
from anvil_durability.cluster.membership import ClusterError
from anvil_durability.databases.binaries import EmbeddedPostgresError, find_binaries, select_binaries
from anvil_durability.databases.external_checks import UnsuitableDatabase
from anvil_durability.databases.mirrors.primary import reports_damage
from anvil_durability.drive_calls import call_on_drive
from anvil_durability.durable_files import make_private_directory
from anvil_durability.node_state.mirrored_server import MirroredServer
from anvil_durability.node_state.primary_store import pass_to_children
from anvil_durability.node_state.record import NodeRecord
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site import checks
from anvil_site.configuration.option_checks import variables_with_comments
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import load_options, option_text
from anvil_site.configuration.options import Options
from anvil_site.configuration.provisioning_options import DISPOSABLE_VARIABLE
from anvil_site.configuration.resources import RESOURCES_VARIABLE, usable_resources
from anvil_site.configuration.wrapped_keys import export_server_keys
from anvil_site.node.cluster.cluster_port import ClusterPort, open_cluster_port
from anvil_site.node.cluster.member_stores import is_member
from anvil_site.node.connection_budget import node_connections
from anvil_site.node.drives.storage_lock import StorageLock
from anvil_site.node.processes.child import ChildProcess
from anvil_site.node.processes.load_table import create_load_table
from anvil_site.node.processes.orphans import reap_orphans
from anvil_site.node.processes.prefork import prefork, preload_steward
from anvil_site.node.processes.process_setup import trim_heap
from anvil_site.node.processes.running_node import RunningNode, remove_status_files
from anvil_site.node.processes.sockets import BindFailed, BoundSocket, bind, bind_console
from anvil_site.node.start.banner import format_banner
from anvil_site.node.start.memory_limit import MemoryLimit
from anvil_site.node.start.system_limits import check_system_limits, describe_shortage, explain_failed_start
from anvil_site.node.start.vault_keys import wait_for_server_keys
from anvil_site.node.state.node_storage import NodeStorage, StorageFailure
from anvil_site.observability import logs, metrics_endpoint
from anvil_site.roles.child_commands import define_children
from anvil_site.roles.registration import NodePorts, register_node
from anvil_site.tls.directory import TlsFileError
from anvil_site.tls.reloading import SharedCertificate, open_certificate
from control.global_copy.source import CutOff
from dataplane.crypto.vault_rejections import REJECTION_FILE
from dataplane.errors import DomainError
from dataplane.runtime import failpoints
from dataplane.runtime.system_limits.scratch_space import directory_for_sockets
from dataplane.shards.store.pinned_directory import with_plain_paths

logger = logging.getLogger("anvil_site.roles.supervisor")

_STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT)
_SHUTDOWN_GRACE_SECONDS = 5.0
"""The additional time that children get after draining to release their resources."""
_SOCKET_DIR_LIMIT_BYTES = 84
"""The maximum length of the socket directory's path. It leaves room for socket names within the 107-byte limit."""
_FAILURE_DETECTION_SECONDS = 8.0
"""The time allowed for the store monitor to detect that the primary store has failed."""
_ABANDON_SECONDS = 2.0
"""The time that children get to exit after a storage failure, and again after being killed."""


class NodeStartFailed(Exception):
    """The node cannot start. The message is intended for the operator."""


class _StopRequested(BaseException):
    """A stop signal arrived while the node was still starting."""


class Supervisor:
    """The parent process of a node. `run()` blocks until the node has stopped and returns the exit status."""

    def __init__(self, options: Options, *, accept_loss: bool = False) -> None:
        """Create the supervisor. `accept_loss` applies only to the first time the stores are opened."""
        self._options = options
        select_binaries(options.embedded_database_binaries)  # It must be in the environment that a restart restores.
        self._resources = usable_resources(os.environ)
        os.environ[RESOURCES_VARIABLE] = str(self._resources)
        self._memory = MemoryLimit(self._resources, options.workers)
        self._environ = dict(os.environ)
        self._accept_loss = accept_loss
        self._storage: NodeStorage | None = None
        self._storage_type: type[NodeStorage] = NodeStorage
        self._layout: StorageLayout | None = None
        self._failure: StorageFailure | None = None
        self._lost_paths: list[str] = []
        self._lock: StorageLock | None = None
        self._listening: list[BoundSocket] = []
        self._certificate: SharedCertificate | None = None
        self._cluster: ClusterPort | None = None
        self._children: list[ChildProcess] = []
        self._shared_memory_fds: list[int] = []
        """The descriptors of the memory that the children share."""
        self._short_socket_dir: tempfile.TemporaryDirectory[str] | None = None
        self._starting = True
        self._wakeup, self._wakeup_writer = socket.socketpair()
        self._selector = selectors.DefaultSelector()

    def run(self) -> int:
        self._catch_signals()
        self._configure_logs()
        for variable in variables_with_comments(self._options):
            logger.warning(
                "An option's value contains ' #', and what follows is part of the value; put comments on lines of "
                "their own",
                extra={"option": variable},
            )
        if armed := failpoints.arm_from(os.environ):
            logger.warning("Fail points are active: this node is under test", extra={"names": armed})
        try:
            self._check_and_listen()
            return self._serve()
        except CutOff:
            return self._fail(
                "The global database is unreachable. Until it returns, a node starts only if its drives, server keys, "
                "ROOT_USER, DEFAULT_BUCKETS and APPLY_FILE need no change there. Undo the change, or start it later."
            )
        except (
            StorageError,
            ClusterError,
            BindFailed,
            TlsFileError,
            EmbeddedPostgresError,
            UnsuitableDatabase,
            NodeStartFailed,
            InvalidOptions,
            DomainError,
        ) as error:
            return self._fail(str(error))
        except (DatabaseError, psycopg.Error) as error:
            reason = " ".join(str(error).split())
            return self._fail(f"The database refuses what a node needs to start: {reason}")
        except (OSError, RuntimeError) as error:
            return self._fail(describe_shortage(error))
        except _StopRequested:
            return 0
        finally:
            self._starting = False
            self._stop()

    def _fail(self, message: str) -> int:
        lines = (with_plain_paths(message), self._memory.explain_kill(), *explain_failed_start(self._options, message))
        sys.stderr.writelines(f"anvil: {line}\n" for line in lines if line)
        return 1

    def _serve(self) -> int:
        """Serve until a stop signal, starting over whenever the primary store or the database fails."""
        failure, record, is_paused = None, None, False
        while True:
            self._starting, self._failure = not is_paused, None
            try:
                node = self._register_again() if is_paused else self._prepare(failure, record)
            except (DatabaseError, psycopg.Error, OSError) as error:
                self._fail_if_storage_failed(error, failure)
            else:
                self._starting = False
                if is_paused := node is not None and self._supervise(node):
                    continue
            if (failure := self._failure) is None:
                return 0
            if not failure.is_fatal:
                logger.error("Recovering from a storage failure", extra={"reason": failure.reason})
            record, is_paused = self._abandon(), False

    def _fail_if_storage_failed(self, error: Exception, earlier: StorageFailure | None) -> None:
        """Treat the error as a storage failure if the primary store has failed or the database is damaged.

        Raise any other error again, and damage that a recovery has not repaired.
        """
        database = self._storage.database if self._storage is not None else None
        if database is None or database.mirrors is None or not database.mirrors.current():
            raise error
        if reports_damage(str(error)) and not (earlier is not None and earlier.is_damage):
            message = " ".join(str(error).split())
            self._failure = StorageFailure(f"The embedded database is damaged: {message}.", is_damage=True)
        deadline = time.monotonic() + _FAILURE_DETECTION_SECONDS
        while self._failure is None and time.monotonic() < deadline:
            self._wait(deadline - time.monotonic())
        if self._failure is None:
            raise error

    # Startup

    def _check_and_listen(self) -> None:
        """Run the system checks, lock the stores and bind the sockets. A failure here leaves the stores unchanged."""
        if shortage := self._memory.check() or check_system_limits(self._options):
            raise NodeStartFailed(shortage)
        problems = run_checks(tags=[checks.TAG])
        if problems:
            lines = (f"{problem.msg} {problem.hint or ''}".rstrip() for problem in problems)
            raise NodeStartFailed("\n  ".join(["The node refuses to start:", *lines]))
        options, member = self._options, is_member(self._options)
        # A member that only stores shards needs no PostgreSQL.
        if options.embedded_database and (options.embedded_database_binaries or not member):
            find_binaries()
        self._lock = StorageLock(self._options.storage_paths)
        if member:
            from anvil_site.roles.cluster_member import ClusterMemberStorage  # noqa: PLC0415 - only for members

            self._storage_type = ClusterMemberStorage
            preload_steward()
        self._certificate = open_certificate(
            self._options.tls_directory, required=self._options.tls_required, password=self._options.tls_key_password
        )
        wait_for_server_keys(self._options)  # The ports stay closed meanwhile, so that clients try other nodes.
        api = bind(self._options.api_listen, "API_LISTEN_ADDR")
        self._listening.append(api)
        admin = bind_console(self._options.admin_listen, is_default=not option_text("ADMIN_LISTEN_ADDR", os.environ))
        self._listening.append(admin)
        if self._options.cluster_secret is not None:
            self._cluster = open_cluster_port(self._options.cluster_listen, self._options.public_cluster_addrs)
            self._listening.append(self._cluster.shards)

    def _prepare(self, failure: StorageFailure | None, record: NodeRecord | None) -> RunningNode | None:
        """Open the storage with these arguments and register the node. Return None if the storage fails meanwhile."""
        wait_for_server_keys(self._options)  # After a storage failure, the options have been loaded again.
        storage = self._open_storage(failure, record)
        return self._register(storage, accept_loss=self._accept_loss and failure is None, is_resuming=False)

    def _register_again(self) -> RunningNode | None:
        """Replace the children while the storage stays open. Return None if the storage fails meanwhile."""
        storage = self._storage
        assert storage is not None
        logger.info("Pausing, because the region is being renamed, or a region has been promoted")
        children = self._children
        is_stopped = self._end_children(self._drain_seconds, is_patient=True)
        self._starting = True
        if is_stopped or self._wait(0).intersection(_STOP_SIGNALS):
            raise _StopRequested
        for child in children:
            self._remove_gauges(child.last_pid)
        return self._register(storage, accept_loss=False, is_resuming=True)

    def _pause(self, seconds: float) -> bool:
        self._wait(seconds)
        return self._failure is None

    def _register(self, storage: NodeStorage, *, accept_loss: bool, is_resuming: bool) -> RunningNode | None:
        api, admin = self._listening[:2]
        told = tuple(str(address) for address in self._cluster.told) if self._cluster else ()

        def register() -> RunningNode:
            ports = NodePorts(api, admin, self._certificate, told, self._make_socket_dir(storage.layout))
            self._options, node, self._lost_paths = register_node(
                self._options, storage, ports, accept_loss=accept_loss, is_resuming=is_resuming
            )
            return node

        return storage.when_available(register, self._pause)

    def _open_storage(self, failure: StorageFailure | None, record: NodeRecord | None) -> NodeStorage:
        """Open the stores and the embedded database, and prepare the primary store for the children."""
        assert self._lock is not None
        options = self._options
        tuned = dict(setting.split("=", 1) for setting in options.embedded_database_settings)

        def on_failure(found: StorageFailure) -> None:
            if self._storage is storage and self._failure is None:
                self._failure = found
                self._wakeup_writer.send(b"\0")

        settings = {
            **self._resources.database_settings,
            **tuned,
            "max_connections": str(max(100, node_connections(options))),
        }
        storage = self._storage = self._storage_type(options, self._lock, settings, on_failure)
        storage.open(accept_loss=self._accept_loss and failure is None, failure=failure, remembered=record)
        layout = self._layout = storage.layout
        make_private_directory(layout.logs)
        self._configure_logs()
        metrics_endpoint.prepare_directory(layout.metrics)
        os.environ[metrics_endpoint.DIRECTORY_VARIABLE] = str(layout.metrics)
        pass_to_children(storage.primary)
        for store in (each for each in storage.stores if each.fault):
            logger.error("Store unavailable", extra={"path": str(store.path), "reason": store.fault})
        return storage

    def _configure_logs(self) -> None:
        """Configure logging. Log lines reach the web console only while there is a primary store to write them to."""
        options, folder = self._options, self._layout.logs if self._layout is not None else None
        logs.configure(
            options.log_level,
            process="supervisor",
            access_log=options.access_log,
            form=options.log_format,
            folder=folder,
        )

    def _make_socket_dir(self, layout: StorageLayout) -> Path:
        """Create the directory for Unix sockets: `run/`, or a private temporary directory if that path is too long."""
        make_private_directory(layout.run)
        (layout.run / REJECTION_FILE).unlink(missing_ok=True)  # After a restart, the node tries Vault again.
        if len(os.fsencode(str(layout.run))) <= _SOCKET_DIR_LIMIT_BYTES:
            return layout.run
        if self._short_socket_dir is None:
            self._short_socket_dir = tempfile.TemporaryDirectory(prefix="anvil-", dir=directory_for_sockets())
        return Path(self._short_socket_dir.name)

    def _define_children(self) -> tuple[list[ChildProcess], ChildProcess]:
        """Return the workers and the steward, which may be the only worker, and create the memory that they share."""
        assert self._lock is not None
        descriptors = {"api": self._listening[0].socket.fileno(), "admin": self._listening[1].socket.fileno()}
        if self._certificate is not None:
            descriptors["tls"] = self._certificate.descriptor
        shared = {"load": create_load_table(self._options.workers)}
        self._shared_memory_fds += shared.values()
        count, is_small = self._options.workers, self._resources.is_small
        return define_children(count, self._lock, descriptors | shared, self._cluster, is_small=is_small)

    def _wait_readable(self, descriptor: int) -> bool:
        """Wait until `descriptor` is readable. Return False if the storage fails first."""
        while self._failure is None:
            if descriptor in multiprocessing.connection.wait([descriptor, self._wakeup]):
                return True
            signals = self._wait(0)
            if signals.intersection(_STOP_SIGNALS):
                raise _StopRequested
            if signal.SIGHUP in signals:
                self._reload()
        return False

    def _start_child(self, child: ChildProcess) -> None:
        child.start(python_environment(), export_server_keys())
        assert child.ready_fd is not None
        self._selector.register(child.ready_fd, selectors.EVENT_READ, child)
        logger.info("Process started", extra={"child": child.name, "child_pid": child.pid})

    # Supervision

    def _supervise(self, node: RunningNode) -> bool:
        """Keep the children running until a stop signal or a failure. Return True if the node must register again."""
        assert self._storage is not None
        workers, steward = self._define_children()
        self._children = list(dict.fromkeys([*workers, steward]))
        if len(self._children) > 1:
            prefork(self._children, self._options.tls_directory, self._wait_readable)
        # A member finds the shards on other nodes only through its steward.
        for child in self._children if node.is_member else workers:
            self._start_child(child)
        trim_heap()
        serving = False
        while self._failure is None:
            due = [child.restart_at for child in self._children if child.restart_at is not None]
            signals = self._wait(min([1.0 if node.is_member else 5.0, *(at - time.monotonic() for at in due)]))
            if signals.intersection(_STOP_SIGNALS):
                logger.info("Draining", extra={"drain_seconds": self._options.drain_seconds})
                self._failure = None
                return False
            if (signal.SIGUSR1 in signals or self._storage.has_new_home) and self._failure is None:
                return True
            if signal.SIGHUP in signals:
                self._reload()
            self._restart_postgres(self._storage.database)
            if serving and steward.was_ready and self._failure is None:
                self._storage.maintain()
            if self._failure is not None:
                break
            self._reap_orphans()
            for child in self._children:
                if (status := child.exited()) is not None:
                    self._on_child_exit(child, status, workers)
                if child.restart_at is not None and child.restart_at <= time.monotonic():
                    with child.retrying_after_shortage(child.name):
                        self._remove_gauges(child.last_pid)
                        self._start_child(child)
            if not serving and all(child.ready for child in workers):
                serving = True
                if steward.is_waiting:  # It starts last, so that clients are served as early as possible.
                    self._start_child(steward)
                with contextlib.suppress(OSError):  # The node keeps serving if standard output is closed.
                    layout = self._storage.layout
                    sys.stdout.write(format_banner(node, layout, self._options, self._lost_paths, self._certificate))
                    sys.stdout.flush()
        return False

    def _on_child_exit(self, child: ChildProcess, status: int, workers: list[ChildProcess]) -> None:
        """Log a child's exit and clean up after it.

        Raises `NodeStartFailed` for a worker if none has ever been ready, so that the operator notices. Otherwise the
        child will be restarted.
        """
        reason = f"signal {signal.Signals(-status).name}" if status < 0 else f"status {status}"
        shortage = self._memory.explain_kill()
        logger.error(
            "Steward exited" if child.name == "steward" else "Worker exited",
            extra={"child": child.name, "reason": reason} | ({"cause": shortage} if shortage else {}),
        )
        if child.ready_fd is not None:
            self._selector.unregister(child.ready_fd)
            child.close_pipe()
        with contextlib.suppress(RuntimeError):  # If no thread can start, the gauges are removed before the restart.
            self._remove_gauges(child.last_pid)
        assert self._storage is not None
        if child in workers and not any(each.was_ready for each in workers) and not self._storage.should_retry_start():
            cause = f". {shortage}" if shortage else "; see its log lines above."
            raise NodeStartFailed(f"{child.name} exited with {reason} before it was ready{cause}")

    def _remove_gauges(self, pid: int) -> None:
        assert self._layout is not None
        with contextlib.suppress(OSError):
            call_on_drive(
                self._layout.root, lambda root: metrics_endpoint.mark_process_dead(pid, StorageLayout(root).metrics)
            )

    def _restart_postgres(self, database: MirroredServer | None) -> None:
        """Restart the embedded PostgreSQL server if it has exited. Workers reconnect automatically."""
        if database is None or database.server.exit_code() is None or self._failure is not None:
            return
        logger.error("Embedded PostgreSQL exited", extra={"status": database.server.exit_code()})
        database.server.stop()
        self._starting = True  # Let a stop signal interrupt the recovery.
        try:
            database.restart()
        except EmbeddedPostgresError as error:
            if database.mirrors is None or not database.mirrors.current():
                raise NodeStartFailed(f"The embedded PostgreSQL exited and cannot be restarted: {error}") from error
            self._failure = StorageFailure(str(error))
        finally:
            self._starting = False

    def _reap_orphans(self) -> None:
        """Reap the orphaned processes that the supervisor inherits when it runs as PID 1 in a container."""
        if os.getpid() != 1:
            return
        database = self._storage.database if self._storage is not None else None
        own = {child.pid for child in self._children} | {database.server.pid if database else None}
        reap_orphans(own)

    def _reload(self) -> None:
        """Apply the reloadable options from ENV_FILE and NAME_FILE files. If a value is invalid, nothing changes."""
        try:
            self._options = load_options(os.environ)
        except InvalidOptions as error:
            logger.error("Configuration reload failed", extra={"problems": error.problems})
            return
        logs.set_level(self._options.log_level, access_log=self._options.access_log)
        for child in self._children:
            child.send(signal.SIGHUP)
        logger.info("Configuration reloaded")

    # Shutdown

    def _abandon(self) -> NodeRecord | None:
        """Stop everything that uses the failed storage, undo `_prepare`, and return the node's last record."""
        assert self._storage is not None
        record = self._storage.abandon()
        self._storage = self._layout = None
        self._configure_logs()
        if self._end_children(_ABANDON_SECONDS):
            raise _StopRequested
        connections.close_all()
        os.environ.clear()
        os.environ.update(self._environ)
        self._options = load_options(os.environ)
        return record

    def _end_children(self, timeout_seconds: float, *, is_patient: bool = False) -> bool:
        """Stop the children, by force after the deadline or a stop signal. Return whether such a signal came.

        If the caller `is_patient`, the signal does not shorten their time.
        """
        for child in self._children:
            child.send(signal.SIGTERM)
        deadline, is_interrupted = time.monotonic() + timeout_seconds, False
        while any(child.pid is not None and child.exited() is None for child in self._children):
            is_interrupted |= bool(self._wait(min(1.0, deadline - time.monotonic())).intersection(_STOP_SIGNALS))
            if (is_interrupted and not is_patient) or time.monotonic() >= deadline:
                for child in self._children:
                    child.kill(_ABANDON_SECONDS)
        for child in self._children:
            if child.ready_fd is not None:
                self._selector.unregister(child.ready_fd)
                child.close_pipe()
        self._children = []
        while self._shared_memory_fds:
            os.close(self._shared_memory_fds.pop())
        if self._short_socket_dir is not None:
            self._short_socket_dir.cleanup()
            self._short_socket_dir = None
        return is_interrupted

    @property
    def _drain_seconds(self) -> float:
        return self._options.drain_notice_seconds + self._options.drain_seconds + _SHUTDOWN_GRACE_SECONDS

    def _stop(self) -> None:
        """Drain the children and release the node's resources. This is also safe after a partial start."""
        for listening in self._listening:
            listening.socket.close()  # Clients are refused once the workers have closed their copies.
        is_disposable = DISPOSABLE_VARIABLE in os.environ
        self._end_children(0.0 if is_disposable else self._drain_seconds)
        if self._storage is not None:
            (self._storage.abandon if is_disposable else self._storage.close)()
        if self._cluster is not None:
            self._cluster.gossip.close()
        if self._layout is not None:
            with contextlib.suppress(OSError):
                call_on_drive(self._layout.root, remove_status_files)
        if self._lock is not None:
            self._lock.release()

    # Signals and waiting

    def _catch_signals(self) -> None:
        for end in (self._wakeup, self._wakeup_writer):
            end.setblocking(False)
        signal.set_wakeup_fd(self._wakeup_writer.fileno(), warn_on_full_buffer=False)
        self._selector.register(self._wakeup, selectors.EVENT_READ, None)
        for signum in (*_STOP_SIGNALS, signal.SIGHUP, signal.SIGUSR1, signal.SIGCHLD):
            signal.signal(signum, self._on_signal)

    def _on_signal(self, number: int, _: FrameType | None) -> None:
        if self._starting and number in _STOP_SIGNALS:
            raise _StopRequested

    def _wait(self, timeout_seconds: float) -> set[int]:
        """Wait for an event or the timeout, read the children's readiness messages, and return the signals received."""
        signals: set[int] = set()
        for key, _ in self._selector.select(max(0.0, timeout_seconds)):
            if key.data is None:
                try:
                    signals.update(self._wakeup.recv(4096))
                except BlockingIOError:
                    continue
            else:
                self._selector.unregister(key.fd)
                key.data.read_ready()
        return signals
