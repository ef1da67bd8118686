"""Implements MinIO's AssumeRoleWithLDAPIdentity, an unsigned STS call that is authenticated by an LDAP password."""

from __future__ import annotations

from control.iam import sts
from control.iam.call import IamCall, IamResult
from control.iam.session_tags import SessionAttributes
from control.models import AdminUser, IamRole, Role
from control.services.accounts.external_users import ExternalPerson, end_access
from control.sign_in import ldap_directory
from control.sign_in.attempts import TooManyAttempts, attempt_from
from control.sign_in.provider_accounts import SESSION_LIFETIME, admit, describe_groups, provider_origin
from control.sign_in_config import LdapConfig, RoleRule, SignInConfig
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
    person = _authenticate(config.ldap, call)
    if AdminUser.objects.filter(issuer=person.issuer, subject=person.subject, is_active=False).exists():
        raise AccessDenied(f"The account of {person.username} is disabled. Ask an administrator.")
    if rule := ldap_directory.find_rule(config.ldap.sts_roles, person):
        return _role_session(call, person, rule)
    rule = ldap_directory.find_rule(config.roles, person)
    if rule is not None and rule.role == Role.MEMBER:
        member = admit(person, rule, call.request_id)
        return sts.member_session(call, member, max_seconds=int(SESSION_LIFETIME.total_seconds()))
    if rule is None:
        end_access(person, origin=provider_origin(person, None, call.request_id))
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


def _role_session(call: IamCall, person: ExternalPerson, rule: RoleRule) -> IamResult:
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
    return sts.role_session(call, role, attributes, max_seconds=role.max_session_seconds, name=name)
