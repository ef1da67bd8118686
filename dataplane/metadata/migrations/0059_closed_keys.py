"""Refuses new versions and uploads under an encryption key that is being deleted."""

import dataplane.metadata.models.fields
from django.db import migrations, models

REFUSE = """
CREATE FUNCTION refuse_closed_key() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    key_id text := right(NEW.seal ->> 'holder', 36);
BEGIN
    PERFORM pg_advisory_xact_lock_shared(hashtextextended('closed_key/' || key_id, 0));
    IF EXISTS (SELECT FROM closed_key WHERE id = key_id) THEN
        RAISE lock_not_available USING MESSAGE = format('the encryption key %s is being deleted', key_id);
    END IF;
    RETURN NULL;
END $$ SET search_path FROM CURRENT
"""
ON_VERSIONS = """
CREATE TRIGGER closed_key AFTER INSERT OR UPDATE OF seal ON object_version
    FOR EACH ROW WHEN (NEW.seal ->> 'holder' IS NOT NULL) EXECUTE FUNCTION refuse_closed_key()
"""
ON_UPLOADS = """
CREATE TRIGGER closed_key AFTER INSERT ON upload
    FOR EACH ROW WHEN (NEW.seal ->> 'holder' IS NOT NULL) EXECUTE FUNCTION refuse_closed_key()
"""


class Migration(migrations.Migration):

    dependencies = [
        ('metadata', '0058_region_records'),
    ]

    operations = [
        migrations.CreateModel(
            name='ClosedKeyRow',
            fields=[
                ('id', models.TextField(primary_key=True, serialize=False)),
                ('created', models.DateTimeField(db_default=dataplane.metadata.models.fields.ClockTimestamp())),
            ],
            options={
                'db_table': 'closed_key',
            },
        ),
        migrations.RunSQL([REFUSE, ON_VERSIONS, ON_UPLOADS], "DROP FUNCTION refuse_closed_key CASCADE"),
    ]
