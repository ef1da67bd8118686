"""Explains why an app or role is allowed or denied an action, with every grant and statement that applies.

The decision comes from the code that serves real requests. This module only lists the matching rules.
"""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from dataclasses import replace
from ipaddress import ip_address

from asgiref.sync import async_to_sync

from anvil_site.explain.simulated_request import S3Action, SimulatedRequest, gateway_settings, s3_action
from anvil_site.explain.table_call import table_call
from control.deployment import get_deployment_or_none
from control.directory.identities import app_principal, credential_principal, load_apps, load_roles, role_principal
from control.directory.lookups import load_bucket
from control.explanations import AccessQuery, Explanation, MatchedRule
from control.iam import sts
from control.iam.session_tags import SessionAttributes
from control.models import App, Credential
from control.relations import checks
from control.services.accounts.standing import obstacle
from control.services.iam import managed_policies
from control.services.iam.policy_sources import PolicySource, policies_of
from control.services.names import stored_policies
from dataplane.access import actions, table_rights
from dataplane.access.decide import (
    Decision,
    DecisionReason,
    decide_administration,
    decide_assume_role,
    decide_relation,
    decide_resource,
    decide_table,
    evaluate_policies,
    relations_arn,
)
from dataplane.access.grants import matches
from dataplane.access.policy.document import ARN_PREFIX, DENY_ALL, Policy, PolicyRequest
from dataplane.access.policy.identity import IdentityPolicies, merge_policies, parse_identity_policy, read_stored_policy
from dataplane.contracts.buckets import BucketRecord, DocumentKind
from dataplane.contracts.principals import Principal
from dataplane.errors import InvalidArgument
from dataplane.metadata.models import VectorBucketRow
from dataplane.relations.bucket_schema import subject_of
from dataplane.relations.inheritance import exclusion_of, is_inherited
from dataplane.tables.names import DEFAULT_PREFIX
from s3gateway.authorization.condition_values import ConditionValues, ExtraValues, request_values
from s3gateway.authorization.relationships import PERMISSIONS, granting_objects, relationships_apply
from s3gateway.http.client_address import origin_of
from s3gateway.http.request import S3Request
from s3gateway.operations.links import is_link
from s3gateway.tables.access import S3_EQUIVALENTS, catalog_arn, file_denial, grant_resource
from s3gateway.vectors.call import SERVICE, read_vector_policy


def explain(query: AccessQuery, *, accountless: str, region: str) -> Explanation:
    """Authorize and explain a simulated request with a source address and no headers. `region` is the local region."""
    _check(query)
    found, key = _explain_rules(query, accountless, region), _key_of(query)
    load = load_apps if isinstance(query.owner, App) else load_roles  # The gateway finds no disabled ones.
    if load([str(query.owner.pk)], accountless) and (key is None or key.is_usable):
        return found
    cause = obstacle(key or query.owner) or "disabled"  # It may have been disabled since its row was read.
    otherwise = "allow" if found.decision.allowed else "refuse"
    note = f"{cause.capitalize()}. Otherwise, the rules would {otherwise} the request."
    return Explanation(Decision(False, DecisionReason.DISABLED), found.voices, note)


def _key_of(query: AccessQuery) -> Credential | None:
    return query.owner.credentials.filter(access_key=query.access_key).first() if isinstance(query.owner, App) else None


def _explain_rules(query: AccessQuery, accountless: str, region: str) -> Explanation:
    principal, sources = _principal(query, accountless)
    if query.owner.boundary is not None:
        boundary = query.owner.boundary
        sources.append(PolicySource(f"permissions boundary {boundary.name}", managed_policies.text_of(boundary)))
    service = query.action.partition(":")[0].lower()
    if service == "s3":
        return _explain_s3(query, principal, sources, region)
    request = S3Request("POST", b"/", b"", {}, client_host=query.source_ip)
    values = request_values(request, principal, gateway_settings(region), time.time())
    if service == "s3tables":
        return _explain_table(query, principal, sources, values, accountless=accountless, region=region)
    question = PolicyRequest(principal, True, (query.action,), query.resource, values)
    if service == "relation":
        return _explain_relation(principal, question, sources)
    matched = (*_grant_matches(principal, actions.WILDCARD, actions.WILDCARD), *_policy_matches(sources, question))
    if service == SERVICE:
        return _explain_vectors(principal, question, matched)
    if query.action.lower() == "sts:assumerole":
        return _explain_assume_role(principal, question, matched, accountless)
    return Explanation(decide_administration(principal, query.action, query.resource, values), matched)


def _check(query: AccessQuery) -> None:
    if "\0" in query.resource:
        raise InvalidArgument("resource", query.resource[:100], "it cannot contain the NUL character.")
    if query.resource.startswith("s3://"):
        raise InvalidArgument("resource", query.resource[:100], "write it without s3://, as BUCKET/KEY.")
    if query.action.startswith(("object:", "bucket:")):
        raise InvalidArgument("action", query.action[:100], "that is a grant; name a policy action, as s3:GetObject.")
    if ":" not in query.action:
        raise InvalidArgument("action", query.action[:100], "begin it with its service, as in s3:GetObject.")
    try:
        ip_address(query.source_ip or "::")
    except ValueError:
        raise InvalidArgument("source address", query.source_ip[:100], "it is not an IP address.") from None


