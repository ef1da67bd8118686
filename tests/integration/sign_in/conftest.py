"""A console in this process, with the tenant `acme`, whose sign-in options a test can set."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace

import pytest

from anvil_site.configuration.option_sources import load_options
from anvil_site.configuration.sign_in_setup import sign_in_config
from control import deployment
from control.services.accounts import tenants
from tests.support import console


@pytest.fixture
def set_options(db: None) -> Iterator[Callable[..., None]]:
    """Yield a function that adds options to those that are already set."""
    options = {"SIGN_IN_ROLES": "ops=SuperAdmin,leads=TenantAdmin:acme,staff=Member:acme"}
    with console.installed_deployment() as installed:
        console.super_admin()
        tenants.create("acme", origin=console.ORIGIN)

        def apply(**changes: str) -> None:
            options.update(changes)
            deployment.install(replace(installed, sign_in=sign_in_config(load_options(options))))

        yield apply
