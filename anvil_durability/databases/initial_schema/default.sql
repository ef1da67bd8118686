-- Generated from the migrations by `make schema`. Do not edit.
SET LOCAL check_function_bodies = false;
CREATE TABLE public.control_auditentry (
    id bigint NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    actor character varying(255) NOT NULL,
    action character varying(64) NOT NULL,
    target character varying(1200) NOT NULL,
    tenant character varying(63) NOT NULL,
    reason character varying(1000) NOT NULL,
    request_id character varying(64) NOT NULL,
    before jsonb,
    after jsonb,
    client_address character varying(64) DEFAULT ''::character varying NOT NULL,
    is_converted boolean DEFAULT false NOT NULL
);
CREATE FUNCTION public.control_convert_deactivation(entry public.control_auditentry) RETURNS void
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
CREATE FUNCTION public.control_convert_entry(entry public.control_auditentry) RETURNS void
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
CREATE FUNCTION public.control_convert_new_entry() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    PERFORM control_convert_entry(NEW);
    RETURN NULL;
END $$;
CREATE FUNCTION public.control_convert_secret_change(entry public.control_auditentry) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $_$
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
END $_$;
CREATE FUNCTION public.control_new_id(counter regclass) RETURNS bigint
    LANGUAGE sql
    AS $$
    SELECT floor(extract(epoch FROM clock_timestamp()) * 1000)::bigint * 1000 + mod(nextval(counter), 1000)
$$;
CREATE FUNCTION public.control_queue_change() RETURNS trigger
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
CREATE FUNCTION public.control_redact_url(state jsonb) RETURNS jsonb
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT CASE WHEN state ->> 'url' IS NULL THEN state ELSE state || jsonb_build_object('url', regexp_replace(
        regexp_replace(state ->> 'url', '^([^:]+://)[^/?]*@', '\1***@'), '^(https?://[^/?]*)[/?].+', '\1/***', 'i'
    )) END
$$;
CREATE FUNCTION public.control_redact_webhook_entry() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    NEW.before := control_redact_url(NEW.before);
    NEW.after := control_redact_url(NEW.after);
    RETURN NEW;
END $$;
CREATE FUNCTION public.control_refuse_deleted_node() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    IF EXISTS (SELECT FROM control_formerregion WHERE node_ids ? NEW.node_id) THEN
        RAISE EXCEPTION 'The region of the node % was deleted. See `anvil admin regions reinstate`.', NEW.node_id;
    END IF;
    RETURN NEW;
END $$;
CREATE FUNCTION public.control_refuse_old_node() RETURNS trigger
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
CREATE FUNCTION public.control_relation_facts(bigint, text, text, text, text[], text[], text[], text[], text[], text[], text[], text[]) RETURNS TABLE(schema_changed_at timestamp with time zone, object_type character varying, object_id character varying, relation character varying, subject_type character varying, subject_id character varying, subject_relation character varying, caveat character varying, context jsonb, expires timestamp with time zone)
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    AS $_$
#variable_conflict use_column
BEGIN RETURN QUERY
    WITH RECURSIVE
    set_of (type, relation) AS (SELECT * FROM unnest($7, $8)),
    arrow (type, relation) AS (SELECT * FROM unnest($9, $10)),
    member (type, relation) AS (SELECT * FROM unnest($11, $12)),
    joined (type, id, relation) AS (
        SELECT $2 COLLATE "C", $3 COLLATE "C", $4 COLLATE "C"
        UNION
        SELECT r.object_type::text, r.object_id::text, r.relation::text
        FROM joined j
        JOIN control_relation r ON r.tenant_id = $1 AND r.subject_type = j.type
            AND r.subject_id IN (j.id, '*') AND r.subject_relation = j.relation
        JOIN set_of s ON s.type = r.object_type AND s.relation = r.relation
        WHERE (r.expires IS NULL OR r.expires > now())
    ),
    above (type, id) AS (
        SELECT type COLLATE "C", id COLLATE "C"
        FROM unnest($5, $6) AS asked (type, id)
        UNION
        SELECT r.subject_type::text, r.subject_id::text
        FROM above a
        JOIN arrow w ON w.type = a.type
        JOIN control_relation r ON r.tenant_id = $1 AND r.object_type = a.type AND r.object_id = a.id
            AND r.relation = w.relation
        WHERE (r.expires IS NULL OR r.expires > now())
    ),
    fact AS (
        SELECT r.* FROM joined j
        JOIN control_relation r ON r.tenant_id = $1 AND r.subject_type = j.type
            AND r.subject_id IN (j.id, '*') AND r.subject_relation = j.relation
        JOIN set_of s ON s.type = r.object_type AND s.relation = r.relation
        WHERE (r.expires IS NULL OR r.expires > now())
        UNION ALL
        SELECT r.* FROM above a
        JOIN member m ON m.type = a.type
        JOIN control_relation r ON r.tenant_id = $1 AND r.object_type = a.type AND r.object_id = a.id
            AND r.relation = m.relation AND r.subject_type = $2 AND r.subject_id IN ($3, '*')
        WHERE (r.expires IS NULL OR r.expires > now())
        UNION ALL
        SELECT r.* FROM above a
        JOIN control_relation r ON r.tenant_id = $1 AND r.object_type = a.type AND r.object_id = a.id
            AND r.subject_relation <> '...'
        WHERE (r.expires IS NULL OR r.expires > now())
        UNION ALL
        SELECT r.* FROM above a
        JOIN arrow w ON w.type = a.type
        JOIN control_relation r ON r.tenant_id = $1 AND r.object_type = a.type AND r.object_id = a.id
            AND r.relation = w.relation
        WHERE (r.expires IS NULL OR r.expires > now())
    )
    SELECT (SELECT changed_at FROM control_relationschema WHERE tenant_id = $1), fact.* FROM (SELECT) AS one
    LEFT JOIN (
        SELECT object_type, object_id, relation, subject_type, subject_id, subject_relation, caveat, context, expires
        FROM fact LIMIT 20001
    ) AS fact ON true;
END
$_$;
CREATE FUNCTION public.control_relationchange_timeline() RETURNS text
    LANGUAGE plpgsql
    AS $$
BEGIN
    RETURN (SELECT timeline_id FROM pg_control_checkpoint());
EXCEPTION WHEN OTHERS THEN
    RETURN extract(epoch FROM pg_postmaster_start_time());
