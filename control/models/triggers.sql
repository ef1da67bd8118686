-- This is the current source of what the migrations install. To change it, see docs/develop/layout.md.

-- The default of the IDs that regional databases, tokens and clients keep. A counter alone would go back with a restore,
-- and give their data and rights to a newcomer. The counter separates the IDs of one millisecond, and all fit a double.
CREATE FUNCTION control_new_id(counter regclass) RETURNS bigint
    LANGUAGE sql
    AS $$
    SELECT floor(extract(epoch FROM clock_timestamp()) * 1000)::bigint * 1000 + mod(nextval(counter), 1000)
$$;

-- Removes the parts of a webhook's URL that may hold a secret.
CREATE FUNCTION control_redact_url(state jsonb) RETURNS jsonb
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT CASE WHEN state ->> 'url' IS NULL THEN state ELSE state || jsonb_build_object('url', regexp_replace(
        regexp_replace(state ->> 'url', '^([^:]+://)[^/?]*@', '\1***@'), '^(https?://[^/?]*)[/?].+', '\1/***', 'i'
    )) END
$$;

-- Redacts audit entries, including those that older nodes write.
CREATE FUNCTION control_redact_webhook_entry() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    NEW.before := control_redact_url(NEW.before);
    NEW.after := control_redact_url(NEW.after);
    RETURN NEW;
END $$;

CREATE TRIGGER redact_webhook_entry BEFORE INSERT ON control_auditentry
    FOR EACH ROW WHEN (starts_with((new.action)::text, 'webhook.'::text))
    EXECUTE FUNCTION control_redact_webhook_entry();

-- Keeps nodes older than the last release out, and that release once the region has data that it cannot read.
CREATE FUNCTION control_refuse_old_node() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    IF NOT starts_with(NEW.version, '0.4.')
        OR (SELECT has_encrypted_content FROM control_region WHERE id = NEW.region_id FOR SHARE)
    THEN
        RAISE EXCEPTION 'Anvil % cannot read the data of this region. Install Anvil 0.5.0 or later on the node %.',
            NEW.version, NEW.node_id;
    END IF;
    IF EXISTS (SELECT FROM control_tenant t, control_region r WHERE r.id = NEW.region_id AND NOT t.regions ? r.name)
    THEN
        RAISE EXCEPTION 'Anvil % ignores the regions of tenants. Install Anvil 0.5.0 or later on the node %.',
            NEW.version, NEW.node_id;
    END IF;
    RETURN NEW;
END $$;

-- Only a start is refused. The rows of a recovery have an earlier time.
CREATE TRIGGER refuse_old_node BEFORE INSERT OR UPDATE OF version ON control_node
    FOR EACH ROW WHEN ((((new.version)::text ~ '^0[.][1-4][.]'::text) AND ((new.state)::text <> 'removed'::text)
        AND (new.started_at = statement_timestamp())))
    EXECUTE FUNCTION control_refuse_old_node();

-- Keeps the nodes of a deleted region out, also those of the last release, which do not check that themselves.
CREATE FUNCTION control_refuse_deleted_node() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    IF EXISTS (SELECT FROM control_formerregion WHERE node_ids ? NEW.node_id) THEN
        RAISE EXCEPTION 'The region of the node % was deleted. See `anvil admin regions reinstate`.', NEW.node_id;
    END IF;
    RETURN NEW;
END $$;

CREATE TRIGGER refuse_deleted_node BEFORE INSERT ON control_node
    FOR EACH ROW WHEN ((new.started_at = statement_timestamp())) EXECUTE FUNCTION control_refuse_deleted_node();

-- Queues the key of a changed row for each region's copy. The arguments name the key's columns. The margin covers a
-- copy that is renewed just as it expires. control/global_copy/tables.py installs the triggers.
CREATE FUNCTION control_queue_change() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    INSERT INTO control_queuedchange (database_id, table_name, key)
    SELECT DISTINCT database_id, TG_TABLE_NAME,
        (SELECT jsonb_object_agg(name, state -> name) FROM unnest(TG_ARGV) AS name)
    FROM control_regioncopy, unnest(ARRAY[to_jsonb(OLD), to_jsonb(NEW)]) AS state
    WHERE expires_at > now() - interval '1 hour' AND (state IS NOT NULL OR TG_OP = 'TRUNCATE');
    RETURN NULL;
END $$;

-- The following functions store the state that releases before 0.5.0 kept only in the audit trail. Each converts one
-- entry, and entries are converted in their order.
CREATE FUNCTION control_convert_deactivation(entry control_auditentry) RETURNS void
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

CREATE FUNCTION control_convert_secret_change(entry control_auditentry) RETURNS void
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

CREATE FUNCTION control_convert_entry(entry control_auditentry) RETURNS void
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

CREATE FUNCTION control_convert_new_entry() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    PERFORM control_convert_entry(NEW);
    RETURN NULL;
END $$;

-- Converts what a node of 0.4.0 writes, at the commit, when the entry's fingerprints and deactivations exist too.
-- The entries of a restore have an earlier time, and are converted by the migration.
CREATE CONSTRAINT TRIGGER convert_entry AFTER INSERT ON control_auditentry DEFERRABLE INITIALLY DEFERRED
    FOR EACH ROW WHEN (NOT new.is_converted AND new.created_at = statement_timestamp()
        AND new.action <> 'bucket.create' AND NOT starts_with(new.action, 'auth.'))
    EXECUTE FUNCTION control_convert_new_entry();

-- Records a name whose holder is gone, also for older nodes. See control/services/names/reuse.py.
CREATE FUNCTION control_remember_name() RETURNS trigger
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
END $$;

CREATE TRIGGER remember_name AFTER DELETE ON control_tenant
    FOR EACH ROW EXECUTE FUNCTION control_remember_name('tenant');

CREATE TRIGGER remember_name AFTER DELETE ON control_app
    FOR EACH ROW EXECUTE FUNCTION control_remember_name('app');

CREATE TRIGGER remember_former_name AFTER UPDATE OF name ON control_app
    FOR EACH ROW WHEN (OLD.name <> NEW.name) EXECUTE FUNCTION control_remember_name('app');

CREATE TRIGGER remember_name AFTER DELETE ON control_iamrole
    FOR EACH ROW EXECUTE FUNCTION control_remember_name('role');

CREATE TRIGGER remember_name AFTER DELETE ON control_bucket
    FOR EACH ROW EXECUTE FUNCTION control_remember_name('bucket');
