"""Creates the first tenant and app in external databases, using the commands from docs/deploy/one-node.md."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import TYPE_CHECKING

from tests.support.s3_node import App

if TYPE_CHECKING:
    from tests.integration.node.conftest import Node

TENANT = "acme"


def first_app(node: Node) -> Mapping[str, str]:
    """`client_id` and `client_secret` of an app with all rights."""
    node.command("tenants_create", "--name", TENANT)
    of_app = ("--tenant-name", TENANT, "--app-name", "main")
    issued: Mapping[str, str] = json.loads(node.command("apps_create", *of_app, "--format", "json").stdout)
    node.command("policies_grant", *of_app, "--action", "*", "--resource", "*")
    return issued


def app_of(node: Node, issued: Mapping[str, str]) -> App:
    return App(node.description["api_url"], "us-east-1", issued["client_id"], issued["client_secret"])