END $$;
CREATE FUNCTION public.control_remember_name() RETURNS trigger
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
CREATE TABLE public.auth_group (
    id integer NOT NULL,
    name character varying(150) NOT NULL
);
ALTER TABLE public.auth_group ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.auth_group_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.auth_group_permissions (
    id bigint NOT NULL,
    group_id integer NOT NULL,
    permission_id integer NOT NULL
);
ALTER TABLE public.auth_group_permissions ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.auth_group_permissions_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.auth_permission (
    id integer NOT NULL,
    name character varying(255) NOT NULL,
    content_type_id integer NOT NULL,
    codename character varying(100) NOT NULL
);
ALTER TABLE public.auth_permission ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.auth_permission_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.authtoken_token (
    key character varying(40) NOT NULL,
    created timestamp with time zone NOT NULL,
    user_id bigint NOT NULL
);
CREATE TABLE public.control_adminuser (
    id bigint NOT NULL,
    password character varying(128) NOT NULL,
    last_login timestamp with time zone,
    is_superuser boolean NOT NULL,
    username character varying(150) NOT NULL,
    first_name character varying(150) NOT NULL,
    last_name character varying(150) NOT NULL,
    email character varying(254) NOT NULL,
    is_staff boolean NOT NULL,
    is_active boolean NOT NULL,
    date_joined timestamp with time zone NOT NULL,
    role character varying(32) NOT NULL,
    tenant_id bigint,
    issuer character varying(512) DEFAULT ''::character varying NOT NULL,
    subject character varying(255) DEFAULT ''::character varying NOT NULL,
    provider_groups jsonb,
    app_id bigint,
    credential_id bigint,
    otp_key_id text DEFAULT ''::text NOT NULL,
    otp_sealed_secret bytea,
    otp_last_step bigint DEFAULT 0 NOT NULL,
    otp_recovery_hashes jsonb,
    otp_failures integer DEFAULT 0 NOT NULL,
    otp_retry_at timestamp with time zone,
    generation bigint DEFAULT 0 NOT NULL,
    suspended boolean DEFAULT false NOT NULL,
    must_change_password boolean DEFAULT false NOT NULL,
    suspended_at timestamp with time zone,
    suspension_number bigint DEFAULT 0 NOT NULL,
    CONSTRAINT admin_user_member_is_not_staff CHECK ((NOT (is_staff AND ((role)::text = 'Member'::text)))),
    CONSTRAINT admin_user_onboarder_is_not_staff CHECK ((NOT (is_staff AND ((role)::text = 'Onboarder'::text)))),
    CONSTRAINT admin_user_role_known CHECK (((role)::text = ANY ((ARRAY['SuperAdmin'::character varying, 'ReadOnlyViewer'::character varying, 'Onboarder'::character varying, 'TenantAdmin'::character varying, 'Member'::character varying])::text[]))),
    CONSTRAINT admin_user_second_factor_marks_password CHECK (((otp_key_id = ''::text) OR ((password)::text ~~ 'otp$%'::text))),
    CONSTRAINT admin_user_superuser_is_super_admin CHECK (((is_superuser AND ((role)::text = 'SuperAdmin'::text)) OR ((NOT ((role)::text = 'SuperAdmin'::text)) AND (NOT is_superuser)))),
    CONSTRAINT admin_user_tenant_of_tenant_admin CHECK (((((role)::text = ANY ((ARRAY['TenantAdmin'::character varying, 'Member'::character varying])::text[])) AND (tenant_id IS NOT NULL)) OR ((NOT ((role)::text = ANY ((ARRAY['TenantAdmin'::character varying, 'Member'::character varying])::text[]))) AND (tenant_id IS NULL))))
);
CREATE TABLE public.control_adminuser_groups (
    id bigint NOT NULL,
    adminuser_id bigint NOT NULL,
    group_id integer NOT NULL
);
ALTER TABLE public.control_adminuser_groups ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_adminuser_groups_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE SEQUENCE public.control_adminuser_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.control_adminuser_id_seq OWNED BY public.control_adminuser.id;
CREATE TABLE public.control_adminuser_user_permissions (
    id bigint NOT NULL,
    adminuser_id bigint NOT NULL,
    permission_id integer NOT NULL
);
ALTER TABLE public.control_adminuser_user_permissions ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_adminuser_user_permissions_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_app (
    id bigint NOT NULL,
    name character varying(64) NOT NULL COLLATE pg_catalog."C",
    enabled boolean NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    tenant_id bigint NOT NULL,
    path character varying(512) DEFAULT '/'::character varying NOT NULL,
    tags jsonb DEFAULT '{}'::jsonb NOT NULL,
    boundary_id bigint,
    disabled_by text DEFAULT ''::text NOT NULL
);
CREATE SEQUENCE public.control_app_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.control_app_id_seq OWNED BY public.control_app.id;
CREATE TABLE public.control_applieddeactivation (
    audit_entry_id bigint NOT NULL,
    pruned boolean NOT NULL
);
CREATE TABLE public.control_appliedfile (
    id bigint NOT NULL,
    region text NOT NULL,
    name text NOT NULL,
    access jsonb NOT NULL
);
ALTER TABLE public.control_appliedfile ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_appliedfile_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
ALTER TABLE public.control_auditentry ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_auditentry_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_backupfolder (
    id bigint NOT NULL,
    region character varying(63) NOT NULL,
    path text NOT NULL COLLATE pg_catalog."C",
    mount_point text NOT NULL,
    last_backup character varying(32) NOT NULL,
    used_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL
);
ALTER TABLE public.control_backupfolder ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_backupfolder_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_backupschedule (
    id bigint NOT NULL,
    place character varying(2000) NOT NULL COLLATE pg_catalog."C",
    node_id character varying(64) NOT NULL,
    bucket character varying(255) NOT NULL,
    folder character varying(1024) NOT NULL,
    endpoint_url character varying(2000) NOT NULL,
    endpoint_region character varying(63) NOT NULL,
    access_key character varying(256) NOT NULL,
    sealed_secret bytea,
    key_id character varying(64) NOT NULL,
    every_seconds integer NOT NULL,
    keep integer NOT NULL,
    due_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    last_backup character varying(32) NOT NULL,
    last_error character varying(1000) NOT NULL,
    region_id bigint NOT NULL,
    verify_every_seconds integer DEFAULT 604800 NOT NULL,
    verified_at timestamp with time zone,
    paused boolean DEFAULT false NOT NULL,
    failures integer DEFAULT 0 NOT NULL,
    CONSTRAINT control_backupschedule_every_seconds_check CHECK ((every_seconds >= 0)),
    CONSTRAINT control_backupschedule_failures_check CHECK ((failures >= 0)),
    CONSTRAINT control_backupschedule_keep_check CHECK ((keep >= 0)),
    CONSTRAINT control_backupschedule_verify_every_seconds_check CHECK ((verify_every_seconds >= 0))
);
CREATE SEQUENCE public.control_backupschedule_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.control_backupschedule_id_seq OWNED BY public.control_backupschedule.id;
CREATE TABLE public.control_bucket (
    id bigint NOT NULL,
    name character varying(63) NOT NULL COLLATE pg_catalog."C",
    public_read boolean NOT NULL,
    object_lock boolean NOT NULL,
    state character varying(16) NOT NULL,
    generation bigint NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    region_id bigint NOT NULL,
    tenant_id bigint NOT NULL,
    quota_bytes bigint,
    quota_objects bigint,
    profile character varying(5) NOT NULL,
    compression character varying(7) DEFAULT 'default'::character varying NOT NULL,
    assessed_generation bigint DEFAULT 0 NOT NULL,
    assessed_public boolean DEFAULT false NOT NULL,
    term bigint DEFAULT 0 NOT NULL,
    had_public_objects boolean DEFAULT false NOT NULL,
    CONSTRAINT bucket_state_known CHECK (((state)::text = ANY ((ARRAY['creating'::character varying, 'ready'::character varying, 'deleting'::character varying])::text[])))
);
CREATE SEQUENCE public.control_bucket_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.control_bucket_id_seq OWNED BY public.control_bucket.id;
CREATE TABLE public.control_bucketaccess (
    id bigint NOT NULL,
    bucket_id bigint NOT NULL,
    folder character varying(1024) NOT NULL,
    level character varying(16) NOT NULL,
    app_id bigint,
    provider_group character varying(512) NOT NULL,
    invitee character varying(150) NOT NULL,
    invitation_hash character varying(64) NOT NULL,
    invitation_expires_at timestamp with time zone,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    CONSTRAINT bucket_access_one_recipient CHECK ((((app_id IS NOT NULL) AND ((invitee)::text = ''::text) AND ((provider_group)::text = ''::text)) OR ((app_id IS NULL) AND ((invitee)::text = ''::text) AND ((provider_group)::text > ''::text)) OR ((app_id IS NULL) AND ((invitee)::text > ''::text) AND ((provider_group)::text = ''::text))))
);
CREATE SEQUENCE public.control_bucketaccess_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.control_bucketaccess_id_seq OWNED BY public.control_bucketaccess.id;
CREATE TABLE public.control_bucketdocument (
    id bigint NOT NULL,
    kind character varying(64) NOT NULL,
    name character varying(64) NOT NULL,
    text text NOT NULL,
    changed_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    bucket_id bigint NOT NULL
);
ALTER TABLE public.control_bucketdocument ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_bucketdocument_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_bucketstandby (
    id uuid NOT NULL,
    phase character varying(16) NOT NULL,
    bucket_id bigint NOT NULL,
    region_id bigint NOT NULL
);
CREATE TABLE public.control_cacheentry (
    cache_key character varying(255) NOT NULL,
    value text NOT NULL,
    expires timestamp with time zone NOT NULL
);
CREATE TABLE public.control_cell (
    id bigint NOT NULL,
    name character varying(63) NOT NULL COLLATE pg_catalog."C",
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    region_id bigint NOT NULL
);
ALTER TABLE public.control_cell ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_cell_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_clustermember (
    id bigint NOT NULL,
    name character varying(63) NOT NULL COLLATE pg_catalog."C",
    address character varying(253) NOT NULL,
    port integer NOT NULL,
    role character varying(16) NOT NULL,
    public_key character varying(64) NOT NULL,
    node_id character varying(64) NOT NULL COLLATE pg_catalog."C",
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    removed_at timestamp with time zone,
    authority_revision integer DEFAULT 0 NOT NULL,
    certificates jsonb DEFAULT '{}'::jsonb NOT NULL,
    secret_version bigint,
    cluster character varying(32) DEFAULT ''::character varying NOT NULL,
    CONSTRAINT control_clustermember_port_check CHECK ((port >= 0))
);
ALTER TABLE public.control_clustermember ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_clustermember_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_clustertoken (
    digest character varying(64) NOT NULL COLLATE pg_catalog."C",
    expires_at timestamp with time zone NOT NULL,
    used_by_id bigint,
    cluster character varying(32) DEFAULT ''::character varying NOT NULL,
    region character varying(63) DEFAULT ''::character varying NOT NULL,
    replaces_site boolean DEFAULT false NOT NULL
);
CREATE TABLE public.control_credential (
    id bigint NOT NULL,
    access_key character varying(128) NOT NULL COLLATE pg_catalog."C",
    sealed_secret bytea NOT NULL,
    key_id character varying(64) NOT NULL,
    enabled boolean NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    rotated_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    app_id bigint NOT NULL,
    service_account boolean DEFAULT false NOT NULL,
    service_key_id text DEFAULT ''::text NOT NULL,
    name text DEFAULT ''::text NOT NULL,
    description text DEFAULT ''::text NOT NULL,
    policy text DEFAULT ''::text NOT NULL,
    minio_policy text DEFAULT ''::text NOT NULL,
    expires_at timestamp with time zone,
    disabled_by text DEFAULT ''::text NOT NULL,
    secret_set_by text DEFAULT ''::text NOT NULL,
    CONSTRAINT credential_service_account_marks_key_id CHECK (((((key_id)::text = '(upgrade this node)'::text) AND service_account) OR ((expires_at IS NULL) AND (policy = ''::text) AND (NOT service_account))))
);
CREATE SEQUENCE public.control_credential_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.control_credential_id_seq OWNED BY public.control_credential.id;
CREATE TABLE public.control_dailyusage (
    tenant_id bigint NOT NULL,
    bucket_id bigint NOT NULL,
    versions bigint DEFAULT 0 NOT NULL,
    bytes bigint DEFAULT 0 NOT NULL,
    read_requests bigint DEFAULT 0 NOT NULL,
    write_requests bigint DEFAULT 0 NOT NULL,
    list_requests bigint DEFAULT 0 NOT NULL,
    delete_requests bigint DEFAULT 0 NOT NULL,
    other_requests bigint DEFAULT 0 NOT NULL,
    failed_requests bigint DEFAULT 0 NOT NULL,
    received_bytes bigint DEFAULT 0 NOT NULL,
    sent_bytes bigint DEFAULT 0 NOT NULL,
    day date NOT NULL,
    byte_seconds numeric(30,0) DEFAULT 0 NOT NULL,
    storage_class text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    bucket text NOT NULL COLLATE pg_catalog."C",
    ledger_id uuid NOT NULL
);
CREATE TABLE public.control_defaultbucketname (
    name text NOT NULL
);
CREATE TABLE public.control_deletedname (
    id bigint NOT NULL,
    tenant text NOT NULL COLLATE pg_catalog."C",
    kind text NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    deleted_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    in_policies boolean DEFAULT true NOT NULL
);
ALTER TABLE public.control_deletedname ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_deletedname_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_deploymentstate (
    id smallint NOT NULL,
    root_name text DEFAULT ''::text NOT NULL,
    root_credential_id bigint DEFAULT 0 NOT NULL,
    root_user_id bigint DEFAULT 0 NOT NULL,
    root_key_is_ahead boolean DEFAULT false NOT NULL,
    root_user_is_locked boolean DEFAULT false NOT NULL,
    obeys_root_access boolean DEFAULT false NOT NULL,
    first_credential_id bigint,
    has_deleted_tenant boolean DEFAULT false NOT NULL,
    last_suspension bigint DEFAULT 0 NOT NULL
);
CREATE TABLE public.control_encryptionkey (
    id uuid NOT NULL,
    name character varying(128) NOT NULL COLLATE pg_catalog."C",
    enabled boolean NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    tenant_id bigint NOT NULL,
    vault_key character varying(128) DEFAULT ''::character varying NOT NULL,
    released_in jsonb
);
CREATE TABLE public.control_encryptionkeyversion (
    id bigint NOT NULL,
    number integer NOT NULL,
    server_key_id character varying(64) NOT NULL,
    sealed_key bytea NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    key_id uuid NOT NULL,
    CONSTRAINT control_encryptionkeyversion_number_check CHECK ((number >= 0))
);
ALTER TABLE public.control_encryptionkeyversion ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_encryptionkeyversion_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_externalidentity (
    id bigint NOT NULL,
    digest character varying(32) NOT NULL COLLATE pg_catalog."C",
    issuer text NOT NULL,
    subject text NOT NULL,
    generation bigint NOT NULL,
    ldap_role text NOT NULL,
    key_id text NOT NULL,
    sealed_grant bytea,
    attempted_at timestamp with time zone,
    checked_at timestamp with time zone,
    problem text NOT NULL,
    unconfirmed_since timestamp with time zone,
    ended_by jsonb
);
ALTER TABLE public.control_externalidentity ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_externalidentity_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_formerregion (
    id bigint NOT NULL,
    name character varying(63) NOT NULL COLLATE pg_catalog."C",
    database_id uuid,
    node_ids jsonb NOT NULL,
    rows jsonb,
    deleted_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL
);
ALTER TABLE public.control_formerregion ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_formerregion_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_formsubmission (
    digest character varying(64) NOT NULL,
    updated_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    is_finished boolean DEFAULT false NOT NULL,
    sealed_result bytea
);
CREATE TABLE public.control_grant (
    id bigint NOT NULL,
    action character varying(64) NOT NULL,
    resource character varying(1100) NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    app_id bigint NOT NULL
);
CREATE SEQUENCE public.control_grant_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.control_grant_id_seq OWNED BY public.control_grant.id;
CREATE TABLE public.control_iamapppolicy (
    id bigint NOT NULL,
    app_id bigint NOT NULL,
    policy_id bigint NOT NULL
);
ALTER TABLE public.control_iamapppolicy ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_iamapppolicy_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_iamgroup (
    id bigint NOT NULL,
    name character varying(128) NOT NULL COLLATE pg_catalog."C",
    path character varying(512) NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    tenant_id bigint NOT NULL
);
CREATE SEQUENCE public.control_iamgroup_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.control_iamgroup_id_seq OWNED BY public.control_iamgroup.id;
CREATE TABLE public.control_iamgroupmember (
    id bigint NOT NULL,
    app_id bigint NOT NULL,
    group_id bigint NOT NULL
);
ALTER TABLE public.control_iamgroupmember ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_iamgroupmember_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_iamgrouppolicy (
    id bigint NOT NULL,
    group_id bigint NOT NULL,
    policy_id bigint NOT NULL
);
ALTER TABLE public.control_iamgrouppolicy ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_iamgrouppolicy_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_iaminlinepolicy (
    id bigint NOT NULL,
    name character varying(128) NOT NULL COLLATE pg_catalog."C",
    text text NOT NULL,
    app_id bigint,
    group_id bigint,
    role_id bigint,
    CONSTRAINT iam_inline_policy_one_owner CHECK ((((app_id IS NOT NULL) AND (group_id IS NULL) AND (role_id IS NULL)) OR ((app_id IS NULL) AND (group_id IS NOT NULL) AND (role_id IS NULL)) OR ((app_id IS NULL) AND (group_id IS NULL) AND (role_id IS NOT NULL))))
);
ALTER TABLE public.control_iaminlinepolicy ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_iaminlinepolicy_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_iampolicy (
    id bigint NOT NULL,
    name character varying(128) NOT NULL COLLATE pg_catalog."C",
    path character varying(512) NOT NULL,
    description character varying(1000) NOT NULL,
    tags jsonb NOT NULL,
    default_version integer NOT NULL,
    last_version integer NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    updated_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    tenant_id bigint,
    CONSTRAINT control_iampolicy_default_version_check CHECK ((default_version >= 0)),
    CONSTRAINT control_iampolicy_last_version_check CHECK ((last_version >= 0))
);
CREATE SEQUENCE public.control_iampolicy_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.control_iampolicy_id_seq OWNED BY public.control_iampolicy.id;
CREATE TABLE public.control_iampolicyversion (
    id bigint NOT NULL,
    number integer NOT NULL,
    text text NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    policy_id bigint NOT NULL,
    minio_text text DEFAULT ''::text NOT NULL,
    CONSTRAINT control_iampolicyversion_number_check CHECK ((number >= 0))
);
ALTER TABLE public.control_iampolicyversion ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_iampolicyversion_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_iamrole (
    id bigint NOT NULL,
    name character varying(64) NOT NULL COLLATE pg_catalog."C",
    path character varying(512) NOT NULL,
    description character varying(1000) NOT NULL,
    trust_policy text NOT NULL,
    max_session_seconds integer NOT NULL,
    tags jsonb NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    boundary_id bigint,
    tenant_id bigint NOT NULL,
    CONSTRAINT control_iamrole_max_session_seconds_check CHECK ((max_session_seconds >= 0))
);
CREATE SEQUENCE public.control_iamrole_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.control_iamrole_id_seq OWNED BY public.control_iamrole.id;
CREATE TABLE public.control_iamrolepolicy (
    id bigint NOT NULL,
    policy_id bigint NOT NULL,
    role_id bigint NOT NULL
);
ALTER TABLE public.control_iamrolepolicy ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_iamrolepolicy_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_importentry (
    id bigint NOT NULL,
    journal character varying(255) NOT NULL COLLATE pg_catalog."C",
    key character varying(255) NOT NULL COLLATE pg_catalog."C",
    value text NOT NULL,
    record_id bigint NOT NULL
);
ALTER TABLE public.control_importentry ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_importentry_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_importrecord (
    id bigint NOT NULL,
    source character varying(512) NOT NULL COLLATE pg_catalog."C",
    size_bytes bigint NOT NULL,
    is_finished boolean NOT NULL,
    gaps bigint NOT NULL,
    gaps_digest character varying(255) NOT NULL,
    accepted_digest character varying(255) NOT NULL,
    tenant_id bigint NOT NULL
);
ALTER TABLE public.control_importrecord ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_importrecord_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_lease (
    name text NOT NULL,
    holder text NOT NULL,
    token bigint NOT NULL,
    expires timestamp with time zone NOT NULL,
    cursor jsonb
);
CREATE TABLE public.control_node (
    id bigint NOT NULL,
    node_id character varying(64) NOT NULL COLLATE pg_catalog."C",
    hostname character varying(255) NOT NULL,
    api_address character varying(255) NOT NULL,
    version character varying(64) NOT NULL,
    started_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    cell_id bigint,
    region_id bigint NOT NULL,
    state character varying(16) DEFAULT 'active'::character varying NOT NULL,
    cluster_addresses jsonb DEFAULT '[]'::jsonb NOT NULL,
    event_targets jsonb,
    applied_access jsonb,
    is_scaled_down boolean DEFAULT false NOT NULL,
    stop_allowed_at timestamp with time zone,
    CONSTRAINT node_state_known CHECK (((state)::text = ANY ((ARRAY['active'::character varying, 'draining'::character varying, 'removed'::character varying])::text[])))
);
ALTER TABLE public.control_node ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_node_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_openidprovider (
    id bigint NOT NULL,
    url character varying(255) NOT NULL COLLATE pg_catalog."C",
    client_ids jsonb NOT NULL,
    thumbprints jsonb NOT NULL,
    tags jsonb NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    tenant_id bigint NOT NULL,
    admitted_strangers boolean DEFAULT false NOT NULL
);
CREATE SEQUENCE public.control_openidprovider_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.control_openidprovider_id_seq OWNED BY public.control_openidprovider.id;
CREATE TABLE public.control_outboxentry (
    id bigint NOT NULL,
    kind character varying(32) NOT NULL,
    actor character varying(255) NOT NULL,
    reason character varying(1000) NOT NULL,
    request_id character varying(64) NOT NULL,
    attempts integer NOT NULL,
    last_error character varying(1000) NOT NULL,
    available_at timestamp with time zone NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    bucket_id bigint NOT NULL,
    CONSTRAINT control_outboxentry_attempts_check CHECK ((attempts >= 0)),
    CONSTRAINT outbox_kind_known CHECK (((kind)::text = ANY ((ARRAY['ensure_bucket'::character varying, 'retire_bucket'::character varying])::text[])))
);
ALTER TABLE public.control_outboxentry ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_outboxentry_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_pendingrewrite (
    id bigint NOT NULL,
    tenant_id bigint NOT NULL,
    region text NOT NULL COLLATE pg_catalog."C",
    kind text NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C"
);
ALTER TABLE public.control_pendingrewrite ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_pendingrewrite_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_promotedrow (
    id bigint NOT NULL,
    generation bigint NOT NULL,
    table_name text NOT NULL,
    key jsonb NOT NULL,
    digests jsonb NOT NULL
);
ALTER TABLE public.control_promotedrow ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_promotedrow_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_promotion (
    id bigint NOT NULL,
    generation bigint NOT NULL,
    region character varying(63) NOT NULL COLLATE pg_catalog."C",
    database_id uuid NOT NULL,
    cluster character varying(32) NOT NULL,
    former_cluster character varying(32) NOT NULL,
    copy_token uuid NOT NULL,
    copied_at timestamp with time zone NOT NULL,
    key_id text NOT NULL,
    sealed_url bytea,
    rejoined_at timestamp with time zone
);
ALTER TABLE public.control_promotion ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_promotion_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_queuedchange (
    id bigint NOT NULL,
    database_id uuid NOT NULL,
    table_name text NOT NULL,
    key jsonb
);
ALTER TABLE public.control_queuedchange ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_queuedchange_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_region (
    id bigint NOT NULL,
    name character varying(63) NOT NULL COLLATE pg_catalog."C",
    next_store_number integer NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    healing_pause_reason text DEFAULT ''::text NOT NULL,
    healing_paused_at timestamp with time zone,
    healing_paused_by character varying(255) DEFAULT ''::character varying NOT NULL,
    tolerated_drives smallint DEFAULT 0 NOT NULL,
    tolerated_nodes smallint,
    refuses_old_nodes boolean DEFAULT false NOT NULL,
    has_chunked_blobs boolean DEFAULT false NOT NULL,
    backed_up_at timestamp with time zone,
    database_id uuid,
    database_since timestamp with time zone,
    has_unclaimed_buckets boolean DEFAULT false NOT NULL,
    has_encrypted_content boolean DEFAULT false NOT NULL,
    cluster character varying(32) DEFAULT ''::character varying NOT NULL,
    former_names jsonb DEFAULT '[]'::jsonb NOT NULL,
    renaming_until timestamp with time zone,
    paused_nodes jsonb DEFAULT '[]'::jsonb NOT NULL,
    vector_tenants jsonb DEFAULT '[]'::jsonb NOT NULL,
    CONSTRAINT control_region_next_store_number_check CHECK ((next_store_number >= 0))
);
ALTER TABLE public.control_region ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_region_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_regioncopy (
    database_id uuid NOT NULL,
    region character varying(63) NOT NULL COLLATE pg_catalog."C",
    token uuid NOT NULL,
    next_token uuid NOT NULL,
    confirmed_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL
);
CREATE TABLE public.control_relation (
    object_type character varying(128) NOT NULL COLLATE pg_catalog."C",
    object_id character varying(1024) NOT NULL COLLATE pg_catalog."C",
    relation character varying(64) NOT NULL COLLATE pg_catalog."C",
    subject_type character varying(128) NOT NULL COLLATE pg_catalog."C",
    subject_id character varying(1024) NOT NULL COLLATE pg_catalog."C",
    subject_relation character varying(64) NOT NULL COLLATE pg_catalog."C",
    caveat character varying(128) DEFAULT ''::character varying NOT NULL,
    context jsonb,
    expires timestamp with time zone,
    tenant_id bigint NOT NULL,
    written timestamp with time zone
);
CREATE TABLE public.control_relationchange (
    id bigint NOT NULL,
    created timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    updates text DEFAULT ''::text NOT NULL,
    of_schema boolean DEFAULT false NOT NULL,
    tenant_id bigint NOT NULL
);
ALTER TABLE public.control_relationchange ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_relationchange_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_relationschema (
    tenant_id bigint NOT NULL,
    text text NOT NULL,
    changed_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL
);
CREATE TABLE public.control_remote (
    id bigint NOT NULL,
    name character varying(63) NOT NULL COLLATE pg_catalog."C",
    url character varying(2000) NOT NULL,
    region character varying(63) NOT NULL,
    access_key character varying(256) NOT NULL,
    sealed_secret bytea NOT NULL,
    key_id character varying(64) NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    tenant_id bigint NOT NULL,
    paused boolean DEFAULT false NOT NULL,
    is_failing boolean,
    last_error text DEFAULT ''::text NOT NULL,
    last_error_at timestamp with time zone,
    failing_bucket text DEFAULT ''::text NOT NULL
);
CREATE SEQUENCE public.control_remote_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.control_remote_id_seq OWNED BY public.control_remote.id;
CREATE TABLE public.control_resttoken (
    id bigint NOT NULL,
    name character varying(63) NOT NULL COLLATE pg_catalog."C",
    is_named boolean NOT NULL,
    digest character varying(64) NOT NULL COLLATE pg_catalog."C",
    scope character varying(16) NOT NULL,
    account_stamp character varying(64) NOT NULL,
    is_plain boolean NOT NULL,
    created_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone,
    last_used_at timestamp with time zone,
    parent_id bigint,
    user_id bigint NOT NULL,
    tenant_id bigint
);
ALTER TABLE public.control_resttoken ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_resttoken_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_revokedsecret (
    id bigint NOT NULL,
    subject text NOT NULL,
    owner text NOT NULL,
    audit_entry_id bigint NOT NULL,
    fingerprint text NOT NULL
);
ALTER TABLE public.control_revokedsecret ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_revokedsecret_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_secretrotation (
    id smallint NOT NULL,
    version bigint NOT NULL,
    is_finished boolean NOT NULL,
    removed_members jsonb NOT NULL,
    sealed_version bigint NOT NULL,
    sealed_secrets bytea NOT NULL,
    key_id text NOT NULL
);
CREATE TABLE public.control_store (
    id bigint NOT NULL,
    store_id character varying(64) NOT NULL COLLATE pg_catalog."C",
    number smallint NOT NULL,
    weight double precision NOT NULL,
    capacity_bytes bigint NOT NULL,
    read_only boolean NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    node_id bigint NOT NULL,
    region_id bigint NOT NULL,
    last_seen_at timestamp with time zone,
    state character varying(16) DEFAULT 'active'::character varying NOT NULL,
    free_bytes bigint DEFAULT 0 NOT NULL,
    drive character varying(64) DEFAULT ''::character varying NOT NULL,
    fixed_weight double precision,
    left_with_node boolean DEFAULT false NOT NULL,
    path text DEFAULT ''::text NOT NULL,
    fault character varying(32) DEFAULT ''::character varying NOT NULL,
    fault_detail text DEFAULT ''::text NOT NULL,
    fault_reported_at timestamp with time zone,
    disk text DEFAULT ''::text NOT NULL,
    io_errors bigint,
    is_slow boolean DEFAULT false NOT NULL,
    read_latency_seconds double precision,
    utilization double precision,
    detected_type character varying(8) DEFAULT ''::character varying NOT NULL,
    fixed_type character varying(8) DEFAULT ''::character varying NOT NULL,
    CONSTRAINT control_store_number_check CHECK ((number >= 0)),
    CONSTRAINT store_capacity_not_negative CHECK ((capacity_bytes >= 0)),
    CONSTRAINT store_fixed_weight_positive CHECK ((fixed_weight > (0.0)::double precision)),
    CONSTRAINT store_state_known CHECK (((state)::text = ANY ((ARRAY['active'::character varying, 'leaving'::character varying, 'removed'::character varying])::text[]))),
    CONSTRAINT store_weight_positive CHECK ((weight > (0.0)::double precision))
);
ALTER TABLE public.control_store ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_store_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_task (
    id bigint NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    due timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    dead boolean DEFAULT false NOT NULL,
    kind text NOT NULL,
    payload jsonb NOT NULL,
    holder text,
    last_error text,
    key text,
    changed integer DEFAULT 0 NOT NULL,
    forgiven integer DEFAULT 0 NOT NULL,
    priority smallint DEFAULT 0 NOT NULL
);
ALTER TABLE public.control_task ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_task_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_tenant (
    id bigint NOT NULL,
    name character varying(63) NOT NULL COLLATE pg_catalog."C",
    enabled boolean NOT NULL,
    bucket_limit integer NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    email character varying(254) NOT NULL,
    download_bytes_per_second bigint,
    parallel_requests bigint,
    quota_bytes bigint,
    quota_objects bigint,
    request_burst bigint,
    requests_per_second bigint,
    upload_bytes_per_second bigint,
    disabled_by text DEFAULT ''::text NOT NULL,
    is_temporary boolean DEFAULT false NOT NULL,
    regions jsonb,
    CONSTRAINT control_tenant_bucket_limit_check CHECK ((bucket_limit >= 0))
);
CREATE SEQUENCE public.control_tenant_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.control_tenant_id_seq OWNED BY public.control_tenant.id;
CREATE TABLE public.control_tenantpurge (
    id uuid NOT NULL,
    tenant_id bigint NOT NULL,
    phase text NOT NULL,
    expires_at timestamp with time zone,
    actor text NOT NULL,
    reason text NOT NULL,
    request_id text NOT NULL,
    accounts jsonb NOT NULL,
    reports jsonb NOT NULL
);
CREATE TABLE public.control_unidentifiedrevocation (
    id bigint NOT NULL,
    subject text NOT NULL,
    audit_entry_id bigint NOT NULL,
    successor text DEFAULT ''::text NOT NULL,
    was_root_password boolean DEFAULT false NOT NULL
);
ALTER TABLE public.control_unidentifiedrevocation ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.control_unidentifiedrevocation_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.control_usageledger (
    id uuid NOT NULL,
    region character varying(63) NOT NULL COLLATE pg_catalog."C",
    revision bigint NOT NULL,
    started_at timestamp with time zone NOT NULL,
    reported_at timestamp with time zone,
    ended_at timestamp with time zone
);
CREATE TABLE public.control_webhook (
    id bigint NOT NULL,
    name character varying(63) NOT NULL COLLATE pg_catalog."C",
    url character varying(2000) NOT NULL,
    sealed_secret bytea NOT NULL,
    key_id character varying(64) NOT NULL,
    enabled boolean NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    tenant_id bigint NOT NULL,
    paused boolean DEFAULT false NOT NULL,
    sealed_credential bytea,
    credential_key_id character varying(64) DEFAULT ''::character varying NOT NULL,
    lacks_variables boolean DEFAULT false NOT NULL,
    disabled_by text DEFAULT ''::text NOT NULL,
    sealed_url bytea,
    url_key_id character varying(64) DEFAULT ''::character varying NOT NULL,
    is_failing boolean,
    last_error text DEFAULT ''::text NOT NULL,
    last_error_at timestamp with time zone
);
CREATE SEQUENCE public.control_webhook_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.control_webhook_id_seq OWNED BY public.control_webhook.id;
CREATE TABLE public.django_admin_log (
    id integer NOT NULL,
    action_time timestamp with time zone NOT NULL,
    object_id text,
    object_repr character varying(200) NOT NULL,
    action_flag smallint NOT NULL,
    change_message text NOT NULL,
    content_type_id integer,
    user_id bigint NOT NULL,
    CONSTRAINT django_admin_log_action_flag_check CHECK ((action_flag >= 0))
);
ALTER TABLE public.django_admin_log ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.django_admin_log_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.django_content_type (
    id integer NOT NULL,
    app_label character varying(100) NOT NULL,
    model character varying(100) NOT NULL
);
ALTER TABLE public.django_content_type ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.django_content_type_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.django_migrations (
    id bigint NOT NULL,
    app character varying(255) NOT NULL,
    name character varying(255) NOT NULL,
    applied timestamp with time zone NOT NULL
);
ALTER TABLE public.django_migrations ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.django_migrations_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.django_session (
    session_key character varying(40) NOT NULL,
    session_data text NOT NULL,
    expire_date timestamp with time zone NOT NULL
);
ALTER TABLE ONLY public.control_adminuser ALTER COLUMN id SET DEFAULT public.control_new_id('public.control_adminuser_id_seq'::regclass);
ALTER TABLE ONLY public.control_app ALTER COLUMN id SET DEFAULT public.control_new_id('public.control_app_id_seq'::regclass);
ALTER TABLE ONLY public.control_backupschedule ALTER COLUMN id SET DEFAULT public.control_new_id('public.control_backupschedule_id_seq'::regclass);
ALTER TABLE ONLY public.control_bucket ALTER COLUMN id SET DEFAULT public.control_new_id('public.control_bucket_id_seq'::regclass);
ALTER TABLE ONLY public.control_bucketaccess ALTER COLUMN id SET DEFAULT public.control_new_id('public.control_bucketaccess_id_seq'::regclass);
ALTER TABLE ONLY public.control_credential ALTER COLUMN id SET DEFAULT public.control_new_id('public.control_credential_id_seq'::regclass);
ALTER TABLE ONLY public.control_grant ALTER COLUMN id SET DEFAULT public.control_new_id('public.control_grant_id_seq'::regclass);
ALTER TABLE ONLY public.control_iamgroup ALTER COLUMN id SET DEFAULT public.control_new_id('public.control_iamgroup_id_seq'::regclass);
ALTER TABLE ONLY public.control_iampolicy ALTER COLUMN id SET DEFAULT public.control_new_id('public.control_iampolicy_id_seq'::regclass);
ALTER TABLE ONLY public.control_iamrole ALTER COLUMN id SET DEFAULT public.control_new_id('public.control_iamrole_id_seq'::regclass);
ALTER TABLE ONLY public.control_openidprovider ALTER COLUMN id SET DEFAULT public.control_new_id('public.control_openidprovider_id_seq'::regclass);
ALTER TABLE ONLY public.control_remote ALTER COLUMN id SET DEFAULT public.control_new_id('public.control_remote_id_seq'::regclass);
ALTER TABLE ONLY public.control_tenant ALTER COLUMN id SET DEFAULT public.control_new_id('public.control_tenant_id_seq'::regclass);
ALTER TABLE ONLY public.control_webhook ALTER COLUMN id SET DEFAULT public.control_new_id('public.control_webhook_id_seq'::regclass);
INSERT INTO public.auth_permission VALUES
	(1, 'Can add log entry', 1, 'add_logentry'),
	(2, 'Can change log entry', 1, 'change_logentry'),
	(3, 'Can delete log entry', 1, 'delete_logentry'),
	(4, 'Can view log entry', 1, 'view_logentry'),
	(5, 'Can add permission', 3, 'add_permission'),
	(6, 'Can change permission', 3, 'change_permission'),
	(7, 'Can delete permission', 3, 'delete_permission'),
	(8, 'Can view permission', 3, 'view_permission'),
	(9, 'Can add group', 2, 'add_group'),
	(10, 'Can change group', 2, 'change_group'),
	(11, 'Can delete group', 2, 'delete_group'),
	(12, 'Can view group', 2, 'view_group'),
	(13, 'Can add content type', 4, 'add_contenttype'),
	(14, 'Can change content type', 4, 'change_contenttype'),
	(15, 'Can delete content type', 4, 'delete_contenttype'),
	(16, 'Can view content type', 4, 'view_contenttype'),
	(17, 'Can add session', 5, 'add_session'),
	(18, 'Can change session', 5, 'change_session'),
	(19, 'Can delete session', 5, 'delete_session'),
	(20, 'Can view session', 5, 'view_session'),
	(21, 'Can add cell', 18, 'add_cell'),
	(22, 'Can change cell', 18, 'change_cell'),
	(23, 'Can delete cell', 18, 'delete_cell'),
	(24, 'Can view cell', 18, 'view_cell'),
	(25, 'Can add audit entry', 10, 'add_auditentry'),
	(26, 'Can change audit entry', 10, 'change_auditentry'),
	(27, 'Can delete audit entry', 10, 'delete_auditentry'),
	(28, 'Can view audit entry', 10, 'view_auditentry'),
	(29, 'Can add region', 51, 'add_region'),
	(30, 'Can change region', 51, 'change_region'),
	(31, 'Can delete region', 51, 'delete_region'),
	(32, 'Can view region', 51, 'view_region'),
	(33, 'Can add node', 44, 'add_node'),
	(34, 'Can change node', 44, 'change_node'),
	(35, 'Can delete node', 44, 'delete_node'),
	(36, 'Can view node', 44, 'view_node'),
	(37, 'Can add drive', 60, 'add_store'),
	(38, 'Can change drive', 60, 'change_store'),
	(39, 'Can delete drive', 60, 'delete_store'),
	(40, 'Can view drive', 60, 'view_store'),
	(41, 'Can add tenant', 62, 'add_tenant'),
	(42, 'Can change tenant', 62, 'change_tenant'),
	(43, 'Can delete tenant', 62, 'delete_tenant'),
	(44, 'Can view tenant', 62, 'view_tenant'),
	(45, 'Can add bucket', 13, 'add_bucket'),
	(46, 'Can change bucket', 13, 'change_bucket'),
	(47, 'Can delete bucket', 13, 'delete_bucket'),
	(48, 'Can view bucket', 13, 'view_bucket'),
	(49, 'Can add app', 7, 'add_app'),
	(50, 'Can change app', 7, 'change_app'),
	(51, 'Can delete app', 7, 'delete_app'),
	(52, 'Can view app', 7, 'view_app'),
	(53, 'Can add user', 6, 'add_adminuser'),
	(54, 'Can change user', 6, 'change_adminuser'),
	(55, 'Can delete user', 6, 'delete_adminuser'),
	(56, 'Can view user', 6, 'view_adminuser'),
	(57, 'Can add credential', 21, 'add_credential'),
	(58, 'Can change credential', 21, 'change_credential'),
	(59, 'Can delete credential', 21, 'delete_credential'),
	(60, 'Can view credential', 21, 'view_credential'),
	(61, 'Can add grant', 31, 'add_grant'),
	(62, 'Can change grant', 31, 'change_grant'),
	(63, 'Can delete grant', 31, 'delete_grant'),
	(64, 'Can view grant', 31, 'view_grant'),
	(65, 'Can add outbox entry', 46, 'add_outboxentry'),
	(66, 'Can change outbox entry', 46, 'change_outboxentry'),
	(67, 'Can delete outbox entry', 46, 'delete_outboxentry'),
	(68, 'Can view outbox entry', 46, 'view_outboxentry'),
	(69, 'Can add lease', 43, 'add_lease'),
	(70, 'Can change lease', 43, 'change_lease'),
	(71, 'Can delete lease', 43, 'delete_lease'),
	(72, 'Can view lease', 43, 'view_lease'),
	(73, 'Can add task', 61, 'add_task'),
	(74, 'Can change task', 61, 'change_task'),
	(75, 'Can delete task', 61, 'delete_task'),
	(76, 'Can view task', 61, 'view_task'),
	(77, 'Can add bucket document', 15, 'add_bucketdocument'),
	(78, 'Can change bucket document', 15, 'change_bucketdocument'),
	(79, 'Can delete bucket document', 15, 'delete_bucketdocument'),
	(80, 'Can view bucket document', 15, 'view_bucketdocument'),
	(81, 'Can add encryption key', 26, 'add_encryptionkey'),
	(82, 'Can change encryption key', 26, 'change_encryptionkey'),
	(83, 'Can delete encryption key', 26, 'delete_encryptionkey'),
	(84, 'Can view encryption key', 26, 'view_encryptionkey'),
	(85, 'Can add encryption key version', 27, 'add_encryptionkeyversion'),
	(86, 'Can change encryption key version', 27, 'change_encryptionkeyversion'),
	(87, 'Can delete encryption key version', 27, 'delete_encryptionkeyversion'),
	(88, 'Can view encryption key version', 27, 'view_encryptionkeyversion'),
	(89, 'Can add webhook', 66, 'add_webhook'),
	(90, 'Can change webhook', 66, 'change_webhook'),
	(91, 'Can delete webhook', 66, 'delete_webhook'),
	(92, 'Can view webhook', 66, 'view_webhook'),
	(93, 'Can add IAM group', 33, 'add_iamgroup'),
	(94, 'Can change IAM group', 33, 'change_iamgroup'),
	(95, 'Can delete IAM group', 33, 'delete_iamgroup'),
	(96, 'Can view IAM group', 33, 'view_iamgroup'),
	(97, 'Can add iam group member', 34, 'add_iamgroupmember'),
	(98, 'Can change iam group member', 34, 'change_iamgroupmember'),
	(99, 'Can delete iam group member', 34, 'delete_iamgroupmember'),
	(100, 'Can view iam group member', 34, 'view_iamgroupmember'),
	(101, 'Can add IAM policy', 37, 'add_iampolicy'),
	(102, 'Can change IAM policy', 37, 'change_iampolicy'),
	(103, 'Can delete IAM policy', 37, 'delete_iampolicy'),
	(104, 'Can view IAM policy', 37, 'view_iampolicy'),
	(105, 'Can add iam group policy', 35, 'add_iamgrouppolicy'),
	(106, 'Can change iam group policy', 35, 'change_iamgrouppolicy'),
	(107, 'Can delete iam group policy', 35, 'delete_iamgrouppolicy'),
	(108, 'Can view iam group policy', 35, 'view_iamgrouppolicy'),
	(109, 'Can add iam app policy', 32, 'add_iamapppolicy'),
	(110, 'Can change iam app policy', 32, 'change_iamapppolicy'),
	(111, 'Can delete iam app policy', 32, 'delete_iamapppolicy'),
	(112, 'Can view iam app policy', 32, 'view_iamapppolicy'),
	(113, 'Can add iam policy version', 38, 'add_iampolicyversion'),
	(114, 'Can change iam policy version', 38, 'change_iampolicyversion'),
	(115, 'Can delete iam policy version', 38, 'delete_iampolicyversion'),
	(116, 'Can view iam policy version', 38, 'view_iampolicyversion'),
	(117, 'Can add IAM role', 39, 'add_iamrole'),
	(118, 'Can change IAM role', 39, 'change_iamrole'),
	(119, 'Can delete IAM role', 39, 'delete_iamrole'),
	(120, 'Can view IAM role', 39, 'view_iamrole'),
	(121, 'Can add IAM inline policy', 36, 'add_iaminlinepolicy'),
	(122, 'Can change IAM inline policy', 36, 'change_iaminlinepolicy'),
	(123, 'Can delete IAM inline policy', 36, 'delete_iaminlinepolicy'),
	(124, 'Can view IAM inline policy', 36, 'view_iaminlinepolicy'),
	(125, 'Can add iam role policy', 40, 'add_iamrolepolicy'),
	(126, 'Can change iam role policy', 40, 'change_iamrolepolicy'),
	(127, 'Can delete iam role policy', 40, 'delete_iamrolepolicy'),
	(128, 'Can view iam role policy', 40, 'view_iamrolepolicy'),
	(129, 'Can add OpenID Connect provider', 45, 'add_openidprovider'),
	(130, 'Can change OpenID Connect provider', 45, 'change_openidprovider'),
	(131, 'Can delete OpenID Connect provider', 45, 'delete_openidprovider'),
	(132, 'Can view OpenID Connect provider', 45, 'view_openidprovider'),
	(133, 'Can add relation schema', 55, 'add_relationschema'),
	(134, 'Can change relation schema', 55, 'change_relationschema'),
	(135, 'Can delete relation schema', 55, 'delete_relationschema'),
	(136, 'Can view relation schema', 55, 'view_relationschema'),
	(137, 'Can add relation', 53, 'add_relation'),
	(138, 'Can change relation', 53, 'change_relation'),
	(139, 'Can delete relation', 53, 'delete_relation'),
	(140, 'Can view relation', 53, 'view_relation'),
	(141, 'Can add relation change', 54, 'add_relationchange'),
	(142, 'Can change relation change', 54, 'change_relationchange'),
	(143, 'Can delete relation change', 54, 'delete_relationchange'),
	(144, 'Can view relation change', 54, 'view_relationchange'),
	(145, 'Can add backup schedule', 12, 'add_backupschedule'),
	(146, 'Can change backup schedule', 12, 'change_backupschedule'),
	(147, 'Can delete backup schedule', 12, 'delete_backupschedule'),
	(148, 'Can view backup schedule', 12, 'view_backupschedule'),
	(149, 'Can add remote', 56, 'add_remote'),
	(150, 'Can change remote', 56, 'change_remote'),
	(151, 'Can delete remote', 56, 'delete_remote'),
	(152, 'Can view remote', 56, 'view_remote'),
	(153, 'Can add bucket access entry', 14, 'add_bucketaccess'),
	(154, 'Can change bucket access entry', 14, 'change_bucketaccess'),
	(155, 'Can delete bucket access entry', 14, 'delete_bucketaccess'),
	(156, 'Can view bucket access entry', 14, 'view_bucketaccess'),
	(157, 'Can add external identity', 28, 'add_externalidentity'),
	(158, 'Can change external identity', 28, 'change_externalidentity'),
	(159, 'Can delete external identity', 28, 'delete_externalidentity'),
	(160, 'Can view external identity', 28, 'view_externalidentity'),
	(161, 'Can add applied deactivation', 8, 'add_applieddeactivation'),
	(162, 'Can change applied deactivation', 8, 'change_applieddeactivation'),
	(163, 'Can delete applied deactivation', 8, 'delete_applieddeactivation'),
	(164, 'Can view applied deactivation', 8, 'view_applieddeactivation'),
	(165, 'Can add applied file', 9, 'add_appliedfile'),
	(166, 'Can change applied file', 9, 'change_appliedfile'),
	(167, 'Can delete applied file', 9, 'delete_appliedfile'),
	(168, 'Can view applied file', 9, 'view_appliedfile'),
	(169, 'Can add revoked secret', 58, 'add_revokedsecret'),
	(170, 'Can change revoked secret', 58, 'change_revokedsecret'),
	(171, 'Can delete revoked secret', 58, 'delete_revokedsecret'),
	(172, 'Can view revoked secret', 58, 'view_revokedsecret'),
	(173, 'Can add import record', 42, 'add_importrecord'),
	(174, 'Can change import record', 42, 'change_importrecord'),
	(175, 'Can delete import record', 42, 'delete_importrecord'),
	(176, 'Can view import record', 42, 'view_importrecord'),
	(177, 'Can add import entry', 41, 'add_importentry'),
	(178, 'Can change import entry', 41, 'change_importentry'),
	(179, 'Can delete import entry', 41, 'delete_importentry'),
	(180, 'Can view import entry', 41, 'view_importentry'),
	(181, 'Can add backup folder', 11, 'add_backupfolder'),
	(182, 'Can change backup folder', 11, 'change_backupfolder'),
	(183, 'Can delete backup folder', 11, 'delete_backupfolder'),
	(184, 'Can view backup folder', 11, 'view_backupfolder'),
	(185, 'Can add default bucket name', 23, 'add_defaultbucketname'),
	(186, 'Can change default bucket name', 23, 'change_defaultbucketname'),
	(187, 'Can delete default bucket name', 23, 'delete_defaultbucketname'),
	(188, 'Can view default bucket name', 23, 'view_defaultbucketname'),
	(189, 'Can add deployment state', 25, 'add_deploymentstate'),
	(190, 'Can change deployment state', 25, 'change_deploymentstate'),
	(191, 'Can delete deployment state', 25, 'delete_deploymentstate'),
	(192, 'Can view deployment state', 25, 'view_deploymentstate'),
	(193, 'Can add unidentified revocation', 64, 'add_unidentifiedrevocation'),
	(194, 'Can change unidentified revocation', 64, 'change_unidentifiedrevocation'),
	(195, 'Can delete unidentified revocation', 64, 'delete_unidentifiedrevocation'),
	(196, 'Can view unidentified revocation', 64, 'view_unidentifiedrevocation'),
	(197, 'Can add deleted name', 24, 'add_deletedname'),
	(198, 'Can change deleted name', 24, 'change_deletedname'),
	(199, 'Can delete deleted name', 24, 'delete_deletedname'),
	(200, 'Can view deleted name', 24, 'view_deletedname'),
	(201, 'Can add bucket standby', 16, 'add_bucketstandby'),
	(202, 'Can change bucket standby', 16, 'change_bucketstandby'),
	(203, 'Can delete bucket standby', 16, 'delete_bucketstandby'),
	(204, 'Can view bucket standby', 16, 'view_bucketstandby'),
	(205, 'Can add Token', 67, 'add_token'),
	(206, 'Can change Token', 67, 'change_token'),
	(207, 'Can delete Token', 67, 'delete_token'),
	(208, 'Can view Token', 67, 'view_token'),
	(209, 'Can add Token', 68, 'add_tokenproxy'),
	(210, 'Can change Token', 68, 'change_tokenproxy'),
	(211, 'Can delete Token', 68, 'delete_tokenproxy'),
	(212, 'Can view Token', 68, 'view_tokenproxy'),
	(213, 'Can add bucket state row', 72, 'add_bucketstaterow'),
	(214, 'Can change bucket state row', 72, 'change_bucketstaterow'),
	(215, 'Can delete bucket state row', 72, 'delete_bucketstaterow'),
	(216, 'Can view bucket state row', 72, 'view_bucketstaterow'),
	(217, 'Can add bucket usage row', 73, 'add_bucketusagerow'),
	(218, 'Can change bucket usage row', 73, 'change_bucketusagerow'),
	(219, 'Can delete bucket usage row', 73, 'delete_bucketusagerow'),
	(220, 'Can view bucket usage row', 73, 'view_bucketusagerow'),
	(221, 'Can add journal cursor row', 87, 'add_journalcursorrow'),
	(222, 'Can change journal cursor row', 87, 'change_journalcursorrow'),
	(223, 'Can delete journal cursor row', 87, 'delete_journalcursorrow'),
	(224, 'Can view journal cursor row', 87, 'view_journalcursorrow'),
	(225, 'Can add lease', 89, 'add_leaserow'),
	(226, 'Can change lease', 89, 'change_leaserow'),
	(227, 'Can delete lease', 89, 'delete_leaserow'),
	(228, 'Can view lease', 89, 'view_leaserow'),
	(229, 'Can add upload part row', 116, 'add_uploadpartrow'),
	(230, 'Can change upload part row', 116, 'change_uploadpartrow'),
	(231, 'Can delete upload part row', 116, 'delete_uploadpartrow'),
	(232, 'Can view upload part row', 116, 'view_uploadpartrow'),
	(233, 'Can add version part row', 126, 'add_versionpartrow'),
	(234, 'Can change version part row', 126, 'change_versionpartrow'),
	(235, 'Can delete version part row', 126, 'delete_versionpartrow'),
	(236, 'Can view version part row', 126, 'view_versionpartrow'),
	(237, 'Can add blob row', 70, 'add_blobrow'),
	(238, 'Can change blob row', 70, 'change_blobrow'),
	(239, 'Can delete blob row', 70, 'delete_blobrow'),
	(240, 'Can view blob row', 70, 'view_blobrow'),
	(241, 'Can add journal row', 88, 'add_journalrow'),
	(242, 'Can change journal row', 88, 'change_journalrow'),
	(243, 'Can delete journal row', 88, 'delete_journalrow'),
	(244, 'Can view journal row', 88, 'view_journalrow'),
	(245, 'Can add object version row', 91, 'add_objectversionrow'),
	(246, 'Can change object version row', 91, 'change_objectversionrow'),
	(247, 'Can delete object version row', 91, 'delete_objectversionrow'),
	(248, 'Can view object version row', 91, 'view_objectversionrow'),
	(249, 'Can add task', 110, 'add_taskrow'),
	(250, 'Can change task', 110, 'change_taskrow'),
	(251, 'Can delete task', 110, 'delete_taskrow'),
	(252, 'Can view task', 110, 'view_taskrow'),
	(253, 'Can add upload row', 117, 'add_uploadrow'),
	(254, 'Can change upload row', 117, 'change_uploadrow'),
	(255, 'Can delete upload row', 117, 'delete_uploadrow'),
	(256, 'Can view upload row', 117, 'view_uploadrow'),
	(257, 'Can add access log row', 69, 'add_accesslogrow'),
	(258, 'Can change access log row', 69, 'change_accesslogrow'),
	(259, 'Can delete access log row', 69, 'delete_accesslogrow'),
	(260, 'Can view access log row', 69, 'view_accesslogrow'),
	(261, 'Can add rename token row', 100, 'add_renametokenrow'),
	(262, 'Can change rename token row', 100, 'change_renametokenrow'),
	(263, 'Can delete rename token row', 100, 'delete_renametokenrow'),
	(264, 'Can view rename token row', 100, 'view_renametokenrow'),
	(265, 'Can add put token row', 98, 'add_puttokenrow'),
	(266, 'Can change put token row', 98, 'change_puttokenrow'),
	(267, 'Can delete put token row', 98, 'delete_puttokenrow'),
	(268, 'Can view put token row', 98, 'view_puttokenrow'),
	(269, 'Can add user lease row', 122, 'add_userleaserow'),
	(270, 'Can change user lease row', 122, 'change_userleaserow'),
	(271, 'Can delete user lease row', 122, 'delete_userleaserow'),
	(272, 'Can view user lease row', 122, 'view_userleaserow'),
	(273, 'Can add vector item row', 125, 'add_vectoritemrow'),
	(274, 'Can change vector item row', 125, 'change_vectoritemrow'),
	(275, 'Can delete vector item row', 125, 'delete_vectoritemrow'),
	(276, 'Can view vector item row', 125, 'view_vectoritemrow'),
	(277, 'Can add vector bucket row', 123, 'add_vectorbucketrow'),
	(278, 'Can change vector bucket row', 123, 'change_vectorbucketrow'),
	(279, 'Can delete vector bucket row', 123, 'delete_vectorbucketrow'),
	(280, 'Can view vector bucket row', 123, 'view_vectorbucketrow'),
	(281, 'Can add vector index row', 124, 'add_vectorindexrow'),
	(282, 'Can change vector index row', 124, 'change_vectorindexrow'),
	(283, 'Can delete vector index row', 124, 'delete_vectorindexrow'),
	(284, 'Can view vector index row', 124, 'view_vectorindexrow'),
	(285, 'Can add text index row', 111, 'add_textindexrow'),
	(286, 'Can change text index row', 111, 'change_textindexrow'),
	(287, 'Can delete text index row', 111, 'delete_textindexrow'),
	(288, 'Can view text index row', 111, 'view_textindexrow'),
	(289, 'Can add index document row', 83, 'add_indexdocumentrow'),
	(290, 'Can change index document row', 83, 'change_indexdocumentrow'),
	(291, 'Can delete index document row', 83, 'delete_indexdocumentrow'),
	(292, 'Can view index document row', 83, 'view_indexdocumentrow'),
	(293, 'Can add index entry row', 84, 'add_indexentryrow'),
	(294, 'Can change index entry row', 84, 'change_indexentryrow'),
	(295, 'Can delete index entry row', 84, 'delete_indexentryrow'),
	(296, 'Can view index entry row', 84, 'view_indexentryrow'),
	(297, 'Can add statistics row', 108, 'add_statisticsrow'),
	(298, 'Can change statistics row', 108, 'change_statisticsrow'),
	(299, 'Can delete statistics row', 108, 'delete_statisticsrow'),
	(300, 'Can view statistics row', 108, 'view_statisticsrow'),
	(301, 'Can add index retry row', 86, 'add_indexretryrow'),
	(302, 'Can change index retry row', 86, 'change_indexretryrow'),
	(303, 'Can delete index retry row', 86, 'delete_indexretryrow'),
	(304, 'Can view index retry row', 86, 'view_indexretryrow'),
	(305, 'Can add trace watcher row', 115, 'add_tracewatcherrow'),
	(306, 'Can change trace watcher row', 115, 'change_tracewatcherrow'),
	(307, 'Can delete trace watcher row', 115, 'delete_tracewatcherrow'),
	(308, 'Can view trace watcher row', 115, 'view_tracewatcherrow'),
	(309, 'Can add traced row', 114, 'add_tracedrow'),
	(310, 'Can change traced row', 114, 'change_tracedrow'),
	(311, 'Can delete traced row', 114, 'delete_tracedrow'),
	(312, 'Can view traced row', 114, 'view_tracedrow'),
	(313, 'Can add personal db key row', 97, 'add_personaldbkeyrow'),
	(314, 'Can change personal db key row', 97, 'change_personaldbkeyrow'),
	(315, 'Can delete personal db key row', 97, 'delete_personaldbkeyrow'),
	(316, 'Can view personal db key row', 97, 'view_personaldbkeyrow'),
	(317, 'Can add shared SQLite file', 96, 'add_personaldbgrouprow'),
	(318, 'Can change shared SQLite file', 96, 'change_personaldbgrouprow'),
	(319, 'Can delete shared SQLite file', 96, 'delete_personaldbgrouprow'),
	(320, 'Can view shared SQLite file', 96, 'view_personaldbgrouprow'),
	(321, 'Can add personal db entry row', 95, 'add_personaldbentryrow'),
	(322, 'Can change personal db entry row', 95, 'change_personaldbentryrow'),
	(323, 'Can delete personal db entry row', 95, 'delete_personaldbentryrow'),
	(324, 'Can view personal db entry row', 95, 'view_personaldbentryrow'),
	(325, 'Can add log line row', 90, 'add_loglinerow'),
	(326, 'Can change log line row', 90, 'change_loglinerow'),
	(327, 'Can delete log line row', 90, 'delete_loglinerow'),
	(328, 'Can view log line row', 90, 'view_loglinerow'),
	(329, 'Can add index passage row', 85, 'add_indexpassagerow'),
	(330, 'Can change index passage row', 85, 'change_indexpassagerow'),
	(331, 'Can delete index passage row', 85, 'delete_indexpassagerow'),
	(332, 'Can view index passage row', 85, 'view_indexpassagerow'),
	(333, 'Can add pack garbage row', 92, 'add_packgarbagerow'),
	(334, 'Can change pack garbage row', 92, 'change_packgarbagerow'),
	(335, 'Can delete pack garbage row', 92, 'delete_packgarbagerow'),
	(336, 'Can view pack garbage row', 92, 'view_packgarbagerow'),
	(337, 'Can add pack state row', 94, 'add_packstaterow'),
	(338, 'Can change pack state row', 94, 'change_packstaterow'),
	(339, 'Can delete pack state row', 94, 'delete_packstaterow'),
	(340, 'Can view pack state row', 94, 'view_packstaterow'),
	(341, 'Can add pack row', 93, 'add_packrow'),
	(342, 'Can change pack row', 93, 'change_packrow'),
	(343, 'Can delete pack row', 93, 'delete_packrow'),
	(344, 'Can view pack row', 93, 'view_packrow'),
	(345, 'Can add retired blobs row', 102, 'add_retiredblobsrow'),
	(346, 'Can change retired blobs row', 102, 'change_retiredblobsrow'),
	(347, 'Can delete retired blobs row', 102, 'delete_retiredblobsrow'),
	(348, 'Can view retired blobs row', 102, 'view_retiredblobsrow'),
	(349, 'Can add staged version row', 104, 'add_stagedversionrow'),
	(350, 'Can change staged version row', 104, 'change_stagedversionrow'),
	(351, 'Can delete staged version row', 104, 'delete_stagedversionrow'),
	(352, 'Can view staged version row', 104, 'view_stagedversionrow'),
	(353, 'Can add iceberg namespace row', 81, 'add_icebergnamespacerow'),
	(354, 'Can change iceberg namespace row', 81, 'change_icebergnamespacerow'),
	(355, 'Can delete iceberg namespace row', 81, 'delete_icebergnamespacerow'),
	(356, 'Can view iceberg namespace row', 81, 'view_icebergnamespacerow'),
	(357, 'Can add iceberg table row', 82, 'add_icebergtablerow'),
	(358, 'Can change iceberg table row', 82, 'change_icebergtablerow'),
	(359, 'Can delete iceberg table row', 82, 'delete_icebergtablerow'),
	(360, 'Can view iceberg table row', 82, 'view_icebergtablerow'),
	(361, 'Can add compression change row', 77, 'add_compressionchangerow'),
	(362, 'Can change compression change row', 77, 'change_compressionchangerow'),
	(363, 'Can delete compression change row', 77, 'delete_compressionchangerow'),
	(364, 'Can view compression change row', 77, 'view_compressionchangerow'),
	(365, 'Can add compression saving row', 78, 'add_compressionsavingrow'),
	(366, 'Can change compression saving row', 78, 'change_compressionsavingrow'),
	(367, 'Can delete compression saving row', 78, 'delete_compressionsavingrow'),
	(368, 'Can view compression saving row', 78, 'view_compressionsavingrow'),
	(369, 'Can add blob user row', 71, 'add_blobuserrow'),
	(370, 'Can change blob user row', 71, 'change_blobuserrow'),
	(371, 'Can delete blob user row', 71, 'delete_blobuserrow'),
	(372, 'Can view blob user row', 71, 'view_blobuserrow'),
	(373, 'Can add tier copy row', 112, 'add_tiercopyrow'),
	(374, 'Can change tier copy row', 112, 'change_tiercopyrow'),
	(375, 'Can delete tier copy row', 112, 'delete_tiercopyrow'),
	(376, 'Can view tier copy row', 112, 'view_tiercopyrow'),
	(377, 'Can add tier', 113, 'add_tierrow'),
	(378, 'Can change tier', 113, 'change_tierrow'),
	(379, 'Can delete tier', 113, 'delete_tierrow'),
	(380, 'Can view tier', 113, 'view_tierrow'),
	(381, 'Can add region label row', 99, 'add_regionlabelrow'),
	(382, 'Can change region label row', 99, 'change_regionlabelrow'),
	(383, 'Can delete region label row', 99, 'delete_regionlabelrow'),
	(384, 'Can view region label row', 99, 'view_regionlabelrow'),
	(385, 'Can add store number row', 109, 'add_storenumberrow'),
	(386, 'Can change store number row', 109, 'change_storenumberrow'),
	(387, 'Can delete store number row', 109, 'delete_storenumberrow'),
	(388, 'Can view store number row', 109, 'view_storenumberrow'),
	(389, 'Can add closed key row', 75, 'add_closedkeyrow'),
	(390, 'Can change closed key row', 75, 'change_closedkeyrow'),
	(391, 'Can delete closed key row', 75, 'delete_closedkeyrow'),
	(392, 'Can view closed key row', 75, 'view_closedkeyrow'),
	(393, 'Can add global copy row', 80, 'add_globalcopyrow'),
	(394, 'Can change global copy row', 80, 'change_globalcopyrow'),
	(395, 'Can delete global copy row', 80, 'delete_globalcopyrow'),
	(396, 'Can view global copy row', 80, 'view_globalcopyrow'),
	(397, 'Can add global copy change row', 79, 'add_globalcopychangerow'),
	(398, 'Can change global copy change row', 79, 'change_globalcopychangerow'),
	(399, 'Can delete global copy change row', 79, 'delete_globalcopychangerow'),
	(400, 'Can view global copy change row', 79, 'view_globalcopychangerow'),
	(401, 'Can add standby contact row', 106, 'add_standbycontactrow'),
	(402, 'Can change standby contact row', 106, 'change_standbycontactrow'),
	(403, 'Can delete standby contact row', 106, 'delete_standbycontactrow'),
	(404, 'Can view standby contact row', 106, 'view_standbycontactrow'),
	(405, 'Can add standby pair row', 107, 'add_standbypairrow'),
	(406, 'Can change standby pair row', 107, 'change_standbypairrow'),
	(407, 'Can delete standby pair row', 107, 'delete_standbypairrow'),
	(408, 'Can view standby pair row', 107, 'view_standbypairrow'),
	(409, 'Can add returned version row', 103, 'add_returnedversionrow'),
	(410, 'Can change returned version row', 103, 'change_returnedversionrow'),
	(411, 'Can delete returned version row', 103, 'delete_returnedversionrow'),
	(412, 'Can view returned version row', 103, 'view_returnedversionrow'),
	(413, 'Can add standby change row', 105, 'add_standbychangerow'),
	(414, 'Can change standby change row', 105, 'change_standbychangerow'),
	(415, 'Can delete standby change row', 105, 'delete_standbychangerow'),
	(416, 'Can view standby change row', 105, 'view_standbychangerow'),
	(417, 'Can add class change row', 74, 'add_classchangerow'),
	(418, 'Can change class change row', 74, 'change_classchangerow'),
	(419, 'Can delete class change row', 74, 'delete_classchangerow'),
	(420, 'Can view class change row', 74, 'view_classchangerow'),
	(421, 'Can add usage batch row', 118, 'add_usagebatchrow'),
	(422, 'Can change usage batch row', 118, 'change_usagebatchrow'),
	(423, 'Can delete usage batch row', 118, 'delete_usagebatchrow'),
	(424, 'Can view usage batch row', 118, 'view_usagebatchrow'),
	(425, 'Can add usage ledger row', 120, 'add_usageledgerrow'),
	(426, 'Can change usage ledger row', 120, 'change_usageledgerrow'),
	(427, 'Can delete usage ledger row', 120, 'delete_usageledgerrow'),
	(428, 'Can view usage ledger row', 120, 'view_usageledgerrow'),
	(429, 'Can add usage writer row', 121, 'add_usagewriterrow'),
	(430, 'Can change usage writer row', 121, 'change_usagewriterrow'),
	(431, 'Can delete usage writer row', 121, 'delete_usagewriterrow'),
	(432, 'Can view usage writer row', 121, 'view_usagewriterrow'),
	(433, 'Can add usage day row', 119, 'add_usagedayrow'),
	(434, 'Can change usage day row', 119, 'change_usagedayrow'),
	(435, 'Can delete usage day row', 119, 'delete_usagedayrow'),
	(436, 'Can view usage day row', 119, 'view_usagedayrow'),
	(437, 'Can add closed tenant row', 76, 'add_closedtenantrow'),
	(438, 'Can change closed tenant row', 76, 'change_closedtenantrow'),
	(439, 'Can delete closed tenant row', 76, 'delete_closedtenantrow'),
	(440, 'Can view closed tenant row', 76, 'view_closedtenantrow'),
	(441, 'Can add replica receipt row', 101, 'add_replicareceiptrow'),
	(442, 'Can change replica receipt row', 101, 'change_replicareceiptrow'),
	(443, 'Can delete replica receipt row', 101, 'delete_replicareceiptrow'),
	(444, 'Can view replica receipt row', 101, 'view_replicareceiptrow');
