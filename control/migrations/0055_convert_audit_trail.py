"""Adds the columns for the state that earlier releases derived from the audit trail, and fills them from it."""

from django.db import migrations, models

DISABLED_BY = "disabled_by text NOT NULL DEFAULT ''"
COLUMNS = {
    "control_adminuser": ["suspended_at timestamptz", "suspension_number bigint NOT NULL DEFAULT 0"],
    "control_app": [DISABLED_BY],
    "control_auditentry": ["is_converted boolean NOT NULL DEFAULT false"],
    "control_credential": [DISABLED_BY, "secret_set_by text NOT NULL DEFAULT ''"],
    "control_node": [
        "applied_access jsonb", "is_scaled_down boolean NOT NULL DEFAULT false", "stop_allowed_at timestamptz"
    ],
    "control_tenant": [DISABLED_BY, "is_temporary boolean NOT NULL DEFAULT false"],
    "control_webhook": [DISABLED_BY],
}
FUNCTIONS = """
CREATE OR REPLACE FUNCTION control_convert_deactivation(entry control_auditentry) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
DECLARE
    own_name text := substr(entry.target, length(entry.tenant) + 2);
    owner bigint := (SELECT id FROM control_tenant WHERE name = entry.tenant);
    cause text := CASE
        WHEN entry.after -> 'enabled' = 'true' THEN ''
        WHEN starts_with(entry.actor, 'node:') AND entry.reason = 'root_access=off' THEN 'root_lock'
        ELSE coalesce(
            (SELECT CASE WHEN pruned THEN 'pruning' ELSE 'file' END
                FROM control_applieddeactivation WHERE audit_entry_id = entry.id),
            CASE WHEN starts_with(entry.actor, 'node:') THEN 'file' ELSE '' END)
    END;
BEGIN
    -- An entry without any change says that an administrator has disabled a key during the root user's lock.
    IF entry.before -> 'enabled' IS NOT DISTINCT FROM entry.after -> 'enabled'
        AND NOT (entry.action = 'credential.update' AND entry.before = entry.after)
    THEN
        RETURN;
    ELSIF entry.action = 'tenant.update' THEN
        UPDATE control_tenant SET disabled_by = cause WHERE id = owner AND created_at <= entry.created_at;
    ELSIF entry.action = 'app.update' THEN
        UPDATE control_app SET disabled_by = cause
        WHERE tenant_id = owner AND name = own_name AND created_at <= entry.created_at;
    ELSIF entry.action = 'webhook.update' THEN
        UPDATE control_webhook SET disabled_by = cause
        WHERE tenant_id = owner AND name = own_name AND created_at <= entry.created_at;
    ELSE
        UPDATE control_credential SET disabled_by = cause
        WHERE access_key = entry.after ->> 'access_key' AND created_at <= entry.created_at;
    END IF;
END $$;

CREATE OR REPLACE FUNCTION control_convert_secret_change(entry control_auditentry) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
DECLARE
    fields jsonb := coalesce(entry.before, entry.after);
    verb text := split_part(entry.action, '.', 2);
    by_node boolean := starts_with(entry.actor, 'node:');
    -- Only an entry without a fingerprint depends on this, and only the Helm chart of 0.3.0 is known by its reason.
    by_file boolean := by_node OR (starts_with(entry.actor, 'command:') AND entry.reason ~ '^Helm revision [0-9]+$');
    -- A file creates a webhook with a random secret, and replaces that at once.
    is_first_secret boolean := entry.action = 'webhook.reset_secret' AND EXISTS (
        SELECT FROM (SELECT * FROM control_auditentry WHERE tenant = entry.tenant AND id < entry.id
            ORDER BY id DESC LIMIT 1) previous
        WHERE (action, target, actor) = ('webhook.create', entry.target, entry.actor)
            AND created_at > entry.created_at - interval '1 second');
    root_key text := (SELECT 'key:' || root_name FROM control_deploymentstate WHERE NOT root_key_is_ahead);
    holder text;
BEGIN
    FOR holder IN
        SELECT 'webhook:' || entry.target WHERE starts_with(entry.action, 'webhook.')
        UNION ALL SELECT 'key:' || (fields ->> 'access_key') WHERE fields ? 'access_key'
        UNION ALL SELECT 'key:' || jsonb_array_elements_text(fields -> 'access_keys')
    LOOP
        UPDATE control_unidentifiedrevocation SET was_root_password = was_root_password AND NOT by_node,
            successor = CASE WHEN verb = 'delete' THEN '' WHEN by_file THEN 'file' ELSE 'unknown' END
        WHERE subject = holder AND audit_entry_id < entry.id;
        IF (verb = 'delete' OR (verb = 'reset_secret' AND NOT by_file AND NOT is_first_secret))
            AND NOT EXISTS (SELECT FROM control_revokedsecret WHERE audit_entry_id = entry.id AND subject = holder)
        THEN
            INSERT INTO control_unidentifiedrevocation (subject, audit_entry_id, was_root_password)
            VALUES (holder, entry.id, coalesce(holder = root_key AND NOT by_node, false)) ON CONFLICT DO NOTHING;
        END IF;
    END LOOP;
    IF entry.action IN ('credential.create', 'credential.reset_secret') THEN
        UPDATE control_credential SET secret_set_by = entry.actor WHERE access_key = fields ->> 'access_key';
    END IF;
    IF entry.action = 'credential.reset_secret' THEN
        UPDATE control_deploymentstate SET root_key_is_ahead = NOT by_node WHERE root_name = fields ->> 'access_key';
    ELSIF entry.action = 'credential.create' THEN
        UPDATE control_deploymentstate SET first_credential_id = coalesce(
            (SELECT id FROM control_credential WHERE access_key = fields ->> 'access_key'), 0)
        WHERE first_credential_id IS NULL AND root_name = '';
    END IF;
END $$;

CREATE OR REPLACE FUNCTION control_convert_entry(entry control_auditentry) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
DECLARE
    by_node boolean := starts_with(entry.actor, 'node:');
BEGIN
    INSERT INTO control_deploymentstate (id) SELECT 1 WHERE NOT EXISTS (SELECT FROM control_deploymentstate)
    ON CONFLICT DO NOTHING;
    CASE entry.action
    WHEN 'tenant.update', 'app.update', 'credential.update', 'webhook.update' THEN
        PERFORM control_convert_deactivation(entry);
    WHEN 'credential.create', 'credential.reset_secret', 'credential.delete', 'app.delete', 'webhook.create',
        'webhook.reset_secret', 'webhook.delete' THEN
        PERFORM control_convert_secret_change(entry);
    WHEN 'root_user.set' THEN
        UPDATE control_deploymentstate SET root_name = entry.target, root_key_is_ahead = false,
            root_credential_id = (entry.after -> 'credential_id')::bigint,
            root_user_id = (entry.after -> 'user_id')::bigint,
            root_user_is_locked = root_user_is_locked AND root_user_id = (entry.after -> 'user_id')::bigint;
    WHEN 'root_access.adopt' THEN
        UPDATE control_deploymentstate SET obeys_root_access = true;
    WHEN 'user.set_password', 'user.delete' THEN
        UPDATE control_deploymentstate SET root_key_is_ahead = false WHERE root_name = entry.target;
    WHEN 'user.update', 'user.end_access' THEN
        UPDATE control_deploymentstate SET root_user_is_locked = by_node AND entry.reason = 'root_access=off'
        WHERE root_name = entry.target AND (entry.action = 'user.end_access'
            OR (entry.before -> 'is_active' = 'true' AND entry.after -> 'is_active' = 'false'));
    WHEN 'user.suspend' THEN
        UPDATE control_adminuser SET suspended_at = entry.created_at, suspension_number = entry.id
        WHERE username = entry.target;
        UPDATE control_deploymentstate SET last_suspension = greatest(last_suspension, entry.id);
    WHEN 'tenant.create' THEN
        UPDATE control_tenant SET is_temporary = entry.actor = 'command:smoke' WHERE name = entry.tenant;
    WHEN 'tenant.delete' THEN
        UPDATE control_deploymentstate SET has_deleted_tenant = true
        WHERE NOT has_deleted_tenant AND entry.actor <> 'command:smoke' AND 'command:smoke' IS DISTINCT FROM (
            SELECT actor FROM control_auditentry
            WHERE tenant = entry.tenant AND action = 'tenant.create' AND id < entry.id ORDER BY id DESC LIMIT 1);
    WHEN 'bucket.delete' THEN
        INSERT INTO control_defaultbucketname (name) SELECT entry.target WHERE entry.tenant = 'default'
        ON CONFLICT DO NOTHING;
    WHEN 'node.drain' THEN
        UPDATE control_node SET is_scaled_down = by_node AND entry.reason = 'The StatefulSet was scaled down.'
        WHERE node_id = entry.target;
    WHEN 'node.allow_stop' THEN
        UPDATE control_node SET stop_allowed_at = entry.created_at WHERE node_id = entry.target;
    ELSE
    END CASE;
END $$;

CREATE OR REPLACE FUNCTION control_convert_new_entry() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    PERFORM control_convert_entry(NEW);
    RETURN NULL;
END $$;

DROP TRIGGER IF EXISTS convert_entry ON control_auditentry;
CREATE CONSTRAINT TRIGGER convert_entry AFTER INSERT ON control_auditentry DEFERRABLE INITIALLY DEFERRED
    FOR EACH ROW WHEN (NOT new.is_converted AND new.created_at = statement_timestamp()
        AND new.action <> 'bucket.create' AND NOT starts_with(new.action, 'auth.'))
    EXECUTE FUNCTION control_convert_new_entry();
"""
DROP_FUNCTIONS = """
DROP FUNCTION control_convert_new_entry, control_convert_entry, control_convert_secret_change,
    control_convert_deactivation CASCADE
"""
ACTIONS = [
    "app.delete", "app.update", "bucket.delete", "credential.create", "credential.delete", "credential.reset_secret",
    "credential.update", "node.allow_stop", "node.drain", "root_access.adopt", "root_user.set", "tenant.create",
    "tenant.delete", "tenant.update", "user.delete", "user.end_access", "user.set_password", "user.suspend",
    "user.update", "webhook.create", "webhook.delete", "webhook.reset_secret", "webhook.update",
]
NEXT_BATCH = """
SELECT id FROM control_auditentry WHERE id > %s AND NOT is_converted AND action = ANY(%s) ORDER BY id LIMIT 1000
"""
CONVERT = """
WITH marked AS (UPDATE control_auditentry entry SET is_converted = true WHERE id = %s RETURNING entry)
SELECT control_convert_entry(entry) FROM marked
"""


