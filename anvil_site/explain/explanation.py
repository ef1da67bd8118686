"""Explains why an app or role is allowed or denied an action, with every grant and statement that applies.

The decision comes from the code that serves real requests. This module only lists the matching rules.
"""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from dataclasses import replace
from ipaddress import ip_address

from anvil_site.explain.simulated_request import ExplainedRequest, S3Action, s3_action
from control.directory.identities import app_principal, role_principal
from control.directory.lookups import load_bucket
from control.explanations import AccessQuestion, Explanation, Voice
from control.iam import sts
from control.iam.session_tags import Handover
from control.models import App
from control.relations import checks
from control.services.iam import managed_policies
from control.services.iam.policy_sources import Source, policies_of
from dataplane.access import actions
from dataplane.access.decide import (
    Decision,
    Reason,
    consult,
    decide_administration,
    decide_assumption,
    decide_relation,
    decide_resource,
    relations_arn,
)
from dataplane.access.grants import matches
from dataplane.access.policy.document import ARN_PREFIX, DENIES_ALL, Policy, Question
from dataplane.access.policy.identity import IdentityPolicies, parse_identity_policy, read_stored, united
from dataplane.contracts.values import BucketRecord, DocumentKind, Principal
from dataplane.errors import InvalidArgument
from dataplane.metadata.models import VectorBucketRow
from dataplane.relations.bucket_schema import subject_of
from s3gateway.authorization.condition_values import ConditionValues, Known, request_values
from s3gateway.authorization.relationships import PERMISSIONS, deciding, governs
from s3gateway.http.client_address import origin_of
from s3gateway.http.request import S3Request
from s3gateway.operations.extensions.links import is_link
from s3gateway.settings import GatewaySettings
from s3gateway.vectors.call import SERVICE, read_vector_policy


def explain(asked: AccessQuestion, *, accountless: str, region: str) -> Explanation:
    """Authorize and explain a simulated request with a source address and no headers. `region` is the local region."""
    _check(asked)
    principal, sources = _principal(asked, accountless)
    if asked.owner.boundary is not None:
        boundary = asked.owner.boundary
        sources.append(Source(f"permissions boundary {boundary.name}", managed_policies.text_of(boundary)))
    service = asked.action.partition(":")[0].lower()
    if service == "s3":
        return _explain_s3(asked, principal, sources, region)
    request = S3Request("POST", b"/", b"", {}, client_host=asked.source_ip)
    values = request_values(request, principal, GatewaySettings(region=region), time.time())
    question = Question(principal, True, (asked.action,), asked.resource, values)
    if service == "relation":
        return _explain_relation(principal, question, sources)
    voices = (*_of_grants(principal, actions.EVERYTHING, actions.EVERYTHING), *_of_policies(sources, question))
    if service == SERVICE:
        return _explain_vectors(principal, question, voices)
    if asked.action.lower() == "sts:assumerole":
        return _explain_assumption(principal, question, voices, accountless)
    return Explanation(decide_administration(principal, asked.action, asked.resource, values), voices)


def _check(asked: AccessQuestion) -> None:
    if "\0" in asked.resource:
        raise InvalidArgument("resource", asked.resource[:100], "it cannot contain the NUL character.")
    if asked.resource.startswith("s3://"):
        raise InvalidArgument("resource", asked.resource[:100], "write it without s3://, as BUCKET/KEY.")
    if asked.action.startswith(("object:", "bucket:")):
        raise InvalidArgument("action", asked.action[:100], "that is a grant; name a policy action, as s3:GetObject.")
    try:
        ip_address(asked.source_ip or "::")
    except ValueError:
        raise InvalidArgument("source address", asked.source_ip[:100], "it is not an IP address.") from None


def _explain_s3(asked: AccessQuestion, principal: Principal, sources: list[Source], region: str) -> Explanation:
    action = s3_action(asked.action)
    bucket_name, _, path = asked.resource.removeprefix(ARN_PREFIX).partition("/")
    bucket = load_bucket(asked.bucket) if asked.bucket else None
    request = ExplainedRequest(principal, action, bucket_name, bucket, path, ip=asked.source_ip, region=region)
    decision, version, sent = request.decide(), request.version, request.context.request

    resource = f"{bucket_name}/{path}" if action.concerns_object else bucket_name
    known = Known(existing_tags={} if version is None else version.tags)
    operation = "" if action.operation is None else action.operation.name
    values = ConditionValues(
        sent,
        principal,
        origin_of(sent, ()),
        time.time(),
        known,
        GatewaySettings(region=region),
        operation,
        (action.name,),
        bucket,
    )
    own_tenant = bucket is None or bucket.tenant_id == principal.tenant_id
    question = Question(principal, own_tenant, (action.name,), resource, values)
    rights = [(action.right, resource)]
    if action.right == actions.BUCKET_LIST and path:
        rights.append((actions.OBJECT_LIST, f"{bucket_name}/{path}"))
    grants = [voice for right in rights for voice in _of_grants(principal, *right)]
    related = [voice for right in rights for voice in _of_relationships(principal, *right, bucket)]
    voices = [*grants, *_of_policies(sources, question), *_of_bucket(request, question, decision), *related]
    if decision.reason is Reason.GRANTED and related and not grants:  # The gateway treats a relationship as a grant.
        decision = replace(decision, reason=Reason.RELATED)
    return Explanation(decision, tuple(dict.fromkeys(voices)), _note(request, action, region))