INSERT INTO public.django_content_type VALUES
	(1, 'admin', 'logentry'),
	(2, 'auth', 'group'),
	(3, 'auth', 'permission'),
	(4, 'contenttypes', 'contenttype'),
	(5, 'sessions', 'session'),
	(6, 'control', 'adminuser'),
	(7, 'control', 'app'),
	(8, 'control', 'applieddeactivation'),
	(9, 'control', 'appliedfile'),
	(10, 'control', 'auditentry'),
	(11, 'control', 'backupfolder'),
	(12, 'control', 'backupschedule'),
	(13, 'control', 'bucket'),
	(14, 'control', 'bucketaccess'),
	(15, 'control', 'bucketdocument'),
	(16, 'control', 'bucketstandby'),
	(17, 'control', 'cacheentry'),
	(18, 'control', 'cell'),
	(19, 'control', 'clustermember'),
	(20, 'control', 'clustertoken'),
	(21, 'control', 'credential'),
	(22, 'control', 'dailyusage'),
	(23, 'control', 'defaultbucketname'),
	(24, 'control', 'deletedname'),
	(25, 'control', 'deploymentstate'),
	(26, 'control', 'encryptionkey'),
	(27, 'control', 'encryptionkeyversion'),
	(28, 'control', 'externalidentity'),
	(29, 'control', 'formerregion'),
	(30, 'control', 'formsubmission'),
	(31, 'control', 'grant'),
	(32, 'control', 'iamapppolicy'),
	(33, 'control', 'iamgroup'),
	(34, 'control', 'iamgroupmember'),
	(35, 'control', 'iamgrouppolicy'),
	(36, 'control', 'iaminlinepolicy'),
	(37, 'control', 'iampolicy'),
	(38, 'control', 'iampolicyversion'),
	(39, 'control', 'iamrole'),
	(40, 'control', 'iamrolepolicy'),
	(41, 'control', 'importentry'),
	(42, 'control', 'importrecord'),
	(43, 'control', 'lease'),
	(44, 'control', 'node'),
	(45, 'control', 'openidprovider'),
	(46, 'control', 'outboxentry'),
	(47, 'control', 'pendingrewrite'),
	(48, 'control', 'promotedrow'),
	(49, 'control', 'promotion'),
	(50, 'control', 'queuedchange'),
	(51, 'control', 'region'),
	(52, 'control', 'regioncopy'),
	(53, 'control', 'relation'),
	(54, 'control', 'relationchange'),
	(55, 'control', 'relationschema'),
	(56, 'control', 'remote'),
	(57, 'control', 'resttoken'),
	(58, 'control', 'revokedsecret'),
	(59, 'control', 'secretrotation'),
	(60, 'control', 'store'),
	(61, 'control', 'task'),
	(62, 'control', 'tenant'),
	(63, 'control', 'tenantpurge'),
	(64, 'control', 'unidentifiedrevocation'),
	(65, 'control', 'usageledger'),
	(66, 'control', 'webhook'),
	(67, 'authtoken', 'token'),
	(68, 'authtoken', 'tokenproxy'),
	(69, 'metadata', 'accesslogrow'),
	(70, 'metadata', 'blobrow'),
	(71, 'metadata', 'blobuserrow'),
	(72, 'metadata', 'bucketstaterow'),
	(73, 'metadata', 'bucketusagerow'),
	(74, 'metadata', 'classchangerow'),
	(75, 'metadata', 'closedkeyrow'),
	(76, 'metadata', 'closedtenantrow'),
	(77, 'metadata', 'compressionchangerow'),
	(78, 'metadata', 'compressionsavingrow'),
	(79, 'metadata', 'globalcopychangerow'),
	(80, 'metadata', 'globalcopyrow'),
	(81, 'metadata', 'icebergnamespacerow'),
	(82, 'metadata', 'icebergtablerow'),
	(83, 'metadata', 'indexdocumentrow'),
	(84, 'metadata', 'indexentryrow'),
	(85, 'metadata', 'indexpassagerow'),
	(86, 'metadata', 'indexretryrow'),
	(87, 'metadata', 'journalcursorrow'),
	(88, 'metadata', 'journalrow'),
	(89, 'metadata', 'leaserow'),
	(90, 'metadata', 'loglinerow'),
	(91, 'metadata', 'objectversionrow'),
	(92, 'metadata', 'packgarbagerow'),
	(93, 'metadata', 'packrow'),
	(94, 'metadata', 'packstaterow'),
	(95, 'metadata', 'personaldbentryrow'),
	(96, 'metadata', 'personaldbgrouprow'),
	(97, 'metadata', 'personaldbkeyrow'),
	(98, 'metadata', 'puttokenrow'),
	(99, 'metadata', 'regionlabelrow'),
	(100, 'metadata', 'renametokenrow'),
	(101, 'metadata', 'replicareceiptrow'),
	(102, 'metadata', 'retiredblobsrow'),
	(103, 'metadata', 'returnedversionrow'),
	(104, 'metadata', 'stagedversionrow'),
	(105, 'metadata', 'standbychangerow'),
	(106, 'metadata', 'standbycontactrow'),
	(107, 'metadata', 'standbypairrow'),
	(108, 'metadata', 'statisticsrow'),
	(109, 'metadata', 'storenumberrow'),
	(110, 'metadata', 'taskrow'),
	(111, 'metadata', 'textindexrow'),
	(112, 'metadata', 'tiercopyrow'),
	(113, 'metadata', 'tierrow'),
	(114, 'metadata', 'tracedrow'),
	(115, 'metadata', 'tracewatcherrow'),
	(116, 'metadata', 'uploadpartrow'),
	(117, 'metadata', 'uploadrow'),
	(118, 'metadata', 'usagebatchrow'),
	(119, 'metadata', 'usagedayrow'),
	(120, 'metadata', 'usageledgerrow'),
	(121, 'metadata', 'usagewriterrow'),
	(122, 'metadata', 'userleaserow'),
	(123, 'metadata', 'vectorbucketrow'),
	(124, 'metadata', 'vectorindexrow'),
	(125, 'metadata', 'vectoritemrow'),
	(126, 'metadata', 'versionpartrow');
