"""Adds the client's address to audit entries, and keeps the secret parts of webhook URLs out of new entries.

The trigger covers the entries that an older node writes during an upgrade, and those restored from an older backup.
"""

from django.db import migrations, models

REDACT_URL = r"""
CREATE OR REPLACE FUNCTION control_redact_url(state jsonb) RETURNS jsonb LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN state ->> 'url' IS NULL THEN state ELSE state || jsonb_build_object('url', regexp_replace(
        regexp_replace(state ->> 'url', '^([^:]+://)[^/?]*@', '\1***@'), '^(https?://[^/?]*)[/?].+', '\1/***', 'i'
    )) END
$$
"""
REDACT_ENTRY = """
CREATE OR REPLACE FUNCTION control_redact_webhook_entry() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.before := control_redact_url(NEW.before);
    NEW.after := control_redact_url(NEW.after);
    RETURN NEW;
END $$ SET search_path FROM CURRENT
"""
CREATE_TRIGGER = """
CREATE TRIGGER redact_webhook_entry BEFORE INSERT ON control_auditentry
FOR EACH ROW WHEN (starts_with(NEW.action, 'webhook.')) EXECUTE FUNCTION control_redact_webhook_entry()
"""


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0034_external_identities"),
    ]

    operations = [
        migrations.AddField(
            model_name="auditentry",
            name="client_address",
            field=models.CharField(blank=True, db_default="", default="", editable=False, max_length=64),
        ),
        migrations.RunSQL(
            [REDACT_URL, REDACT_ENTRY, CREATE_TRIGGER],
            "DROP FUNCTION control_redact_webhook_entry(), control_redact_url(jsonb) CASCADE",
        ),
    ]
