-- This is the current source of what the migrations install. To change it, see docs/develop/layout.md.
--
-- These checks run under the key's lock, for change_keys. A function that returns text returns a refusal or NULL.

-- Checks the native API's idempotency token, lease and conditions. `v` is the version to be replaced or deleted.
CREATE FUNCTION guard_refusal(bucket bigint, object_key text, guards jsonb, v record) RETURNS text
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF guards ? 'token' THEN
        PERFORM FROM put_token WHERE bucket_id = bucket AND token = guards ->> 'token';
        IF FOUND THEN
            RETURN 'token used';
        END IF;
    END IF;
    IF guards ? 'fence' AND NOT hold_fence(bucket, guards #>> '{fence,lease}', (guards #> '{fence,token}')::bigint) THEN
        RETURN 'lease lost';
    END IF;
    IF guards ? 'prefix_end' THEN
        PERFORM FROM object_version
        WHERE bucket_id = bucket AND is_current AND NOT delete_marker
            AND key > object_key AND key < guards ->> 'prefix_end'
        ORDER BY key LIMIT 1;
        IF FOUND THEN
            RETURN 'unless no later key has the prefix';
        END IF;
    END IF;
    IF guards ? 'exists' AND v.delete_marker IS NOT false THEN
        RETURN 'unless the object exists';
    ELSIF guards ->> 'version_id' <> v.version_id THEN
        RETURN 'unless version_id';
    ELSIF guards ? 'user_metadata' THEN
        PERFORM FROM object_version WHERE id = v.id AND user_metadata @> (guards -> 'user_metadata');
        IF NOT FOUND THEN
            RETURN 'unless metadata';
        END IF;
    END IF;
    RETURN NULL;
END $$;

-- Returns whether a lease is held, and blocks its acquisition until the transaction ends (see user_lease_rows.py).
CREATE FUNCTION hold_fence(bucket bigint, lease text, fence bigint) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM pg_advisory_xact_lock_shared(hashtextextended(lease, -bucket));
    PERFORM FROM user_lease WHERE bucket_id = bucket AND name = lease AND token = fence AND expires > clock_timestamp();
    RETURN FOUND;
END $$;

-- Returns whether an entry of a PersonalDB group refers to a payload (see group_payloads.py).
CREATE FUNCTION is_payload_referenced(bucket bigint, wanted jsonb) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM FROM personaldb_group g JOIN personaldb_entry e ON e.group_id = g.id
    WHERE g.bucket_id = bucket AND g.name = wanted ->> 'group'
        AND e.payload IS NULL AND strpos(e.statement, wanted ->> 'reference') > 0
    LIMIT 1;
    RETURN FOUND;
END $$;

-- Checks all conditions of a put or delete against the version `v`. `begun` is the start of a multipart upload.
CREATE FUNCTION request_refusal(
    bucket bigint, object_key text, request jsonb, v record, is_removal boolean, begun timestamptz
) RETURNS text
    LANGUAGE plpgsql
    AS $$
DECLARE
    conditions jsonb := request -> 'conditions';
    payload jsonb := request -> 'payload';
    refusal text;
BEGIN
    IF request ? 'guards' THEN
        refusal := guard_refusal(bucket, object_key, request -> 'guards', v);
    END IF;
    -- A delete marker counts as no object, unless it is itself being removed.
    IF v.id IS NULL OR (v.delete_marker AND NOT is_removal) THEN
        refusal := coalesce(refusal, CASE WHEN is_removal OR request ? 'needs_object' THEN 'absent' END);
    ELSIF refusal IS NULL THEN
        refusal := CASE
            WHEN conditions ? 'absent' OR conditions ->> 'other_etag' = v.etag THEN 'unless If-None-Match'
            WHEN conditions ->> 'etag' NOT IN ('*', v.etag) THEN 'unless If-Match'
            WHEN date_trunc('second', (conditions ->> 'modified')::timestamptz) <> date_trunc('second', v.created)
                THEN 'unless x-amz-if-match-last-modified-time'
            WHEN (conditions -> 'size')::numeric <> v.size THEN 'unless x-amz-if-match-size'
            WHEN payload IS NULL OR v.delete_marker OR NOT v.is_current THEN NULL
            WHEN payload ->> 'etag' = v.etag AND (payload -> 'size')::bigint = v.size THEN NULL
            WHEN is_payload_referenced(bucket, payload) THEN 'payload'
        END;
    END IF;
    -- A date that is still far ahead comes from a wrong clock, and does not show a write since the upload began.
    RETURN coalesce(refusal, CASE
        WHEN conditions IS NOT NULL AND v.created > begun
            AND v.created < greatest(begun, clock_timestamp()) + interval '15 minutes' THEN 'changed since'
    END);
END $$;

-- Stores a put's result under its idempotency token, and deletes some expired tokens. If puts of two keys have the same
-- token, this row decides which one wins.
CREATE FUNCTION save_put_token(bucket bigint, object_key text, receipt jsonb, version text, moment timestamptz)
    RETURNS text
    LANGUAGE plpgsql
    AS $$
BEGIN
    INSERT INTO put_token (bucket_id, token, request, version_id, etag, size, written, key)
    VALUES (bucket, receipt ->> 'token', decode(receipt ->> 'request', 'hex'), version, receipt ->> 'etag',
        (receipt -> 'size')::bigint, moment, object_key)
    ON CONFLICT DO NOTHING;
    IF NOT FOUND THEN
        RETURN 'token used';
    END IF;
    DELETE FROM put_token WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM put_token WHERE created < now() - make_interval(secs => (receipt -> 'keep_seconds')::float8)
        ORDER BY created LIMIT (receipt -> 'prune_limit')::bigint
        FOR UPDATE SKIP LOCKED
    ));
    RETURN NULL;
END $$;

-- Stores the idempotency token of a rename, and deletes some expired ones.
CREATE FUNCTION save_rename_token(bucket bigint, receipt jsonb) RETURNS text
    LANGUAGE plpgsql
    AS $$
BEGIN
    INSERT INTO rename_token (bucket_id, token, request)
    VALUES (bucket, receipt ->> 'token', decode(receipt ->> 'digest', 'hex'))
    ON CONFLICT DO NOTHING;
    IF NOT FOUND THEN
        RETURN 'token used';
    END IF;
    DELETE FROM rename_token WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM rename_token WHERE created < now() - make_interval(secs => (receipt -> 'keep_seconds')::float8)
        ORDER BY created LIMIT (receipt -> 'prune_limit')::bigint
        FOR UPDATE SKIP LOCKED
    ));
    RETURN NULL;
END $$;