INSERT INTO public.django_migrations VALUES
	(1, 'contenttypes', '0001_initial', now()),
	(2, 'contenttypes', '0002_remove_content_type_name', now()),
	(3, 'auth', '0001_initial', now()),
	(4, 'auth', '0002_alter_permission_name_max_length', now()),
	(5, 'auth', '0003_alter_user_email_max_length', now()),
	(6, 'auth', '0004_alter_user_username_opts', now()),
	(7, 'auth', '0005_alter_user_last_login_null', now()),
	(8, 'auth', '0006_require_contenttypes_0002', now()),
	(9, 'auth', '0007_alter_validators_add_error_messages', now()),
	(10, 'auth', '0008_alter_user_username_max_length', now()),
	(11, 'auth', '0009_alter_user_last_name_max_length', now()),
	(12, 'auth', '0010_alter_group_name_max_length', now()),
	(13, 'auth', '0011_update_proxy_permissions', now()),
	(14, 'auth', '0012_alter_user_first_name_max_length', now()),
	(15, 'control', '0001_initial', now()),
	(16, 'admin', '0001_initial', now()),
	(17, 'admin', '0002_logentry_remove_auto_add', now()),
	(18, 'admin', '0003_logentry_add_action_flag_choices', now()),
	(19, 'authtoken', '0001_initial', now()),
	(20, 'authtoken', '0002_auto_20160226_1747', now()),
	(21, 'authtoken', '0003_tokenproxy', now()),
	(22, 'authtoken', '0004_alter_tokenproxy_options', now()),
	(23, 'control', '0002_tasks_and_leases', now()),
	(24, 'control', '0003_task_priority_and_key', now()),
	(25, 'control', '0004_store_life', now()),
	(26, 'control', '0005_bucket_documents', now()),
	(27, 'control', '0006_acls', now()),
	(28, 'control', '0007_encryption_keys', now()),
	(29, 'control', '0008_webhook', now()),
	(30, 'control', '0009_iam', now()),
	(31, 'control', '0010_tenant_limits', now()),
	(32, 'control', '0011_node_life', now()),
	(33, 'control', '0012_bucket_profile', now()),
	(34, 'control', '0013_node_cluster_addresses', now()),
	(35, 'control', '0014_relations', now()),
	(36, 'control', '0015_relation_changes', now()),
	(37, 'control', '0016_relation_facts', now()),
	(38, 'control', '0017_backup_schedule', now()),
	(39, 'control', '0018_remote', now()),
	(40, 'control', '0019_tenant_admins', now()),
	(41, 'control', '0020_store_faults', now()),
	(42, 'control', '0021_paused_destinations', now()),
	(43, 'control', '0022_logging_targets', now()),
	(44, 'control', '0023_cache_entry', now()),
	(45, 'control', '0024_backup_schedule_verification', now()),
	(46, 'control', '0025_members', now()),
	(47, 'control', '0026_second_factor', now()),
	(48, 'control', '0027_vault_keys', now()),
	(49, 'control', '0028_service_accounts', now()),
	(50, 'control', '0029_webhook_credential', now()),
	(51, 'control', '0030_cluster_members', now()),
	(52, 'control', '0031_failure_tolerance', now()),
	(53, 'control', '0032_member_certificates', now()),
	(54, 'control', '0033_secret_rotation', now()),
	(55, 'control', '0034_external_identities', now()),
	(56, 'control', '0035_audit_client_address', now()),
	(57, 'control', '0036_redact_webhook_urls', now()),
	(58, 'control', '0037_refuse_old_nodes', now()),
	(59, 'control', '0038_drive_performance', now()),
	(60, 'control', '0039_must_change_password', now()),
	(61, 'control', '0040_bucket_compression', now()),
	(62, 'control', '0041_drive_types', now()),
	(63, 'control', '0042_backup_failures', now()),
	(64, 'control', '0043_drive_name', now()),
	(65, 'control', '0044_chunked_blobs', now()),
	(66, 'control', '0045_applied_files', now()),
	(67, 'control', '0046_overview_status', now()),
	(68, 'control', '0047_import_records', now()),
	(69, 'control', '0048_backup_folders', now()),
	(70, 'control', '0049_region_database', now()),
	(71, 'control', '0050_lasting_ids', now()),
	(72, 'control', '0051_closed_keys', now()),
	(73, 'control', '0052_event_targets', now()),
	(74, 'control', '0053_unclaimed_buckets', now()),
	(75, 'control', '0054_stored_state', now()),
	(76, 'control', '0055_convert_audit_trail', now()),
	(77, 'control', '0056_unconfirmed_people', now()),
	(78, 'control', '0057_timeline', now()),
	(79, 'control', '0058_deleted_names', now()),
	(80, 'control', '0059_remember_names', now()),
	(81, 'control', '0060_rest_tokens', now()),
	(82, 'control', '0061_ended_access', now()),
	(83, 'control', '0062_encrypted_content', now()),
	(84, 'control', '0063_sealed_webhook_urls', now()),
	(85, 'control', '0064_minimum_version', now()),
	(86, 'control', '0065_pending_rewrites', now()),
	(87, 'control', '0066_delivery_state', now()),
	(88, 'control', '0067_form_submissions', now()),
	(89, 'control', '0068_former_regions', now()),
	(90, 'control', '0069_region_copies', now()),
	(91, 'control', '0070_region_tokens', now()),
	(92, 'control', '0071_region_names', now()),
	(93, 'control', '0072_promotions', now()),
	(94, 'control', '0073_standbys', now()),
	(95, 'control', '0074_token_tenant', now()),
	(96, 'control', '0075_tenant_regions', now()),
	(97, 'control', '0076_usage', now()),
	(98, 'control', '0077_tenant_purges', now()),
	(99, 'control', '0078_public_objects_report', now()),
	(100, 'metadata', '0001_initial', now()),
	(101, 'metadata', '0002_task_priority_and_key', now()),
	(102, 'metadata', '0003_upload_begun', now()),
	(103, 'metadata', '0004_names', now()),
	(104, 'metadata', '0005_object_lock', now()),
	(105, 'metadata', '0006_access_log', now()),
	(106, 'metadata', '0007_acl', now()),
	(107, 'metadata', '0008_seal', now()),
	(108, 'metadata', '0009_rename_token', now()),
	(109, 'metadata', '0010_restored_until', now()),
	(110, 'metadata', '0011_drop_quota_bytes', now()),
	(111, 'metadata', '0012_coded_as', now()),
	(112, 'metadata', '0013_wanted_profile', now()),
	(113, 'metadata', '0014_position_created', now()),
	(114, 'metadata', '0015_count_usage_again', now()),
	(115, 'metadata', '0016_put_token', now()),
	(116, 'metadata', '0017_user_lease', now()),
	(117, 'metadata', '0018_put_token_key', now()),
	(118, 'metadata', '0019_vectors', now()),
	(119, 'metadata', '0020_text_index', now()),
	(120, 'metadata', '0021_index_owner', now()),
	(121, 'metadata', '0022_index_entry', now()),
	(122, 'metadata', '0023_statistics', now()),
	(123, 'metadata', '0024_index_retry', now()),
	(124, 'metadata', '0025_trace', now()),
	(125, 'metadata', '0026_personaldb', now()),
	(126, 'metadata', '0027_index_pending_words', now()),
	(127, 'metadata', '0028_log_line', now()),
	(128, 'metadata', '0029_replication', now()),
	(129, 'metadata', '0030_personaldb_projections', now()),
	(130, 'metadata', '0031_text_index_whole', now()),
	(131, 'metadata', '0032_personaldb_held_bytes', now()),
	(132, 'metadata', '0033_personaldb_projected_readers', now()),
	(133, 'metadata', '0034_personaldb_projection_mandate', now()),
	(134, 'metadata', '0035_replication_state', now()),
	(135, 'metadata', '0036_index_passages', now()),
	(136, 'metadata', '0037_blob_by_store', now()),
	(137, 'metadata', '0038_vector_usage', now()),
	(138, 'metadata', '0039_count_vectors', now()),
	(139, 'metadata', '0040_journal_details', now()),
	(140, 'metadata', '0041_packs', now()),
	(141, 'metadata', '0042_version_by_pack', now()),
	(142, 'metadata', '0043_iceberg', now()),
	(143, 'metadata', '0044_compression', now()),
	(144, 'metadata', '0045_storage_classes', now()),
	(145, 'metadata', '0046_snapshot_holds', now()),
	(146, 'metadata', '0047_awaited_moves', now()),
	(147, 'metadata', '0048_chunk_bytes', now()),
	(148, 'metadata', '0049_part_offsets', now()),
	(149, 'metadata', '0050_lookup_indexes', now()),
	(150, 'metadata', '0051_deferred_bodies', now()),
	(151, 'metadata', '0052_packing_indexes', now()),
	(152, 'metadata', '0053_task_subqueues', now()),
	(153, 'metadata', '0054_index_backlog', now()),
	(154, 'metadata', '0055_index_backlog_order', now()),
	(155, 'metadata', '0056_object_changes', now()),
	(156, 'metadata', '0057_version_arrival', now()),
	(157, 'metadata', '0058_region_records', now()),
	(158, 'metadata', '0059_closed_keys', now()),
	(159, 'metadata', '0060_version_positions', now()),
	(160, 'metadata', '0061_public_versions', now()),
	(161, 'metadata', '0062_timeline', now()),
	(162, 'metadata', '0063_content_keys', now()),
	(163, 'metadata', '0064_plain_content', now()),
	(164, 'metadata', '0065_convert_text_indexes', now()),
	(165, 'metadata', '0066_split_change_keys', now()),
	(166, 'metadata', '0067_global_copy', now()),
	(167, 'metadata', '0068_first_region_name', now()),
	(168, 'metadata', '0069_promotions', now()),
	(169, 'metadata', '0070_standbys', now()),
	(170, 'metadata', '0071_usage', now()),
	(171, 'metadata', '0072_closed_tenants', now()),
	(172, 'metadata', '0073_replica_receipts', now()),
	(173, 'sessions', '0001_initial', now());
