"""Connects an existing node to the region with the global database again, for `anvil cluster init TOKEN`."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from anvil_durability.cluster.enrollment import Candidate, Redemption, reconnect
from anvil_durability.cluster.home import describe_own_database, redeemed_tokens
from anvil_durability.cluster.membership import ClusterError, HomeFiles, load_membership
from anvil_durability.node_state.recovery import reconstruct_node_files
from anvil_durability.node_state.survey import StorageSurvey
from anvil_durability.storage_layout import StorageLayout
from anvil_site.cluster.shared_options import COMPARED_VARIABLES, option_digests
from anvil_site.configuration.option_sources import is_option_set, load_options
from anvil_site.node.cluster.member_stores import member_environment
from anvil_site.node.state.recorded_options import read_recorded_options
from anvil_site.node.state.secret_files import secret_file_variables


def reconnect_if_new(survey: StorageSurvey, environ: Mapping[str, str], redemption: Redemption) -> bool:
    """Redeem the token, unless the node has done so before. Return whether it was new, or raise `ClusterError`."""
    if survey.primary is None or (record := load_membership(layout := StorageLayout(survey.primary))) is None:
        _require_redeemed(survey, redemption.token.id)
        return False  # The start restores the node's files from the other stores.
    redeemed = redeemed_tokens(layout)
    if redemption.token.id in redeemed:  # Also if the node's region has been promoted since.
        return False
    if not record.is_guest and redemption.token.cluster_id == record.cluster_id:
        raise ClusterError(describe_own_database(record.cluster_id))
    complete = member_environment(environ)
    options = load_options(complete | secret_file_variables(layout, load_options(complete)))
    recorded = read_recorded_options(layout)
    names = [*recorded.former_regions, recorded.values["REGION"]] if recorded else [options.region]
    # The node takes the home's secrets, except for those that the operator has set.
    supplied = {name for name in COMPARED_VARIABLES if name == "REGION" or not is_option_set(name, environ)}
    digests = {name: digest for name, digest in option_digests(options).items() if name not in supplied}
    candidate = Candidate(layout, record.node, record.listen_host, option_digests=digests)
    reconnect(candidate, redemption, redeemed, names)
    return True


def _require_redeemed(survey: StorageSurvey, token_id: str) -> None:
    """Refuse a new token while the files that it must change exist only as copies on the other stores."""
    copies = reconstruct_node_files(survey) or {}
    if token_id.encode() not in copies.get(str(HomeFiles(StorageLayout(Path())).record), b""):
        raise ClusterError(
            "The token is new, but the node's primary store is lost. Run `anvil serve` once, which restores the node's "
            "files from the other stores. Then stop it, and repeat this command."
        )
