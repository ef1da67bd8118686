"""Explains why an app is allowed or denied an action."""

from __future__ import annotations

import os
from argparse import ArgumentParser
from pathlib import Path
from typing import Any

from anvil.s3.text_files import read_text_file
from anvil_site.configuration.option_sources import load_options
from control.management.output import ControlCommand
from dataplane.errors import InvalidArgument


class Command(ControlCommand):
    help = (
        "Show whether a client id is allowed an action, with every grant and policy statement that applies. "
        "The request has no headers and does not use TLS. The owner, ACL and tags of an existing object count."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--client-id", required=True, help="client id of the app, its S3 access key")
        parser.add_argument("--action", required=True, help="an action as in policies: s3:GetObject, iam:CreateUser")
        parser.add_argument(
            "--resource", required=True, help="BUCKET, BUCKET/KEY, *, an ARN, or the object type of relationships"
        )
        parser.add_argument("--source-ip", default="", help="source address of the request")
        parser.add_argument("--with-policy", type=Path, metavar="FILE", help="try an IAM policy as if it were attached")

    def run(self, **options: Any) -> None:
        from anvil_site.explain.explanation import explain
        from control.explanations import AccessQuery
        from control.iam.keys import TEMPORARY_KEY_PREFIX
        from control.services.lookup import get_credential

        client_id = options["client_id"]
        if client_id.startswith(TEMPORARY_KEY_PREFIX):
            raise InvalidArgument(
                "client id",
                client_id,
                "temporary credentials are not stored. For those of a user name the user's own client id; what a role "
                "may do is in its policies (aws iam list-attached-role-policies, list-role-policies).",
            )
        question = AccessQuery(
            get_credential(client_id).app,
            options["action"],
            options["resource"],
            source_ip=options["source_ip"],
            access_key=client_id,
            policy="" if options["with_policy"] is None else _read_policy(options["with_policy"]),
        )
        node = load_options(os.environ)
        found = explain(question, accountless=node.accountless_tenant, region=node.region)
        rules = [f"{rule.effect}: {rule.source}, {rule.statement}" for rule in found.voices]
        shown = {"allowed": found.decision.allowed, "reason": found.decision.reason.value, "who_speaks_of_it": rules}
        self.show({**shown, "note": found.note} if found.note else shown)


def _read_policy(path: Path) -> str:
    if not (text := read_text_file(path)).strip():
        raise InvalidArgument("policy file", str(path), "it is empty.")
    return text
