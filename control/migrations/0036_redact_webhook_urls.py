"""Removes the secret parts of webhook URLs from existing audit entries, without locking the table."""

from django.db import migrations

REDACT = """
UPDATE control_auditentry SET before = control_redact_url(before), after = control_redact_url(after)
WHERE action IN ('webhook.create', 'webhook.update', 'webhook.reset_secret', 'webhook.delete')
"""


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0035_audit_client_address"),
    ]

    operations = [migrations.RunSQL(REDACT, migrations.RunSQL.noop)]