def _of_bucket(request: ExplainedRequest, question: Question, decision: Decision) -> Iterator[Voice]:
    rules, name = request.rules(), f"policy of the bucket {request.context.bucket_name}"
    if rules.policy is not None:
        yield from _applying(Source(name, request.document(DocumentKind.POLICY) or ""), rules.policy, question)
    if (reach := consult(rules, question).reach) is not None:
        yield Voice("ACL of the bucket", f"as a {reach.name.lower()}", "Allow")
    if request.version is not None and decision.reason in (Reason.OBJECT_ACL, Reason.FOREIGN_OBJECT):
        owner = f"owned by {request.version.owner}" if request.version.owner else "owned by the bucket's owner"
        yield Voice("ACL of the object", owner, "Allow" if decision.allowed else "Deny")


def _note(request: ExplainedRequest, action: S3Action, region: str) -> str:
    bucket, version = request.context.bucket, request.version
    if request.is_partial:
        return "The listing shows only the folders and objects that relationships share."
    if version is not None and is_link(version) and action.name in ("s3:GetObject", "s3:GetObjectVersion"):
        return "The object is a link. A read also needs access to its target."
    if bucket is None or bucket.region == region or not action.concerns_object:
        return ""
    return f"The object's owner, ACL and tags were not checked. To include them, ask a node of {bucket.region}."


def _explain_relation(principal: Principal, question: Question, sources: list[Source]) -> Explanation:
    action, object_type = question.actions[0].lower(), question.resource
    if action not in actions.ACTIONS:
        raise InvalidArgument("action", action, "there are relation:read, relation:write and relation:schema.")
    if object_type == relations_arn(principal):
        object_type = actions.EVERYTHING
    of_policies = _of_policies(sources, replace(question, resource=relations_arn(principal)))
    decision = decide_relation(principal, action, object_type, question.values)
    return Explanation(decision, (*_of_grants(principal, action, object_type), *of_policies))


def _explain_vectors(principal: Principal, question: Question, voices: tuple[Voice, ...]) -> Explanation:
    name = question.resource.partition(":bucket/")[2].partition("/")[0]
    rows = VectorBucketRow.objects.filter(tenant_id=principal.tenant_id, name=name)
    text = rows.values_list("policy", flat=True).first()
    policy = None if text is None else read_vector_policy(text)
    if text is not None and policy is not None:
        voices += tuple(_applying(Source(f"policy of the vector bucket {name}", text), policy, question))
    return Explanation(
        decide_resource(principal, question.actions[0], question.resource, question.values, policy), voices
    )


def _explain_assumption(
    principal: Principal, question: Question, voices: tuple[Voice, ...], accountless: str
) -> Explanation:
    role = sts.find_role(question.resource, accountless)
    trust, own_tenant = sts.trust_of(role, accountless), role is not None and role.tenant_id == principal.tenant_id
    question = replace(question, own_tenant=own_tenant, values=sts.trust_values(question.values, role, Handover(), {}))
    if role is not None and trust is not None and own_tenant:  # The statements of another tenant are not shown.
        source = Source(f"trust policy of the role {role.name}", role.trust_policy)
        voices += tuple(_applying(source, trust, replace(question, own_tenant=False)))
    return Explanation(decide_assumption(question, trust), voices)


def _principal(asked: AccessQuestion, accountless: str) -> tuple[Principal, list[Source]]:
    """Return the principal of the app or role, and the identity policies that apply to it."""
    owner, sources = asked.owner, policies_of(asked.owner)
    if isinstance(owner, App):
        principal = app_principal(owner, asked.access_key, accountless_tenant=accountless)
    else:
        principal = role_principal(owner, accountless_tenant=accountless)
    if asked.policy:
        more, present = parse_identity_policy(asked.policy), principal.policies
        present = present if isinstance(present, IdentityPolicies) else IdentityPolicies()
        principal = replace(principal, policies=replace(present, own=united((present.own, more))))
        sources.append(Source("the policy to try", asked.policy))
    return principal, sources


def _of_grants(principal: Principal, right: str, resource: str) -> Iterator[Voice]:
    for grant in principal.grants:
        if matches(grant, right, resource):
            yield Voice("grant", f"{grant.action} on {grant.resource}", "Allow")


def _of_relationships(principal: Principal, right: str, resource: str, bucket: BucketRecord | None) -> Iterator[Voice]:
    if bucket is None or not governs(bucket, principal) or right not in PERMISSIONS:
        return
    things, name = deciding(right, bucket.name, resource.partition("/")[2]), PERMISSIONS[right]
    subject = subject_of(principal)
    for thing, held in zip(things, checks.held(bucket.tenant_id, subject, things, [name]), strict=True):
        if held:
            yield Voice("relationship", f"{thing}#{name}@{subject}", "Allow")


def _of_policies(sources: list[Source], question: Question) -> Iterator[Voice]:
    for source in sources:
        yield from _applying(source, read_stored(source.text), question)


def _applying(source: Source, policy: Policy, question: Question) -> Iterator[Voice]:
    """Yield the policy's statements that apply to the request, identified by Sid or by position."""
    if policy is DENIES_ALL:
        yield Voice(source.name, "cannot be read by this version", "Deny")
        return
    listed = json.loads(source.text)["Statement"]
    written = listed if isinstance(listed, list) else [listed]
    for number, (statement, said) in enumerate(zip(policy.statements, written, strict=False), 1):
        if statement.applies(question, question.actions[0]):
            yield Voice(source.name, said.get("Sid") or f"statement {number}", statement.effect.value)
