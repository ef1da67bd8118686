"""Records which LDAP attributes ended an account, and which providers could give strangers a session."""

from django.db import migrations, models

from dataplane.access.policy.identity import parse_trust_policy
from dataplane.access.policy.web_trust import effective_trust
from dataplane.errors import MalformedPolicy


def mark_providers(apps, schema_editor):
    alias = schema_editor.connection.alias
    providers = apps.get_model("control", "OpenIdProvider").objects.using(alias)
    roles = apps.get_model("control", "IamRole").objects.using(alias)
    for provider in providers.filter(admitted_strangers=False).iterator():
        texts = roles.filter(tenant_id=provider.tenant_id).values_list("trust_policy", flat=True)
        if any(is_too_broad(text, provider) for text in texts):
            providers.filter(pk=provider.pk).update(admitted_strangers=True)


def is_too_broad(text, provider):
    try:
        policy = parse_trust_policy(text, accountless=True, stored=True)
    except MalformedPolicy:
        return False
    narrowed = effective_trust(policy, provider.url.partition("://")[2], has_client_ids=bool(provider.client_ids))
    return len(narrowed.statements) < len(policy.statements)


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0060_rest_tokens'),
    ]

    operations = [
        migrations.AddField(
            model_name='externalidentity',
            name='ended_by',
            field=models.JSONField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name='openidprovider',
            name='admitted_strangers',
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.RunPython(mark_providers, migrations.RunPython.noop),
    ]
