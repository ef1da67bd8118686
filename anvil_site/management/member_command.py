"""The base class of `anvil cluster init` and `anvil cluster join`, which enroll a node once and then serve."""

# ruff: noqa: PLC0415 - the arguments are parsed before anything slow is imported

from __future__ import annotations

import dataclasses
import os
import signal
import sys
from abc import ABC, abstractmethod
from argparse import ArgumentParser, ArgumentTypeError
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from django.core.management.base import CommandError

from anvil_durability.cluster import addresses
from anvil_durability.cluster.membership import (
    PORT_COUNT,
    ClusterError,
    Member,
    MembershipRecord,
    load_membership,
    save_membership,
)
from anvil_durability.databases.binaries import EmbeddedPostgresError, find_binaries, select_binaries
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site.cluster.option_defaults import remembered_flags
from anvil_site.configuration import option_kinds as kinds
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import environment_with_flags, is_option_set, load_options
from anvil_site.configuration.options import OPTIONS, Options
from anvil_site.management.serve_command import ServeCommand
from control.management.output import EXIT_FAILURE, EXIT_USAGE
from dataplane.errors import DomainError

if TYPE_CHECKING:
    from anvil_durability.cluster.enrollment import Candidate
    from anvil_durability.node_state.survey import StorageSurvey

Flags = Mapping[str, Any]


def add_ttl_argument(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--ttl",
        type=argument_type(kinds.seconds(1, 30 * 86400).parse),
        default=86400.0,
        metavar="SECONDS",
        help="how long a token is valid (default: 86400; at most 30 days)",
    )


def add_wait_argument(parser: ArgumentParser, awaited: str) -> None:
    parser.add_argument(
        "--wait",
        type=argument_type(kinds.seconds(0, 86400).parse),
        default=300.0,
        metavar="SECONDS",
        help=f"how long to wait for {awaited} (default: 300)",
    )


def argument_type(parse: Callable[[str], Any]) -> Callable[[str], Any]:
    """Wrap a parser so that argparse shows the value, followed by the message of the parser's ValueError."""

    def convert(text: str) -> Any:
        try:
            return parse(text)
        except ValueError as error:
            raise ArgumentTypeError(f"{text!r} {error}") from error

    return convert


