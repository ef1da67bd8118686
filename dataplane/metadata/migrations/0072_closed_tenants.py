"""Refuses new object locks in the buckets of a tenant that is being purged."""

from django.db import migrations, models

REFUSE = """
CREATE FUNCTION refuse_closed_tenant() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    owner_id bigint;
BEGIN
    SELECT tenant_id INTO owner_id FROM bucket_state WHERE bucket_id = NEW.bucket_id FOR KEY SHARE;
    IF EXISTS (SELECT FROM closed_tenant WHERE tenant_id = owner_id AND ended IS NULL) THEN
        RAISE lock_not_available USING MESSAGE = format('the tenant %s is being purged', owner_id);
    END IF;
    RETURN NULL;
END $$ SET search_path FROM CURRENT
"""
ON_INSERT = """
CREATE TRIGGER closed_tenant_insert AFTER INSERT ON object_version
    FOR EACH ROW WHEN (NEW.legal_hold OR NEW.retain_until IS NOT NULL) EXECUTE FUNCTION refuse_closed_tenant()
"""
ON_UPDATE = """
CREATE TRIGGER closed_tenant_update AFTER UPDATE OF legal_hold, retain_until ON object_version
    FOR EACH ROW WHEN (
        (NEW.legal_hold AND OLD.legal_hold IS NOT TRUE) OR NEW.retain_until > coalesce(OLD.retain_until, '-infinity')
    ) EXECUTE FUNCTION refuse_closed_tenant()
"""


class Migration(migrations.Migration):
    dependencies = [
        ("metadata", "0071_usage"),
    ]

    operations = [
        migrations.CreateModel(
            name="ClosedTenantRow",
            fields=[
                ("tenant_id", models.BigIntegerField(primary_key=True, serialize=False)),
                ("is_deleting", models.BooleanField(db_default=False)),
                ("emptied_up_to", models.BigIntegerField(db_default=0)),
                ("ended", models.DateTimeField(null=True)),
            ],
            options={"db_table": "closed_tenant"},
        ),
        migrations.RunSQL([REFUSE, ON_INSERT, ON_UPDATE], "DROP FUNCTION refuse_closed_tenant CASCADE"),
    ]