SELECT pg_catalog.setval('public.auth_group_id_seq', 1, false);
SELECT pg_catalog.setval('public.auth_group_permissions_id_seq', 1, false);
SELECT pg_catalog.setval('public.auth_permission_id_seq', 444, true);
SELECT pg_catalog.setval('public.control_adminuser_groups_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_adminuser_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_adminuser_user_permissions_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_app_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_appliedfile_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_auditentry_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_backupfolder_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_backupschedule_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_bucket_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_bucketaccess_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_bucketdocument_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_cell_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_clustermember_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_credential_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_deletedname_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_encryptionkeyversion_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_externalidentity_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_formerregion_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_grant_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_iamapppolicy_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_iamgroup_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_iamgroupmember_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_iamgrouppolicy_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_iaminlinepolicy_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_iampolicy_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_iampolicyversion_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_iamrole_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_iamrolepolicy_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_importentry_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_importrecord_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_node_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_openidprovider_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_outboxentry_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_pendingrewrite_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_promotedrow_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_promotion_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_queuedchange_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_region_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_relationchange_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_remote_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_resttoken_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_revokedsecret_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_store_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_task_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_tenant_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_unidentifiedrevocation_id_seq', 1, false);
SELECT pg_catalog.setval('public.control_webhook_id_seq', 1, false);
SELECT pg_catalog.setval('public.django_admin_log_id_seq', 1, false);
SELECT pg_catalog.setval('public.django_content_type_id_seq', 126, true);
SELECT pg_catalog.setval('public.django_migrations_id_seq', 173, true);
ALTER TABLE ONLY public.control_app
    ADD CONSTRAINT app_tenant_name_unique UNIQUE (tenant_id, name);