def convert(apps, schema_editor):
    """Commit each entry by itself. Those that the trigger has seen meanwhile come last, so the latest change wins."""
    with schema_editor.connection.cursor() as cursor:
        last = 0
        while batch := cursor.execute(NEXT_BATCH, [last, ACTIONS]).fetchall():
            for (last,) in batch:
                cursor.execute(CONVERT, [last])


class Migration(migrations.Migration):
    # One transaction for all tables could deadlock with requests that join them. Each step can be repeated.
    atomic = False

    dependencies = [
        ('control', '0054_stored_state'),
    ]

    operations = [
        migrations.SeparateDatabaseAndState(
            database_operations=[
                migrations.RunSQL(
                    f"ALTER TABLE {table} ADD COLUMN IF NOT EXISTS {column}",
                    f"ALTER TABLE {table} DROP COLUMN {column.split()[0]}",
                )
                for table, columns in COLUMNS.items()
                for column in columns
            ],
            state_operations=[
                migrations.AddField(
                    model_name='adminuser',
                    name='suspended_at',
                    field=models.DateTimeField(editable=False, null=True),
                ),
                migrations.AddField(
                    model_name='adminuser',
                    name='suspension_number',
                    field=models.BigIntegerField(db_default=0, default=0, editable=False),
                ),
                migrations.AddField(
                    model_name='app',
                    name='disabled_by',
                    field=models.TextField(blank=True, db_default='', default='', editable=False),
                ),
                migrations.AddField(
                    model_name='auditentry',
                    name='is_converted',
                    field=models.BooleanField(db_default=False, default=True, editable=False),
                ),
                migrations.AddField(
                    model_name='credential',
                    name='disabled_by',
                    field=models.TextField(blank=True, db_default='', default='', editable=False),
                ),
                migrations.AddField(
                    model_name='credential',
                    name='secret_set_by',
                    field=models.TextField(blank=True, db_default='', default='', editable=False),
                ),
                migrations.AddField(
                    model_name='node',
                    name='applied_access',
                    field=models.JSONField(default=list, editable=False, null=True),
                ),
                migrations.AddField(
                    model_name='node',
                    name='is_scaled_down',
                    field=models.BooleanField(db_default=False, default=False, editable=False),
                ),
                migrations.AddField(
                    model_name='node',
                    name='stop_allowed_at',
                    field=models.DateTimeField(editable=False, null=True),
                ),
                migrations.AddField(
                    model_name='tenant',
                    name='disabled_by',
                    field=models.TextField(blank=True, db_default='', default='', editable=False),
                ),
                migrations.AddField(
                    model_name='tenant',
                    name='is_temporary',
                    field=models.BooleanField(db_default=False, default=False, editable=False),
                ),
                migrations.AddField(
                    model_name='webhook',
                    name='disabled_by',
                    field=models.TextField(blank=True, db_default='', default='', editable=False),
                ),
            ],
        ),
        migrations.RunSQL([FUNCTIONS], DROP_FUNCTIONS),
        migrations.RunPython(convert, migrations.RunPython.noop),
    ]
