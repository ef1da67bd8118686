"""Explains why an app is allowed or denied an action."""

from __future__ import annotations

import os
from argparse import ArgumentParser
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any

from anvil.s3.text_files import read_text_file
from anvil_site.configuration.option_sources import load_options
from control.explanations import AccessQuery, bucket_of
from control.management.output import ControlCommand
from dataplane.errors import BadInput, InvalidArgument


class Command(ControlCommand):
    help = (
        "Show why a request was denied, or whether an access key or a person is allowed an action, "
        "with every grant and policy statement that applies. "
        "The simulated request has no headers and does not use TLS. "
        "The owner, ACL and tags of an existing object count."
    )
    answers_without_region = True
    _policy_text: str | None = None

    def arguments(self, parser: ArgumentParser) -> None:
        subject = parser.add_mutually_exclusive_group(required=True)
        subject.add_argument("--request-id", help="x-amz-request-id of a failed request")
        subject.add_argument("--user", help="a member's user name, as the console shows it")
        subject.add_argument("--client-id", help="client id of the app, its S3 access key")
        parser.add_argument("--action", help="an action as in policies: s3:GetObject, iam:CreateUser")
        parser.add_argument("--resource", help="BUCKET, BUCKET/KEY, *, an ARN, or the object type of relationships")
        parser.add_argument("--source-ip", default="", help="source address of the request")
        parser.add_argument("--with-policy", type=Path, metavar="FILE", help="try an IAM policy as if it were attached")

    def other_region(self, options: Mapping[str, Any]) -> str | None:
        from control.management.forwarding import region_of

        return region_of(bucket_of(options["action"] or "", options["resource"] or ""))

    def portable(self, options: Mapping[str, Any]) -> dict[str, Any]:
        return {**options, "with_policy": None, "policy": self._policy(options)}

    def _policy(self, options: Mapping[str, Any]) -> str:
        if self._policy_text is None:  # A pipe can be read only once.
            path = options["with_policy"]
            self._policy_text = options.get("policy", "") if path is None else _read_policy(path)
        return self._policy_text

    def run(self, **options: Any) -> None:
        from anvil_site.explain.explanation import explain
        from control.statistics.denials import explain_denial

        node = load_options(os.environ)
        explainer = partial(explain, accountless=node.accountless_tenant, region=node.region)
        policy = self._policy(options)
        shown: dict[str, Any] = {}
        if options["request_id"] is not None:
            if options["action"] or options["resource"] or options["source_ip"]:
                raise BadInput("--request-id cannot be combined with --action, --resource or --source-ip.")
            shown, found = explain_denial(options["request_id"], explainer, policy=policy)
        else:
            found = explainer(_query(options, policy))
        if found is not None:
            rules = [f"{rule.effect}: {rule.source}, {rule.statement}" for rule in found.voices]
            rules_field = (
                "matching_rules" if options["format"] == "table" else "who_speaks_of_it"
            )  # The JSON name is released.
            shown |= {"allowed": found.decision.allowed, "reason": found.decision.reason.value, rules_field: rules}
            shown |= {"note": found.note} if found.note else {}
        self.show(shown)


def _query(options: dict[str, Any], policy: str) -> AccessQuery:
    from control.iam.keys import TEMPORARY_KEY_PREFIX
    from control.services.lookup import get_credential, get_member_app

    if options["action"] is None or options["resource"] is None:
        raise BadInput("--action and --resource are required with --client-id and --user.")
    client_id = options["client_id"] or ""
    if client_id.startswith(TEMPORARY_KEY_PREFIX):
        raise InvalidArgument(
            "client id",
            client_id,
            "temporary credentials are not stored. Give --request-id, or the user's own client id.",
        )
    app = get_credential(client_id).app if options["user"] is None else get_member_app(options["user"])
    return AccessQuery(app, options["action"], options["resource"], options["source_ip"], client_id, policy)


def _read_policy(path: Path) -> str:
    if not (text := read_text_file(path)).strip():
        raise InvalidArgument("policy file", str(path), "it is empty.")
    return text