ALTER TABLE ONLY public.control_appliedfile
    ADD CONSTRAINT applied_file_name_unique UNIQUE (region, name);
ALTER TABLE ONLY public.auth_group
    ADD CONSTRAINT auth_group_name_key UNIQUE (name);
ALTER TABLE ONLY public.auth_group_permissions
    ADD CONSTRAINT auth_group_permissions_group_id_permission_id_0cd325b0_uniq UNIQUE (group_id, permission_id);
ALTER TABLE ONLY public.auth_group_permissions
    ADD CONSTRAINT auth_group_permissions_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.auth_group
    ADD CONSTRAINT auth_group_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.auth_permission
    ADD CONSTRAINT auth_permission_content_type_id_codename_01ab375a_uniq UNIQUE (content_type_id, codename);
ALTER TABLE ONLY public.auth_permission
    ADD CONSTRAINT auth_permission_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.authtoken_token
    ADD CONSTRAINT authtoken_token_pkey PRIMARY KEY (key);
ALTER TABLE ONLY public.authtoken_token
    ADD CONSTRAINT authtoken_token_user_id_key UNIQUE (user_id);
ALTER TABLE ONLY public.control_backupfolder
    ADD CONSTRAINT backup_folder_path_unique UNIQUE (region, path);
ALTER TABLE ONLY public.control_backupschedule
    ADD CONSTRAINT backup_schedule_place_unique UNIQUE (region_id, place);
ALTER TABLE ONLY public.control_bucketdocument
    ADD CONSTRAINT bucket_document_unique UNIQUE (bucket_id, kind, name);
ALTER TABLE ONLY public.control_bucket
    ADD CONSTRAINT bucket_name_unique UNIQUE (name);
ALTER TABLE ONLY public.control_cell
    ADD CONSTRAINT cell_region_name_unique UNIQUE (region_id, name);
ALTER TABLE ONLY public.control_clustermember
    ADD CONSTRAINT cluster_member_name_unique UNIQUE (cluster, name);
ALTER TABLE ONLY public.control_adminuser
    ADD CONSTRAINT control_adminuser_credential_id_key UNIQUE (credential_id);
ALTER TABLE ONLY public.control_adminuser_groups
    ADD CONSTRAINT control_adminuser_groups_adminuser_id_group_id_2f653ea8_uniq UNIQUE (adminuser_id, group_id);
ALTER TABLE ONLY public.control_adminuser_groups
    ADD CONSTRAINT control_adminuser_groups_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_adminuser
    ADD CONSTRAINT control_adminuser_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_adminuser_user_permissions
    ADD CONSTRAINT control_adminuser_user_p_adminuser_id_permission__08e61b0e_uniq UNIQUE (adminuser_id, permission_id);
ALTER TABLE ONLY public.control_adminuser_user_permissions
    ADD CONSTRAINT control_adminuser_user_permissions_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_adminuser
    ADD CONSTRAINT control_adminuser_username_key UNIQUE (username);
ALTER TABLE ONLY public.control_app
    ADD CONSTRAINT control_app_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_applieddeactivation
    ADD CONSTRAINT control_applieddeactivation_pkey PRIMARY KEY (audit_entry_id);
ALTER TABLE ONLY public.control_appliedfile
    ADD CONSTRAINT control_appliedfile_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_auditentry
    ADD CONSTRAINT control_auditentry_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_backupfolder
    ADD CONSTRAINT control_backupfolder_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_backupschedule
    ADD CONSTRAINT control_backupschedule_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_bucket
    ADD CONSTRAINT control_bucket_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_bucketaccess
    ADD CONSTRAINT control_bucketaccess_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_bucketdocument
    ADD CONSTRAINT control_bucketdocument_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_bucketstandby
    ADD CONSTRAINT control_bucketstandby_bucket_id_key UNIQUE (bucket_id);
ALTER TABLE ONLY public.control_bucketstandby
    ADD CONSTRAINT control_bucketstandby_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_cacheentry
    ADD CONSTRAINT control_cacheentry_pkey PRIMARY KEY (cache_key);
ALTER TABLE ONLY public.control_cell
    ADD CONSTRAINT control_cell_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_clustermember
    ADD CONSTRAINT control_clustermember_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_clustertoken
    ADD CONSTRAINT control_clustertoken_pkey PRIMARY KEY (digest);
ALTER TABLE ONLY public.control_credential
    ADD CONSTRAINT control_credential_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_dailyusage
    ADD CONSTRAINT control_dailyusage_pkey PRIMARY KEY (day, ledger_id, tenant_id, bucket_id, storage_class);