def _explain_s3(query: AccessQuery, principal: Principal, sources: list[PolicySource], region: str) -> Explanation:
    action = s3_action(query.action)
    bucket_name, _, path = query.resource.removeprefix(ARN_PREFIX).partition("/")
    bucket = load_bucket(query.bucket) if query.bucket else None
    request = SimulatedRequest(principal, action, bucket_name, bucket, path, ip=query.source_ip, region=region)
    decision, version, sent = request.decide(), request.version, request.context.request

    resource = f"{bucket_name}/{path}" if action.concerns_object else bucket_name
    known = ExtraValues(existing_tags={} if version is None else version.tags)
    operation = "" if action.operation is None else action.operation.name
    values = ConditionValues(
        sent,
        principal,
        origin_of(sent, ()),
        time.time(),
        known,
        gateway_settings(region),
        operation,
        (action.name,),
        bucket,
    )
    own_tenant = bucket is None or bucket.tenant_id == principal.tenant_id
    question = PolicyRequest(principal, own_tenant, (action.name,), resource, values)
    rights = [(action.right, resource)]
    if action.right == actions.BUCKET_LIST and path:
        rights.append((actions.OBJECT_LIST, f"{bucket_name}/{path}"))
    grants = [rule for right in rights for rule in _grant_matches(principal, *right)]
    related = [rule for right in rights for rule in _relationship_matches(principal, *right, bucket)]
    matched = [*grants, *_policy_matches(sources, question), *_bucket_matches(request, question, decision), *related]
    if (
        decision.reason is DecisionReason.GRANTED and related and not grants
    ):  # The gateway treats a relationship as a grant.
        decision = replace(decision, reason=DecisionReason.RELATED)
    return Explanation(decision, tuple(dict.fromkeys(matched)), _note(request, action, region))


def _bucket_matches(request: SimulatedRequest, question: PolicyRequest, decision: Decision) -> Iterator[MatchedRule]:
    rules, name = request.rules(), f"policy of the bucket {request.context.bucket_name}"
    if rules.policy is not None:
        yield from _matching_statements(
            PolicySource(name, request.document(DocumentKind.POLICY) or ""), rules.policy, question
        )
    if (reach := evaluate_policies(rules, question).reach) is not None:
        yield MatchedRule("ACL of the bucket", f"as a {reach.name.lower()}", "Allow")
    if request.version is not None and decision.reason in (DecisionReason.OBJECT_ACL, DecisionReason.FOREIGN_OBJECT):
        owner = f"owned by {request.version.owner}" if request.version.owner else "owned by the bucket's owner"
        yield MatchedRule("ACL of the object", owner, "Allow" if decision.allowed else "Deny")


def _note(request: SimulatedRequest, action: S3Action, region: str) -> str:
    bucket, version = request.context.bucket, request.version
    if request.is_partial:
        return "The listing shows only the folders and objects that relationships share."
    if version is not None and is_link(version) and action.name in ("s3:GetObject", "s3:GetObjectVersion"):
        return "The object is a link. A read also needs access to its target."
    if bucket is None or bucket.region == region or not action.concerns_object:
        return ""
    return f"The object's owner, ACL and tags were not checked. Only the region {bucket.region} has them."


def _explain_table(
    query: AccessQuery,
    principal: Principal,
    sources: list[PolicySource],
    values: ConditionValues,
    *,
    accountless: str,
    region: str,
) -> Explanation:
    """Explain both steps of a catalog call: the right on the table or namespace, and the S3 access to its files."""
    right, bucket, subject, key = table_call(query, region)
    arn, files = catalog_arn(bucket, subject, accountless), grant_resource(bucket, key)
    values, action = replace(values, bucket=bucket), s3_action(S3_EQUIVALENTS[right.grant_action][1])
    decision = decide_table(principal, right, arn, files, values)
    matched = list(_grant_matches(principal, right.grant_action, files))
    for name in right.policy_actions:
        matched += _policy_matches(sources, PolicyRequest(principal, True, (name,), arn, values))
    note = f"The call needs the grant {right.grant_action} on {files}, or {', '.join(right.policy_actions)} on {arn}."
    if not decision.allowed:
        return Explanation(decision, tuple(dict.fromkeys(matched)), note)
    request = SimulatedRequest(
        principal, action, bucket.name, bucket, key or DEFAULT_PREFIX, ip=query.source_ip, region=region
    )
    denial = async_to_sync(file_denial)(async_to_sync(request.authorization)(), principal, bucket, right, key)
    on_files = replace(query, action=action.name, resource=files)
    matched += _explain_s3(on_files, principal, sources, region).voices
    if denial is None and right in (table_rights.READ, table_rights.WRITE):  # These calls read the file as the caller.
        on_files = replace(on_files, action="s3:GetObject")
        reading = _explain_s3(on_files, principal, sources, region)
        matched += reading.voices
        denial = None if reading.decision.allowed else reading.decision
    if denial is not None:
        decision, note = denial, f"The call also needs {on_files.action} on {files}, which is refused."
    return Explanation(decision, tuple(dict.fromkeys(matched)), note)


