"""Connects an existing node to the region with the global database again, for `anvil cluster init TOKEN`."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping

from anvil_durability.cluster.enrollment import Candidate, Redemption, reconnect
from anvil_durability.cluster.home import HomeRecord
from anvil_durability.cluster.membership import ClusterError, load_membership
from anvil_durability.node_state.survey import StorageSurvey
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site.cluster.shared_options import COMPARED_VARIABLES, option_digests
from anvil_site.configuration.option_sources import is_option_set, load_options
from anvil_site.node.cluster.member_stores import member_environment
from anvil_site.node.state.recorded_options import read_recorded_options
from anvil_site.node.state.secret_files import secret_file_variables


def reconnect_if_new(survey: StorageSurvey, environ: Mapping[str, str], redemption: Redemption) -> bool:
    """Redeem the token, unless the node has done so before. Return whether it was new, or raise `ClusterError`."""
    if survey.primary is None or (record := load_membership(layout := StorageLayout(survey.primary))) is None:
        return False  # The start restores the node's files from the other stores.
    if not record.is_guest:
        raise ClusterError(
            f"These stores belong to the cluster {record.cluster_id}, which has a global database of its own. Start "
            "the node without a token, or pass empty storage paths for the new region."
        )
    redeemed: tuple[str, ...] = ()
    with contextlib.suppress(StorageError):  # The token replaces a damaged record.
        redeemed = HomeRecord.load(layout).token_ids
    if redemption.token.id in redeemed:
        return False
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