ALTER TABLE ONLY public.control_defaultbucketname
    ADD CONSTRAINT control_defaultbucketname_pkey PRIMARY KEY (name);
ALTER TABLE ONLY public.control_deletedname
    ADD CONSTRAINT control_deletedname_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_deploymentstate
    ADD CONSTRAINT control_deploymentstate_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_encryptionkey
    ADD CONSTRAINT control_encryptionkey_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_encryptionkeyversion
    ADD CONSTRAINT control_encryptionkeyversion_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_externalidentity
    ADD CONSTRAINT control_externalidentity_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_formerregion
    ADD CONSTRAINT control_formerregion_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_formsubmission
    ADD CONSTRAINT control_formsubmission_pkey PRIMARY KEY (digest);
ALTER TABLE ONLY public.control_grant
    ADD CONSTRAINT control_grant_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_iamapppolicy
    ADD CONSTRAINT control_iamapppolicy_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_iamgroup
    ADD CONSTRAINT control_iamgroup_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_iamgroupmember
    ADD CONSTRAINT control_iamgroupmember_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_iamgrouppolicy
    ADD CONSTRAINT control_iamgrouppolicy_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_iaminlinepolicy
    ADD CONSTRAINT control_iaminlinepolicy_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_iampolicy
    ADD CONSTRAINT control_iampolicy_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_iampolicyversion
    ADD CONSTRAINT control_iampolicyversion_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_iamrole
    ADD CONSTRAINT control_iamrole_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_iamrolepolicy
    ADD CONSTRAINT control_iamrolepolicy_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_importentry
    ADD CONSTRAINT control_importentry_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_importrecord
    ADD CONSTRAINT control_importrecord_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_lease
    ADD CONSTRAINT control_lease_pkey PRIMARY KEY (name);
ALTER TABLE ONLY public.control_node
    ADD CONSTRAINT control_node_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_openidprovider
    ADD CONSTRAINT control_openidprovider_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_outboxentry
    ADD CONSTRAINT control_outboxentry_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_pendingrewrite
    ADD CONSTRAINT control_pendingrewrite_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_promotedrow
    ADD CONSTRAINT control_promotedrow_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_promotion
    ADD CONSTRAINT control_promotion_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_queuedchange
    ADD CONSTRAINT control_queuedchange_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_region
    ADD CONSTRAINT control_region_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_regioncopy
    ADD CONSTRAINT control_regioncopy_pkey PRIMARY KEY (database_id);
ALTER TABLE ONLY public.control_relation
    ADD CONSTRAINT control_relation_pkey PRIMARY KEY (tenant_id, object_type, object_id, relation, subject_type, subject_id, subject_relation);
ALTER TABLE ONLY public.control_relationchange
    ADD CONSTRAINT control_relationchange_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_relationschema
    ADD CONSTRAINT control_relationschema_pkey PRIMARY KEY (tenant_id);
ALTER TABLE ONLY public.control_remote
    ADD CONSTRAINT control_remote_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_resttoken
    ADD CONSTRAINT control_resttoken_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_revokedsecret
    ADD CONSTRAINT control_revokedsecret_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_secretrotation
    ADD CONSTRAINT control_secretrotation_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_store
    ADD CONSTRAINT control_store_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_task
    ADD CONSTRAINT control_task_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_tenant
    ADD CONSTRAINT control_tenant_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_tenantpurge
    ADD CONSTRAINT control_tenantpurge_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_unidentifiedrevocation
    ADD CONSTRAINT control_unidentifiedrevocation_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_usageledger
    ADD CONSTRAINT control_usageledger_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_webhook
    ADD CONSTRAINT control_webhook_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.control_credential
    ADD CONSTRAINT credential_access_key_unique UNIQUE (access_key);
ALTER TABLE ONLY public.control_deletedname
    ADD CONSTRAINT deleted_name_unique UNIQUE (tenant, kind, name);
ALTER TABLE ONLY public.django_admin_log
    ADD CONSTRAINT django_admin_log_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.django_content_type
    ADD CONSTRAINT django_content_type_app_label_model_76bd3d3b_uniq UNIQUE (app_label, model);
ALTER TABLE ONLY public.django_content_type
    ADD CONSTRAINT django_content_type_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.django_migrations
    ADD CONSTRAINT django_migrations_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.django_session
    ADD CONSTRAINT django_session_pkey PRIMARY KEY (session_key);
ALTER TABLE ONLY public.control_encryptionkey
    ADD CONSTRAINT encryption_key_name_unique UNIQUE (tenant_id, name);
ALTER TABLE ONLY public.control_encryptionkeyversion
    ADD CONSTRAINT encryption_key_version_unique UNIQUE (key_id, number);
ALTER TABLE ONLY public.control_externalidentity
    ADD CONSTRAINT external_identity_digest_unique UNIQUE (digest);
ALTER TABLE ONLY public.control_grant
    ADD CONSTRAINT grant_app_action_resource_unique UNIQUE (app_id, action, resource);
ALTER TABLE ONLY public.control_iamapppolicy
    ADD CONSTRAINT iam_app_policy_unique UNIQUE (app_id, policy_id);
ALTER TABLE ONLY public.control_iamgroupmember
    ADD CONSTRAINT iam_group_member_unique UNIQUE (group_id, app_id);
ALTER TABLE ONLY public.control_iamgrouppolicy
    ADD CONSTRAINT iam_group_policy_unique UNIQUE (group_id, policy_id);
ALTER TABLE ONLY public.control_iamgroup
    ADD CONSTRAINT iam_group_tenant_name_unique UNIQUE (tenant_id, name);
ALTER TABLE ONLY public.control_iaminlinepolicy
    ADD CONSTRAINT iam_inline_policy_app_name_unique UNIQUE (app_id, name);
ALTER TABLE ONLY public.control_iaminlinepolicy
    ADD CONSTRAINT iam_inline_policy_group_name_unique UNIQUE (group_id, name);
ALTER TABLE ONLY public.control_iaminlinepolicy
    ADD CONSTRAINT iam_inline_policy_role_name_unique UNIQUE (role_id, name);
ALTER TABLE ONLY public.control_iampolicy
    ADD CONSTRAINT iam_policy_tenant_name_unique UNIQUE (tenant_id, name);
ALTER TABLE ONLY public.control_iampolicyversion
    ADD CONSTRAINT iam_policy_version_unique UNIQUE (policy_id, number);
ALTER TABLE ONLY public.control_iamrolepolicy
    ADD CONSTRAINT iam_role_policy_unique UNIQUE (role_id, policy_id);
ALTER TABLE ONLY public.control_iamrole
    ADD CONSTRAINT iam_role_tenant_name_unique UNIQUE (tenant_id, name);
ALTER TABLE ONLY public.control_importentry
    ADD CONSTRAINT import_entry_key_unique UNIQUE (record_id, journal, key);
ALTER TABLE ONLY public.control_importrecord
    ADD CONSTRAINT import_record_source_unique UNIQUE (tenant_id, source);
ALTER TABLE ONLY public.control_node
    ADD CONSTRAINT node_node_id_unique UNIQUE (node_id);
ALTER TABLE ONLY public.control_openidprovider
    ADD CONSTRAINT open_id_provider_tenant_url_unique UNIQUE (tenant_id, url);
ALTER TABLE ONLY public.control_pendingrewrite
    ADD CONSTRAINT pending_rewrite_unique UNIQUE (tenant_id, region, kind, name);
ALTER TABLE ONLY public.control_region
    ADD CONSTRAINT region_name_unique UNIQUE (name);
ALTER TABLE ONLY public.control_remote
    ADD CONSTRAINT remote_tenant_name_unique UNIQUE (tenant_id, name);
ALTER TABLE ONLY public.control_resttoken
    ADD CONSTRAINT rest_token_digest_unique UNIQUE (digest);
ALTER TABLE ONLY public.control_resttoken
    ADD CONSTRAINT rest_token_user_name_unique UNIQUE (user_id, name);
ALTER TABLE ONLY public.control_store
    ADD CONSTRAINT store_region_number_unique UNIQUE (region_id, number);
ALTER TABLE ONLY public.control_store
    ADD CONSTRAINT store_store_id_unique UNIQUE (store_id);
ALTER TABLE ONLY public.control_tenant
    ADD CONSTRAINT tenant_name_unique UNIQUE (name);
ALTER TABLE ONLY public.control_unidentifiedrevocation
    ADD CONSTRAINT unidentified_revocation_unique UNIQUE (audit_entry_id, subject);
ALTER TABLE ONLY public.control_webhook
    ADD CONSTRAINT webhook_tenant_name_unique UNIQUE (tenant_id, name);