def _explain_relation(principal: Principal, question: PolicyRequest, sources: list[PolicySource]) -> Explanation:
    action, object_type = question.actions[0].lower(), question.resource
    if action not in actions.ACTIONS:
        raise InvalidArgument("action", action, "there are relation:read, relation:write and relation:schema.")
    if object_type == relations_arn(principal):
        object_type = actions.WILDCARD
    of_policies = _policy_matches(sources, replace(question, resource=relations_arn(principal)))
    decision = decide_relation(principal, action, object_type, question.values)
    return Explanation(decision, (*_grant_matches(principal, action, object_type), *of_policies))


def _explain_vectors(principal: Principal, question: PolicyRequest, matched: tuple[MatchedRule, ...]) -> Explanation:
    name = question.resource.partition(":bucket/")[2].partition("/")[0]
    if deployment := get_deployment_or_none():
        stored_policies.finish_pending_rewrites(principal.tenant_id, deployment.regional.region)
    rows = VectorBucketRow.objects.filter(tenant_id=principal.tenant_id, name=name)
    text = rows.values_list("policy", flat=True).first()
    policy = None if text is None else read_vector_policy(text)
    if text is not None and policy is not None:
        matched += tuple(
            _matching_statements(PolicySource(f"policy of the vector bucket {name}", text), policy, question)
        )
    return Explanation(
        decide_resource(principal, question.actions[0], question.resource, question.values, policy), matched
    )


def _explain_assume_role(
    principal: Principal, question: PolicyRequest, matched: tuple[MatchedRule, ...], accountless: str
) -> Explanation:
    role = sts.find_role(question.resource, accountless)
    trust, own_tenant = (
        sts.trust_policy_of(role, accountless),
        role is not None and role.tenant_id == principal.tenant_id,
    )
    question = replace(
        question, own_tenant=own_tenant, values=sts.trust_values(question.values, role, SessionAttributes(), {})
    )
    if role is not None and trust is not None and own_tenant:  # The statements of another tenant are not shown.
        source = PolicySource(f"trust policy of the role {role.name}", role.trust_policy)
        matched += tuple(_matching_statements(source, trust, replace(question, own_tenant=False)))
    return Explanation(decide_assume_role(question, trust), matched)


def _principal(query: AccessQuery, accountless: str) -> tuple[Principal, list[PolicySource]]:
    """Return the principal of the app or role, and the identity policies that apply to it."""
    owner, sources = query.owner, policies_of(query.owner)
    if key := _key_of(query):
        principal = credential_principal(key, accountless_tenant=accountless)
        if key.policy:
            sources.append(PolicySource(f"policy of the service account {key.access_key}", key.policy))
    elif isinstance(owner, App):
        principal = app_principal(owner, query.access_key, accountless_tenant=accountless)
    else:
        principal = role_principal(owner, accountless_tenant=accountless)
    if query.policy:
        more, present = parse_identity_policy(query.policy), principal.policies
        present = present if isinstance(present, IdentityPolicies) else IdentityPolicies()
        principal = replace(principal, policies=replace(present, own=merge_policies((present.own, more))))
        sources.append(PolicySource("the policy to try", query.policy))
    return principal, sources


def _grant_matches(principal: Principal, right: str, resource: str) -> Iterator[MatchedRule]:
    for grant in principal.grants:
        if matches(grant, right, resource):
            yield MatchedRule("grant", f"{grant.action} on {grant.resource}", "Allow")


def _relationship_matches(
    principal: Principal, right: str, resource: str, bucket: BucketRecord | None
) -> Iterator[MatchedRule]:
    if bucket is None or not relationships_apply(bucket, principal) or right not in PERMISSIONS:
        return
    refs, name = granting_objects(right, bucket.name, resource.partition("/")[2]), PERMISSIONS[right]
    subject = subject_of(principal)
    levels = checks.held_permissions(bucket.tenant_id, subject, refs, [name, exclusion_of(name)])
    for depth, ref in enumerate(refs):
        if name in levels[depth] and is_inherited(name, levels[depth:]):
            yield MatchedRule("relationship", f"{ref}#{name}@{subject}", "Allow")


def _policy_matches(sources: list[PolicySource], question: PolicyRequest) -> Iterator[MatchedRule]:
    for source in sources:
        yield from _matching_statements(source, read_stored_policy(source.text), question)


def _matching_statements(source: PolicySource, policy: Policy, question: PolicyRequest) -> Iterator[MatchedRule]:
    """Yield the policy's statements that apply to the request, identified by Sid or by position."""
    if policy is DENY_ALL:
        yield MatchedRule(source.name, "cannot be read by this version", "Deny")
        return
    listed = json.loads(source.text)["Statement"]
    written = listed if isinstance(listed, list) else [listed]
    for number, (statement, raw) in enumerate(zip(policy.statements, written, strict=False), 1):
        if statement.applies(question, question.actions[0]):
            yield MatchedRule(source.name, raw.get("Sid") or f"statement {number}", statement.effect.value)
