"""Implements MinIO's AssumeRoleWithLDAPIdentity, an unsigned STS call that is authenticated by an LDAP password."""

from __future__ import annotations

from dataclasses import replace

from control.iam import sts
from control.iam.call import IamCall, IamResult
from control.iam.session_tags import SessionAttributes
from control.models import IamRole, Role
from control.services.accounts import external_identities, unconfirmed_people
from control.services.accounts.external_users import ExternalPerson, end_access, latest_suspension
from control.sign_in import ldap_directory
from control.sign_in.attempts import TooManyAttempts, attempt_from
from control.sign_in.provider_accounts import SESSION_LIFETIME, admit, describe_groups, provider_origin
from control.sign_in_config import LdapConfig, RoleRule, SignInConfig
from dataplane.contracts.identity import SessionSource
from dataplane.errors import AccessDenied, InvalidArgument, Overloaded

_UNSUPPORTED = {
    "RoleArn": "the person's LDAP groups select the role; leave it out.",
    "TokenRevokeType": "sessions cannot be revoked by type; leave it out.",
}


def assume(config: SignInConfig, call: IamCall) -> IamResult:
    """Issue credentials for the role that LDAP_STS_ROLES gives to the person, or else with a member's own access."""
    assert config.ldap is not None
    for name, advice in _UNSUPPORTED.items():
        if value := call.find(name):
            raise InvalidArgument(name, value[:64], advice)
    known_suspension = latest_suspension()
    person = _authenticate(config.ldap, call)
    ldap_directory.require_reinstated(config.ldap, person.subject)
    unconfirmed_people.clear_doubt(person.issuer, person.subject)
    rule, sts_rule = (ldap_directory.find_rule(rules, person) for rules in (config.roles, config.ldap.sts_roles))
    tenant = next((each.tenant for each in (sts_rule, rule) if each is not None), "")
    call.identify_caller(f"ldap:{person.username}", tenant=tenant, issuer=person.issuer, subject=person.subject)
    origin = provider_origin(person, rule, call.request_id)
    if rule is None:
        end_access(person, origin=origin)
    stamp = external_identities.ldap_session_stamp(
        person.subject, sts_rule, origin=replace(origin, reason="LDAP_STS_ROLES")
    )
    if sts_rule is not None:
        return _role_session(call, person, sts_rule, SessionSource(person=stamp))
    if rule is not None and rule.role == Role.MEMBER:
        member = admit(person, rule, call.request_id, known_suspension=known_suspension)
        return sts.member_session(call, member, max_seconds=int(SESSION_LIFETIME.total_seconds()))
    raise AccessDenied(
        f"{person.username} is in no group that may get S3 credentials ({describe_groups(person)}). "
        "Ask an administrator to add you to a group in LDAP_STS_ROLES, or to a Member group in SIGN_IN_ROLES."
    )


def _authenticate(config: LdapConfig, call: IamCall) -> ExternalPerson:
    username, password = call.find("LDAPUsername"), call.find("LDAPPassword")
    if not username or not password:
        raise InvalidArgument("LDAPPassword" if username else "LDAPUsername", "", "it must not be empty.")
    source = call.values("aws:sourceip")  # Clients behind an untrusted proxy have no address, and share one limit.
    try:
        with attempt_from(source[0] if isinstance(source, tuple) else "", username):
            person = ldap_directory.authenticate(config, username, password)
            if person is None:
                raise AccessDenied("The LDAP user name or password is wrong.")
    except TooManyAttempts as error:
        raise Overloaded("The number of failed sign-in attempts per minute") from error
    return person


def _role_session(call: IamCall, person: ExternalPerson, rule: RoleRule, source: SessionSource) -> IamResult:
    roles = IamRole.objects.select_related("tenant").filter(tenant__name=rule.tenant, tenant__enabled=True)
    role = roles.filter(name__iexact=rule.role).first()
    if role is None:
        raise AccessDenied(
            f"LDAP_STS_ROLES names the role {rule.role!r} of the tenant {rule.tenant!r}, but the role does not exist "
            "or the tenant is disabled. Ask an administrator."
        )
    # Replacing the characters that a session name cannot have could give two people the same name.
    name = person.username if sts.SESSION_NAME.fullmatch(person.username) else person.subject
    attributes = SessionAttributes({"username": (name,)})
    return sts.role_session(call, role, attributes, source, max_seconds=role.max_session_seconds, name=name)
