"""Connects the IAM and STS APIs and the background check of people to the node's options and identity providers."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from datetime import timedelta
from functools import partial

from anvil_site.configuration.options import Options
from control.deployment import get_deployment
from control.directory.orm_threads import OrmThreadPool
from control.iam.call import IamConfig
from control.iam.dispatcher import DjangoAccounts
from control.iam.issuers import IssuerKeys
from control.services.provisioning import DEFAULT_TENANT
from control.sign_in.provider_checks import ProviderCheck, configured_checks
from dataplane.tasks.registry import PeriodicJob


def build_accounts(options: Options, invalidate: Callable[[str, str], None]) -> DjangoAccounts:
    deployment = get_deployment()
    oidc = deployment.sign_in.oidc
    groups_claims = {} if oidc is None else {oidc.issuer: oidc.groups_claim}
    config = IamConfig(
        deployment.key_ring, options.accountless_tenant, groups_claims, options.operator_tenant or DEFAULT_TENANT
    )
    assume_with_ldap = None
    if deployment.sign_in.ldap is not None:
        from control.sign_in import ldap_identity  # noqa: PLC0415 - python-ldap is optional

        assume_with_ldap = partial(ldap_identity.assume, deployment.sign_in)
    issuers = IssuerKeys(options.oidc_plain_http_issuers, (*options.oidc_private_issuers, *groups_claims))
    return DjangoAccounts(config, issuers, invalidate, assume_with_ldap)


@contextmanager
def provider_check_jobs(options: Options) -> Iterator[list[PeriodicJob]]:
    """Yield a job for each check of people. Each has its own thread, so an outage delays only one."""
    interval = timedelta(seconds=options.sign_in_check_seconds)
    checks = configured_checks(get_deployment().sign_in, interval)
    with closing(OrmThreadPool("provider-checks", len(checks), repeatable=False)) as threads:

        async def run(check: ProviderCheck) -> None:
            for identity in await threads.submit(check.due):
                if not await threads.submit(check.run, identity):
                    return

        yield [PeriodicJob(check.name, partial(run, check), check.poll_seconds) for check in checks]