CREATE UNIQUE INDEX admin_user_issuer_subject_unique ON public.control_adminuser USING btree (issuer, subject) WHERE (NOT ((issuer)::text = ''::text));
CREATE INDEX app_name_index ON public.control_app USING btree (name);
CREATE INDEX audit_action_index ON public.control_auditentry USING btree (action, id DESC);
CREATE INDEX audit_created_at_index ON public.control_auditentry USING btree (created_at);
CREATE INDEX audit_tenant_index ON public.control_auditentry USING btree (tenant, id DESC);
CREATE INDEX auth_group_name_a6ea08ec_like ON public.auth_group USING btree (name varchar_pattern_ops);
CREATE INDEX auth_group_permissions_group_id_b120cbf9 ON public.auth_group_permissions USING btree (group_id);
CREATE INDEX auth_group_permissions_permission_id_84c5c92e ON public.auth_group_permissions USING btree (permission_id);
CREATE INDEX auth_permission_content_type_id_2f476e4b ON public.auth_permission USING btree (content_type_id);
CREATE INDEX authtoken_token_key_10f0b77e_like ON public.authtoken_token USING btree (key varchar_pattern_ops);
CREATE INDEX bucket_access_group_index ON public.control_bucketaccess USING btree (provider_group);
CREATE INDEX bucket_document_kind ON public.control_bucketdocument USING btree (kind, bucket_id);
CREATE INDEX bucket_own_profile ON public.control_bucket USING btree (region_id) WHERE (NOT ((profile)::text = ''::text));
CREATE INDEX bucket_tenant_name_index ON public.control_bucket USING btree (tenant_id, name);
CREATE INDEX control_adminuser_app_id_74cd88b4 ON public.control_adminuser USING btree (app_id);
CREATE INDEX control_adminuser_groups_adminuser_id_a3e3b53a ON public.control_adminuser_groups USING btree (adminuser_id);
CREATE INDEX control_adminuser_groups_group_id_27497db6 ON public.control_adminuser_groups USING btree (group_id);
CREATE INDEX control_adminuser_tenant_id_7dcd33d1 ON public.control_adminuser USING btree (tenant_id);
CREATE INDEX control_adminuser_user_permissions_adminuser_id_c0cfebae ON public.control_adminuser_user_permissions USING btree (adminuser_id);
CREATE INDEX control_adminuser_user_permissions_permission_id_03339aae ON public.control_adminuser_user_permissions USING btree (permission_id);
CREATE INDEX control_adminuser_username_418107c6_like ON public.control_adminuser USING btree (username varchar_pattern_ops);
CREATE INDEX control_app_boundary_id_f4d1ac52 ON public.control_app USING btree (boundary_id);
CREATE INDEX control_app_tenant_id_e3357feb ON public.control_app USING btree (tenant_id);
CREATE INDEX control_backupschedule_region_id_aced531b ON public.control_backupschedule USING btree (region_id);
CREATE INDEX control_bucket_region_id_5e85106d ON public.control_bucket USING btree (region_id);
CREATE INDEX control_bucket_tenant_id_226073e8 ON public.control_bucket USING btree (tenant_id);
CREATE INDEX control_bucketaccess_app_id_4486ba66 ON public.control_bucketaccess USING btree (app_id);
CREATE INDEX control_bucketaccess_bucket_id_c2796ed2 ON public.control_bucketaccess USING btree (bucket_id);
CREATE INDEX control_bucketdocument_bucket_id_b9979c82 ON public.control_bucketdocument USING btree (bucket_id);
CREATE INDEX control_bucketstandby_region_id_f6698379 ON public.control_bucketstandby USING btree (region_id);
CREATE INDEX control_cacheentry_cache_key_693e0b61_like ON public.control_cacheentry USING btree (cache_key varchar_pattern_ops);
CREATE INDEX control_cacheentry_expires_3be34ac7 ON public.control_cacheentry USING btree (expires);
CREATE INDEX control_cell_region_id_d7936e7c ON public.control_cell USING btree (region_id);
CREATE INDEX control_clustertoken_digest_c5aa74e4_like ON public.control_clustertoken USING btree (digest varchar_pattern_ops);
CREATE INDEX control_clustertoken_used_by_id_5d58502b ON public.control_clustertoken USING btree (used_by_id);
CREATE INDEX control_credential_app_id_9cc35abe ON public.control_credential USING btree (app_id);
CREATE INDEX control_defaultbucketname_name_f9bfcb5b_like ON public.control_defaultbucketname USING btree (name text_pattern_ops);
CREATE INDEX control_encryptionkey_tenant_id_12d04894 ON public.control_encryptionkey USING btree (tenant_id);
CREATE INDEX control_encryptionkeyversion_key_id_67d46de7 ON public.control_encryptionkeyversion USING btree (key_id);
CREATE INDEX control_formsubmission_digest_95ab44ae_like ON public.control_formsubmission USING btree (digest varchar_pattern_ops);
CREATE INDEX control_formsubmission_updated_at_56852b9a ON public.control_formsubmission USING btree (updated_at);
CREATE INDEX control_grant_app_id_f9ee2e9a ON public.control_grant USING btree (app_id);
CREATE INDEX control_iamapppolicy_app_id_8883719c ON public.control_iamapppolicy USING btree (app_id);
CREATE INDEX control_iamapppolicy_policy_id_e4837f75 ON public.control_iamapppolicy USING btree (policy_id);
CREATE INDEX control_iamgroup_tenant_id_00f63d07 ON public.control_iamgroup USING btree (tenant_id);
CREATE INDEX control_iamgroupmember_app_id_3ea9e1c2 ON public.control_iamgroupmember USING btree (app_id);
CREATE INDEX control_iamgroupmember_group_id_c0d87204 ON public.control_iamgroupmember USING btree (group_id);
CREATE INDEX control_iamgrouppolicy_group_id_08189d10 ON public.control_iamgrouppolicy USING btree (group_id);
CREATE INDEX control_iamgrouppolicy_policy_id_dba41a35 ON public.control_iamgrouppolicy USING btree (policy_id);
CREATE INDEX control_iaminlinepolicy_app_id_3cd87371 ON public.control_iaminlinepolicy USING btree (app_id);
CREATE INDEX control_iaminlinepolicy_group_id_eb8e4cea ON public.control_iaminlinepolicy USING btree (group_id);
CREATE INDEX control_iaminlinepolicy_role_id_b1318851 ON public.control_iaminlinepolicy USING btree (role_id);
CREATE INDEX control_iampolicy_tenant_id_05b93a7d ON public.control_iampolicy USING btree (tenant_id);
CREATE INDEX control_iampolicyversion_policy_id_a92d4bf5 ON public.control_iampolicyversion USING btree (policy_id);
CREATE INDEX control_iamrole_boundary_id_1ec0e088 ON public.control_iamrole USING btree (boundary_id);
CREATE INDEX control_iamrole_tenant_id_99c7c34d ON public.control_iamrole USING btree (tenant_id);
CREATE INDEX control_iamrolepolicy_policy_id_5490366b ON public.control_iamrolepolicy USING btree (policy_id);
CREATE INDEX control_iamrolepolicy_role_id_88094309 ON public.control_iamrolepolicy USING btree (role_id);
CREATE INDEX control_importrecord_tenant_id_2bde9a45 ON public.control_importrecord USING btree (tenant_id);
CREATE INDEX control_lease_name_fbd442ea_like ON public.control_lease USING btree (name text_pattern_ops);
CREATE INDEX control_node_cell_id_597b7a85 ON public.control_node USING btree (cell_id);
CREATE INDEX control_node_region_id_7d32ac73 ON public.control_node USING btree (region_id);
CREATE INDEX control_openidprovider_tenant_id_ccc1e087 ON public.control_openidprovider USING btree (tenant_id);
CREATE INDEX control_outboxentry_bucket_id_06d30b47 ON public.control_outboxentry USING btree (bucket_id);
CREATE INDEX control_queuedchange_database_id_af51be76 ON public.control_queuedchange USING btree (database_id);
CREATE INDEX control_remote_tenant_id_48998637 ON public.control_remote USING btree (tenant_id);
CREATE INDEX control_resttoken_parent_id_5f9b24ca ON public.control_resttoken USING btree (parent_id);
CREATE INDEX control_resttoken_user_id_77763517 ON public.control_resttoken USING btree (user_id);
CREATE INDEX control_store_node_id_c31f8482 ON public.control_store USING btree (node_id);
CREATE INDEX control_store_region_id_e3ee794b ON public.control_store USING btree (region_id);
CREATE INDEX control_unidentifiedrevocation_subject_19a79fb3 ON public.control_unidentifiedrevocation USING btree (subject);
CREATE INDEX control_unidentifiedrevocation_subject_19a79fb3_like ON public.control_unidentifiedrevocation USING btree (subject text_pattern_ops);
CREATE INDEX control_webhook_tenant_id_44d9d191 ON public.control_webhook USING btree (tenant_id);
CREATE INDEX credential_key_id_index ON public.control_credential USING btree (key_id);
CREATE INDEX daily_usage_by_tenant ON public.control_dailyusage USING btree (tenant_id, day);
CREATE INDEX django_admin_log_content_type_id_c4bce8eb ON public.django_admin_log USING btree (content_type_id);
CREATE INDEX django_admin_log_user_id_c564eba6 ON public.django_admin_log USING btree (user_id);
CREATE INDEX django_session_expire_date_a5c62663 ON public.django_session USING btree (expire_date);
CREATE INDEX django_session_session_key_c0390e0f_like ON public.django_session USING btree (session_key varchar_pattern_ops);
CREATE INDEX form_results ON public.control_formsubmission USING btree (updated_at) WHERE (sealed_result IS NOT NULL);
CREATE UNIQUE INDEX iam_policy_aws_name_unique ON public.control_iampolicy USING btree (name) WHERE (tenant_id IS NULL);
CREATE INDEX outbox_available_at_index ON public.control_outboxentry USING btree (available_at);
CREATE INDEX relation_by_subject ON public.control_relation USING btree (tenant_id, subject_type, subject_id, subject_relation, object_type, relation);
CREATE INDEX relation_change_by_tenant ON public.control_relationchange USING btree (tenant_id, id);
CREATE INDEX relation_sets ON public.control_relation USING btree (tenant_id, object_type, object_id, relation) WHERE (NOT ((subject_relation)::text = '...'::text));
CREATE INDEX revoked_secret_digest_index ON public.control_revokedsecret USING btree (fingerprint);
CREATE INDEX revoked_secret_entry_index ON public.control_revokedsecret USING btree (audit_entry_id);
CREATE INDEX task_dead ON public.control_task USING btree (kind) WHERE dead;
CREATE INDEX task_held ON public.control_task USING btree (kind, due) WHERE ((NOT dead) AND (holder IS NOT NULL));
CREATE UNIQUE INDEX task_key ON public.control_task USING btree (kind, key) WHERE ((NOT dead) AND (key IS NOT NULL));
CREATE INDEX task_next ON public.control_task USING btree (kind, priority, due) WHERE (NOT dead);
CREATE UNIQUE INDEX tenant_email_unique ON public.control_tenant USING btree (email) WHERE (NOT ((email)::text = ''::text));
CREATE CONSTRAINT TRIGGER convert_entry AFTER INSERT ON public.control_auditentry DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN (((NOT new.is_converted) AND (new.created_at = statement_timestamp()) AND ((new.action)::text <> 'bucket.create'::text) AND (NOT starts_with((new.action)::text, 'auth.'::text)))) EXECUTE FUNCTION public.control_convert_new_entry();
CREATE TRIGGER redact_webhook_entry BEFORE INSERT ON public.control_auditentry FOR EACH ROW WHEN (starts_with((new.action)::text, 'webhook.'::text)) EXECUTE FUNCTION public.control_redact_webhook_entry();
CREATE TRIGGER refuse_deleted_node BEFORE INSERT ON public.control_node FOR EACH ROW WHEN ((new.started_at = statement_timestamp())) EXECUTE FUNCTION public.control_refuse_deleted_node();
CREATE TRIGGER refuse_old_node BEFORE INSERT OR UPDATE OF version ON public.control_node FOR EACH ROW WHEN ((((new.version)::text ~ '^0[.][1-4][.]'::text) AND ((new.state)::text <> 'removed'::text) AND (new.started_at = statement_timestamp()))) EXECUTE FUNCTION public.control_refuse_old_node();
CREATE TRIGGER remember_former_name AFTER UPDATE OF name ON public.control_app FOR EACH ROW WHEN (((old.name)::text <> (new.name)::text)) EXECUTE FUNCTION public.control_remember_name('app');
CREATE TRIGGER remember_name AFTER DELETE ON public.control_app FOR EACH ROW EXECUTE FUNCTION public.control_remember_name('app');
CREATE TRIGGER remember_name AFTER DELETE ON public.control_bucket FOR EACH ROW EXECUTE FUNCTION public.control_remember_name('bucket');
CREATE TRIGGER remember_name AFTER DELETE ON public.control_iamrole FOR EACH ROW EXECUTE FUNCTION public.control_remember_name('role');
CREATE TRIGGER remember_name AFTER DELETE ON public.control_tenant FOR EACH ROW EXECUTE FUNCTION public.control_remember_name('tenant');
ALTER TABLE ONLY public.auth_group_permissions
    ADD CONSTRAINT auth_group_permissio_permission_id_84c5c92e_fk_auth_perm FOREIGN KEY (permission_id) REFERENCES public.auth_permission(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.auth_group_permissions
    ADD CONSTRAINT auth_group_permissions_group_id_b120cbf9_fk_auth_group_id FOREIGN KEY (group_id) REFERENCES public.auth_group(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.auth_permission
    ADD CONSTRAINT auth_permission_content_type_id_2f476e4b_fk_django_co FOREIGN KEY (content_type_id) REFERENCES public.django_content_type(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.authtoken_token
    ADD CONSTRAINT authtoken_token_user_id_35299eff_fk_control_adminuser_id FOREIGN KEY (user_id) REFERENCES public.control_adminuser(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_adminuser
    ADD CONSTRAINT control_adminuser_app_id_74cd88b4_fk_control_app_id FOREIGN KEY (app_id) REFERENCES public.control_app(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_adminuser
    ADD CONSTRAINT control_adminuser_credential_id_c264f2d0_fk_control_c FOREIGN KEY (credential_id) REFERENCES public.control_credential(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_adminuser_groups
    ADD CONSTRAINT control_adminuser_gr_adminuser_id_a3e3b53a_fk_control_a FOREIGN KEY (adminuser_id) REFERENCES public.control_adminuser(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_adminuser_groups
    ADD CONSTRAINT control_adminuser_groups_group_id_27497db6_fk_auth_group_id FOREIGN KEY (group_id) REFERENCES public.auth_group(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_adminuser
    ADD CONSTRAINT control_adminuser_tenant_id_7dcd33d1_fk_control_tenant_id FOREIGN KEY (tenant_id) REFERENCES public.control_tenant(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_adminuser_user_permissions
    ADD CONSTRAINT control_adminuser_us_adminuser_id_c0cfebae_fk_control_a FOREIGN KEY (adminuser_id) REFERENCES public.control_adminuser(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_adminuser_user_permissions
    ADD CONSTRAINT control_adminuser_us_permission_id_03339aae_fk_auth_perm FOREIGN KEY (permission_id) REFERENCES public.auth_permission(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_app
    ADD CONSTRAINT control_app_boundary_id_f4d1ac52_fk_control_iampolicy_id FOREIGN KEY (boundary_id) REFERENCES public.control_iampolicy(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_app
    ADD CONSTRAINT control_app_tenant_id_e3357feb_fk_control_tenant_id FOREIGN KEY (tenant_id) REFERENCES public.control_tenant(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_backupschedule
    ADD CONSTRAINT control_backupschedule_region_id_aced531b_fk_control_region_id FOREIGN KEY (region_id) REFERENCES public.control_region(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_bucket
    ADD CONSTRAINT control_bucket_region_id_5e85106d_fk_control_region_id FOREIGN KEY (region_id) REFERENCES public.control_region(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_bucket
    ADD CONSTRAINT control_bucket_tenant_id_226073e8_fk_control_tenant_id FOREIGN KEY (tenant_id) REFERENCES public.control_tenant(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_bucketaccess
    ADD CONSTRAINT control_bucketaccess_app_id_4486ba66_fk_control_app_id FOREIGN KEY (app_id) REFERENCES public.control_app(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_bucketdocument
    ADD CONSTRAINT control_bucketdocument_bucket_id_b9979c82_fk_control_bucket_id FOREIGN KEY (bucket_id) REFERENCES public.control_bucket(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_bucketstandby
    ADD CONSTRAINT control_bucketstandby_bucket_id_b0c12d98_fk_control_bucket_id FOREIGN KEY (bucket_id) REFERENCES public.control_bucket(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_bucketstandby
    ADD CONSTRAINT control_bucketstandby_region_id_f6698379_fk_control_region_id FOREIGN KEY (region_id) REFERENCES public.control_region(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_cell
    ADD CONSTRAINT control_cell_region_id_d7936e7c_fk_control_region_id FOREIGN KEY (region_id) REFERENCES public.control_region(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_clustertoken
    ADD CONSTRAINT control_clustertoken_used_by_id_5d58502b_fk_control_c FOREIGN KEY (used_by_id) REFERENCES public.control_clustermember(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_credential
    ADD CONSTRAINT control_credential_app_id_9cc35abe_fk_control_app_id FOREIGN KEY (app_id) REFERENCES public.control_app(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_encryptionkeyversion
    ADD CONSTRAINT control_encryptionke_key_id_67d46de7_fk_control_e FOREIGN KEY (key_id) REFERENCES public.control_encryptionkey(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_encryptionkey
    ADD CONSTRAINT control_encryptionkey_tenant_id_12d04894_fk_control_tenant_id FOREIGN KEY (tenant_id) REFERENCES public.control_tenant(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_grant
    ADD CONSTRAINT control_grant_app_id_f9ee2e9a_fk_control_app_id FOREIGN KEY (app_id) REFERENCES public.control_app(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_iamapppolicy
    ADD CONSTRAINT control_iamapppolicy_app_id_8883719c_fk_control_app_id FOREIGN KEY (app_id) REFERENCES public.control_app(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_iamapppolicy
    ADD CONSTRAINT control_iamapppolicy_policy_id_e4837f75_fk_control_iampolicy_id FOREIGN KEY (policy_id) REFERENCES public.control_iampolicy(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_iamgroup
    ADD CONSTRAINT control_iamgroup_tenant_id_00f63d07_fk_control_tenant_id FOREIGN KEY (tenant_id) REFERENCES public.control_tenant(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_iamgroupmember
    ADD CONSTRAINT control_iamgroupmember_app_id_3ea9e1c2_fk_control_app_id FOREIGN KEY (app_id) REFERENCES public.control_app(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_iamgroupmember
    ADD CONSTRAINT control_iamgroupmember_group_id_c0d87204_fk_control_iamgroup_id FOREIGN KEY (group_id) REFERENCES public.control_iamgroup(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_iamgrouppolicy
    ADD CONSTRAINT control_iamgrouppoli_policy_id_dba41a35_fk_control_i FOREIGN KEY (policy_id) REFERENCES public.control_iampolicy(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_iamgrouppolicy
    ADD CONSTRAINT control_iamgrouppolicy_group_id_08189d10_fk_control_iamgroup_id FOREIGN KEY (group_id) REFERENCES public.control_iamgroup(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_iaminlinepolicy
    ADD CONSTRAINT control_iaminlinepol_group_id_eb8e4cea_fk_control_i FOREIGN KEY (group_id) REFERENCES public.control_iamgroup(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_iaminlinepolicy
    ADD CONSTRAINT control_iaminlinepolicy_app_id_3cd87371_fk_control_app_id FOREIGN KEY (app_id) REFERENCES public.control_app(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_iaminlinepolicy
    ADD CONSTRAINT control_iaminlinepolicy_role_id_b1318851_fk_control_iamrole_id FOREIGN KEY (role_id) REFERENCES public.control_iamrole(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_iampolicy
    ADD CONSTRAINT control_iampolicy_tenant_id_05b93a7d_fk_control_tenant_id FOREIGN KEY (tenant_id) REFERENCES public.control_tenant(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_iampolicyversion
    ADD CONSTRAINT control_iampolicyver_policy_id_a92d4bf5_fk_control_i FOREIGN KEY (policy_id) REFERENCES public.control_iampolicy(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_iamrole
    ADD CONSTRAINT control_iamrole_boundary_id_1ec0e088_fk_control_iampolicy_id FOREIGN KEY (boundary_id) REFERENCES public.control_iampolicy(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_iamrole
    ADD CONSTRAINT control_iamrole_tenant_id_99c7c34d_fk_control_tenant_id FOREIGN KEY (tenant_id) REFERENCES public.control_tenant(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_iamrolepolicy
    ADD CONSTRAINT control_iamrolepolic_policy_id_5490366b_fk_control_i FOREIGN KEY (policy_id) REFERENCES public.control_iampolicy(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_iamrolepolicy
    ADD CONSTRAINT control_iamrolepolicy_role_id_88094309_fk_control_iamrole_id FOREIGN KEY (role_id) REFERENCES public.control_iamrole(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_importentry
    ADD CONSTRAINT control_importentry_record_id_56c777af_fk_control_i FOREIGN KEY (record_id) REFERENCES public.control_importrecord(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_node
    ADD CONSTRAINT control_node_cell_id_597b7a85_fk_control_cell_id FOREIGN KEY (cell_id) REFERENCES public.control_cell(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_node
    ADD CONSTRAINT control_node_region_id_7d32ac73_fk_control_region_id FOREIGN KEY (region_id) REFERENCES public.control_region(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_openidprovider
    ADD CONSTRAINT control_openidprovider_tenant_id_ccc1e087_fk_control_tenant_id FOREIGN KEY (tenant_id) REFERENCES public.control_tenant(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_outboxentry
    ADD CONSTRAINT control_outboxentry_bucket_id_06d30b47_fk_control_bucket_id FOREIGN KEY (bucket_id) REFERENCES public.control_bucket(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_relation
    ADD CONSTRAINT control_relation_tenant_id_bf65b59d_fk_control_tenant_id FOREIGN KEY (tenant_id) REFERENCES public.control_tenant(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_relationchange
    ADD CONSTRAINT control_relationchange_tenant_id_6a8c504d_fk_control_tenant_id FOREIGN KEY (tenant_id) REFERENCES public.control_tenant(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_relationschema
    ADD CONSTRAINT control_relationschema_tenant_id_59a7d63d_fk_control_tenant_id FOREIGN KEY (tenant_id) REFERENCES public.control_tenant(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_remote
    ADD CONSTRAINT control_remote_tenant_id_48998637_fk_control_tenant_id FOREIGN KEY (tenant_id) REFERENCES public.control_tenant(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_resttoken
    ADD CONSTRAINT control_resttoken_parent_id_5f9b24ca_fk_control_resttoken_id FOREIGN KEY (parent_id) REFERENCES public.control_resttoken(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_store
    ADD CONSTRAINT control_store_node_id_c31f8482_fk_control_node_id FOREIGN KEY (node_id) REFERENCES public.control_node(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_store
    ADD CONSTRAINT control_store_region_id_e3ee794b_fk_control_region_id FOREIGN KEY (region_id) REFERENCES public.control_region(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.control_webhook
    ADD CONSTRAINT control_webhook_tenant_id_44d9d191_fk_control_tenant_id FOREIGN KEY (tenant_id) REFERENCES public.control_tenant(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.django_admin_log
    ADD CONSTRAINT django_admin_log_content_type_id_c4bce8eb_fk_django_co FOREIGN KEY (content_type_id) REFERENCES public.django_content_type(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.django_admin_log
    ADD CONSTRAINT django_admin_log_user_id_c564eba6_fk_control_adminuser_id FOREIGN KEY (user_id) REFERENCES public.control_adminuser(id) DEFERRABLE INITIALLY DEFERRED;
