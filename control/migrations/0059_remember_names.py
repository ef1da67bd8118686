"""Records the names of deleted tenants, apps, roles and buckets, so that their next holders inherit no access."""

from django.db import migrations

FUNCTION = """
CREATE OR REPLACE FUNCTION control_remember_name() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
DECLARE
    holder text;
BEGIN
    IF current_setting('anvil.restoring', true) = 'on' THEN
        RETURN NULL;
    ELSIF TG_ARGV[0] = 'tenant' THEN
        holder := OLD.name;
    ELSIF TG_ARGV[0] <> 'bucket' OR EXISTS (SELECT FROM control_relation WHERE tenant_id = OLD.tenant_id) THEN
        holder := (SELECT name FROM control_tenant WHERE id = OLD.tenant_id);
    END IF;
    IF holder IS NOT NULL AND (TG_ARGV[0], OLD.name) <> ('app', 'root') THEN
        INSERT INTO control_deletedname (tenant, kind, name, in_policies)
        VALUES (holder, TG_ARGV[0], OLD.name, TG_ARGV[0] <> 'bucket')
        ON CONFLICT (tenant, kind, name) DO UPDATE
        SET deleted_at = excluded.deleted_at, in_policies = excluded.in_policies;
    END IF;
    RETURN NULL;
END $$
"""
TRIGGERS = (
    ("control_tenant", "remember_name", "DELETE", "", "tenant"),
    ("control_app", "remember_name", "DELETE", "", "app"),
    ("control_app", "remember_former_name", "UPDATE OF name", "WHEN (OLD.name <> NEW.name)", "app"),
    ("control_iamrole", "remember_name", "DELETE", "", "role"),
    ("control_bucket", "remember_name", "DELETE", "", "bucket"),
)
# A name that is in use again is left out: its rules may have been meant for the present holder. Relationships apply to
# a bucket only once they are enabled for it.
EARLIER_DELETIONS = """
INSERT INTO control_deletedname (tenant, kind, name, deleted_at, in_policies)
SELECT tenant, kind, name, max(created_at), kind <> 'bucket'
FROM (
    SELECT tenant, created_at, replace(split_part(action, '.', 1), 'iam_', '') AS kind,
        CASE WHEN action = 'app.update' THEN before ->> 'name' ELSE split_part(target, '/', -1) END AS name
    FROM control_auditentry
    WHERE actor <> 'command:smoke' AND (
        action IN ('tenant.delete', 'app.delete', 'iam_role.delete', 'bucket.delete')
        OR action = 'app.update' AND before ->> 'name' <> after ->> 'name'
    )
) gone
LEFT JOIN (SELECT id AS holder_id, name AS holder FROM control_tenant) present ON holder = tenant
WHERE CASE kind
    WHEN 'tenant' THEN holder_id IS NULL
    WHEN 'app' THEN name <> 'root'
        AND NOT EXISTS (SELECT FROM control_app a WHERE a.tenant_id = holder_id AND a.name = gone.name)
    WHEN 'role' THEN NOT EXISTS (SELECT FROM control_iamrole r WHERE r.tenant_id = holder_id AND r.name = gone.name)
    ELSE EXISTS (SELECT FROM control_relation WHERE tenant_id = holder_id) AND NOT EXISTS (
        SELECT FROM control_bucket b JOIN control_bucketdocument d ON d.bucket_id = b.id AND d.kind = 'relations'
        WHERE b.tenant_id = holder_id AND b.name = gone.name
    )
END
GROUP BY tenant, kind, name
ON CONFLICT DO NOTHING
"""


def record_earlier_deletions(apps, schema_editor):
    with schema_editor.connection.cursor() as cursor:
        cursor.execute(EARLIER_DELETIONS)


class Migration(migrations.Migration):
    # One transaction for all tables could deadlock with requests that join them.
    atomic = False

    dependencies = [
        ("control", "0058_deleted_names"),
    ]

    operations = [
        migrations.RunSQL(FUNCTION, "DROP FUNCTION control_remember_name"),
        *(
            migrations.RunSQL(
                f"CREATE OR REPLACE TRIGGER {name} AFTER {event} ON {table} FOR EACH ROW {condition} "
                f"EXECUTE FUNCTION control_remember_name('{kind}')",
                f"DROP TRIGGER {name} ON {table}",
            )
            for table, name, event, condition, kind in TRIGGERS
        ),
        migrations.RunPython(record_earlier_deletions, migrations.RunPython.noop),
    ]
