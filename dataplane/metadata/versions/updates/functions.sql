-- This is the current source of what the migrations install. To change it, see docs/develop/layout.md.

-- Changes the tags, ACL, retention or legal hold of the named or else the current version. `wanted` has the new values
-- by column. Unless there is a refusal, the calling statement must write the journal from the returned columns.
CREATE FUNCTION update_version(
    bucket bigint, object_key text, named text, wanted jsonb, expected_time timestamptz, bypass_governance boolean,
    OUT refusal text, OUT versioning integer, OUT version_id text, OUT created timestamptz, OUT change bigint,
    OUT size bigint, OUT etag text, OUT content_type text, OUT headers jsonb, OUT user_metadata jsonb,
    OUT storage_class text
)
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
DECLARE
    new_until timestamptz := wanted ->> 'retain_until';
    has_lock boolean;
    v record;
BEGIN
    PERFORM pg_advisory_xact_lock(hashtextextended(object_key, bucket));
    SELECT s.versioning, s.object_lock INTO versioning, has_lock
    FROM bucket_state s WHERE bucket_id = bucket AND NOT deleted FOR KEY SHARE;
    v := lock_version(bucket, object_key, named);
    version_id := v.version_id;
    created := v.created;
    refusal := CASE
        WHEN versioning IS NULL THEN 'no bucket'
        WHEN wanted ?| '{retain_until,legal_hold}' AND NOT has_lock THEN 'no object lock'
        WHEN expected_time IS NOT NULL AND expected_time IS DISTINCT FROM v.created THEN 'replaced'
        WHEN v.id IS NULL THEN 'absent'
        WHEN v.delete_marker THEN 'marker'
        -- A retention that applies to the caller can only be extended.
        WHEN wanted ? 'retain_until' AND is_retained(v.retain_until, v.lock_mode, bypass_governance)
            AND (wanted ->> 'lock_mode' = v.lock_mode AND new_until >= v.retain_until) IS NOT true THEN 'locked'
    END;
    IF refusal IS NULL THEN
        UPDATE object_version o SET
            tags = CASE WHEN wanted ? 'tags' THEN nullif(wanted -> 'tags', '{}') ELSE tags END,
            acl = CASE WHEN wanted ? 'acl' THEN nullif(wanted ->> 'acl', '') ELSE acl END,
            retain_until = CASE WHEN wanted ? 'retain_until' THEN new_until ELSE retain_until END,
            lock_mode = CASE WHEN wanted ? 'retain_until' THEN wanted ->> 'lock_mode' ELSE lock_mode END,
            legal_hold = coalesce((wanted -> 'legal_hold')::boolean, legal_hold),
            replication = CASE replication WHEN 'COMPLETED' THEN 'PENDING' ELSE replication END,
            change = nextval('journal_id_seq')
        WHERE id = v.id
        RETURNING o.change, o.size, o.etag, o.content_type, o.headers, o.user_metadata, o.storage_class
        INTO change, size, etag, content_type, headers, user_metadata, storage_class;
    END IF;
END $$;