class MemberCommand(ServeCommand, ABC):
    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "--address",
            dest="member_address",
            metavar="HOST",
            type=argument_type(addresses.parse_address),
            help="the IP address or DNS name at which the other nodes reach this one (default: detected)",
        )
        parser.add_argument(
            "--name", type=argument_type(addresses.parse_name), help="the node's name (default: the host name)"
        )
        parser.add_argument(
            "--no-start", action="store_true", help="prepare the stores and exit; `anvil serve` then starts the node"
        )
        super().add_arguments(parser)

    @abstractmethod
    def primary_store(self, survey: StorageSurvey, flags: Flags) -> StorageLayout:
        """Return the store for the membership record, or raise `ClusterError` if the stores are unsuitable."""

    @abstractmethod
    def enroll(self, layout: StorageLayout, options: Options, flags: Flags) -> None:
        """Make the stores a member of a cluster, or raise `ClusterError`."""

    @abstractmethod
    def check_repetition(self, record: MembershipRecord, flags: Flags) -> None:
        """Raise `ClusterError` unless the command is one that could have written the record."""

    def resume(self, survey: StorageSurvey, flags: Flags) -> None:
        """Do what a repeated command asks of the stores of an existing member, or raise `ClusterError`."""

    def report(self, message: str) -> None:
        self.stderr.write(message, style_func=str)

    def handle(self, *arguments: Any, **flags: Any) -> None:
        from anvil_site.node.processes.sockets import BindFailed
        from anvil_site.tls.directory import TlsFileError

        # The first process of a container ignores signals that have no handler.
        signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
        try:
            self._prepare(flags)
        except InvalidOptions as error:
            raise CommandError(str(error), returncode=EXIT_USAGE) from error
        except (ClusterError, StorageError, BindFailed, TlsFileError, DomainError, EmbeddedPostgresError) as error:
            raise CommandError(str(error), returncode=EXIT_FAILURE) from error
        except OSError as error:
            message = f"The stores cannot be prepared: {error}. Correct this and repeat the command."
            raise CommandError(message, returncode=EXIT_FAILURE) from error
        self.stdout.flush()
        if not flags["no_start"]:
            super().handle(*arguments, **flags)

    def candidate(
        self, layout: StorageLayout, options: Options, flags: Flags, peers: Sequence[addresses.Endpoint] = ()
    ) -> Candidate:
        """Describe this machine, after checking that a node can start on it."""
        from anvil_durability.cluster.database.requirements import obstacles_to_joining
        from anvil_durability.cluster.enrollment import Candidate
        from anvil_site.cluster.shared_options import option_digests

        environ = environment_with_flags(os.environ, flags)
        listen, address = options.cluster_listen, flags["member_address"] or _default_address(options, peers)
        is_bound = is_option_set("CLUSTER_LISTEN_ADDR", environ) and not listen.is_name
        listen_host = listen.host if is_bound else addresses.default_listen_host(address)
        if addresses.is_loopback(listen_host) and listen_host != address:
            raise ClusterError(
                f"CLUSTER_LISTEN_ADDR is the loopback address {listen_host}, so the node cannot be reached at "
                f"{address}. Make the two addresses equal."
            )
        addresses.require_free_ports(listen_host, listen.port)
        _check_node(options)
        digests = option_digests(options)
        if not is_option_set("REGION", environ):
            del digests["REGION"]
        member = Member(flags["name"] or addresses.default_name(), address, listen.port)
        remembered = remembered_flags(flags, options)
        lacks_tls = options.tls_required and options.tls_directory is None
        return Candidate(layout, member, listen_host, remembered, digests, " ".join(obstacles_to_joining()), lacks_tls)

    def _prepare(self, flags: Flags) -> None:
        from anvil_durability.drive_calls import START_TIMEOUT_SECONDS
        from anvil_durability.node_state.survey import survey_storage
        from anvil_site.node.cluster.member_stores import find_member
        from anvil_site.node.drives.storage_lock import StorageLock

        for option in (each for each in OPTIONS if each.secret and flags[each.name]):
            message = f"A secret in {option.flag} would be lost at the next start. Use {option.flag}-file or ENV_FILE."
            raise CommandError(message, returncode=EXIT_USAGE)
        options = load_options(environment_with_flags(os.environ, flags))
        if not options.embedded_database:
            raise ClusterError(
                "GLOBAL_DATABASE_URL is set, but this command is for a cluster that runs its own database. Unset the "
                "database URLs, or start the node with `anvil serve` as described in docs/deploy/own-postgresql.md."
            )
        select_binaries(options.embedded_database_binaries)
        if options.embedded_database_binaries is not None:
            find_binaries()  # Otherwise, the node would become a member and then refuse to start.
        lock = StorageLock(options.storage_paths)
        try:
            survey = survey_storage(options.storage_paths, START_TIMEOUT_SECONDS)
            if (member := find_member(survey)) is not None:
                self._repeat(member.record, survey, options, flags)
                return
            layout = self.primary_store(survey, flags)
            lock.claim(layout.root)
            self.enroll(layout, options, flags)
            lock.claim(layout.root)  # Now that the record exists, this also locks out earlier versions.
        finally:
            lock.release()

    def _repeat(self, record: MembershipRecord, survey: StorageSurvey, options: Options, flags: Flags) -> None:
        """Check the command against an existing record, and remember the flags that have changed."""
        self.check_repetition(record, flags)
        if flags["member_address"] not in (None, record.node.address):
            raise ClusterError(
                f"This node is a member with the address {record.node.address}, which cannot be changed to "
                f"{flags['member_address']}. Remove the node from the cluster and join it again."
            )
        remembered = remembered_flags(flags, options, record.options)
        if remembered != record.options:
            if survey.primary is not None and load_membership(StorageLayout(survey.primary)) is not None:
                save_membership(StorageLayout(survey.primary), dataclasses.replace(record, options=remembered))
            else:
                self.stderr.write("anvil: The changed flags are not remembered, because the primary store is lost.")
        self.stdout.write(f"The node {record.node.name} is already a member of the cluster {record.cluster_id}.")
        self.resume(survey, flags)


def _default_address(options: Options, peers: Sequence[addresses.Endpoint]) -> str:
    configured = [each.host for each in (*options.public_cluster_addrs, options.cluster_listen) if not each.is_wildcard]
    host = configured[0] if configured else addresses.detect_address(peers)
    try:
        return addresses.parse_address(host)
    except ValueError as error:
        raise ClusterError(f"{host!r} {error}. Pass another one with --address.") from error


def _check_node(options: Options) -> None:
    """Raise the errors that would otherwise stop the node after it has become a member."""
    from anvil_site.checks import storage_path_problem, weak_secrets
    from anvil_site.node.processes.sockets import bind
    from anvil_site.tls.directory import trust_authorities
    from anvil_site.tls.reloading import open_certificate

    for path in options.storage_paths:
        if problem := storage_path_problem(path):
            raise ClusterError(f"The storage path {path} {problem}.")
    for variable in weak_secrets(options):
        raise ClusterError(f"{variable} is a weak secret. Unset it: the cluster generates its secrets.")
    ports = range(options.cluster_listen.port, options.cluster_listen.port + PORT_COUNT)
    for variable, address in (("API_LISTEN_ADDR", options.api_listen), ("ADMIN_LISTEN_ADDR", options.admin_listen)):
        if address.port in ports:
            raise ClusterError(
                f"{variable} has the port {address.port}, but the cluster needs the ports {ports[0]} to {ports[-1]}. "
                "Choose another one."
            )
    bind(options.api_listen, "API_LISTEN_ADDR").socket.close()
    trust_authorities(options.tls_directory)
    certificate = open_certificate(
        options.tls_directory, required=options.tls_required, password=options.tls_key_password
    )
    if certificate is not None:
        os.close(certificate.descriptor)
