"""Connects the IAM and STS APIs to the node's options and identity providers."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from anvil_site.configuration.options import Options
from control.deployment import get_deployment
from control.iam.call import IamConfig
from control.iam.dispatcher import DjangoAccounts
from control.iam.issuers import IssuerKeys


def build_accounts(options: Options, invalidate: Callable[[str, str], None]) -> DjangoAccounts:
    deployment = get_deployment()
    oidc = deployment.sign_in.oidc
    groups_claims = {} if oidc is None else {oidc.issuer: oidc.groups_claim}
    config = IamConfig(deployment.key_ring, options.accountless_tenant, groups_claims)
    assume_with_ldap = None
    if deployment.sign_in.ldap is not None:
        from control.sign_in import ldap_identity  # noqa: PLC0415 - python-ldap is optional

        assume_with_ldap = partial(ldap_identity.assume, deployment.sign_in)
    return DjangoAccounts(config, IssuerKeys(options.oidc_plain_http_issuers), invalidate, assume_with_ldap)
