"""Orders the versions of a key by their IDs, so that a version after one from the future gets its true date."""

from django.db import migrations

FUNCTIONS = """
CREATE OR REPLACE FUNCTION version_position(created timestamptz, version_id text) RETURNS timestamptz
    LANGUAGE plpgsql
    AS $$
DECLARE
    microseconds bigint := 0;
BEGIN
    IF (length(version_id) = 32 AND ltrim(version_id, '0123456789abcdefghijklmnopqrstuv') = '') IS NOT TRUE THEN
        RETURN created;
    END IF;
    FOR place IN 1..11 LOOP
        microseconds := microseconds * 32 + strpos('123456789abcdefghijklmnopqrstuv', substr(version_id, place, 1));
    END LOOP;
    RETURN greatest(created, to_timestamp(microseconds / 1000000) + microseconds % 1000000 * interval '1 microsecond');
END $$;

CREATE OR REPLACE FUNCTION next_version_id(bucket bigint, object_key text, latest record, moment timestamptz, suffix text)
    RETURNS text
    LANGUAGE plpgsql
    AS $$
DECLARE
    prefix text := version_id_prefix(moment);
    previous timestamptz;
BEGIN
    IF latest.version_id = '' THEN
        SELECT version_position(created, version_id) INTO previous FROM object_version
        WHERE bucket_id = bucket AND key = object_key AND NOT is_current ORDER BY key, id DESC LIMIT 1;
    ELSIF latest.id IS NULL OR (latest.created < moment AND latest.version_id COLLATE "C" < prefix) THEN
        RETURN prefix || suffix;
    END IF;
    previous := greatest(previous, version_position(latest.created, latest.version_id));
    RETURN version_id_prefix(greatest(moment, previous + interval '1 microsecond')) || suffix;
END $$;

CREATE OR REPLACE FUNCTION change_row_id(old_id bigint, new_id bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    UPDATE version_part SET version_row_id = new_id WHERE version_row_id = old_id;
    UPDATE object_version SET id = new_id WHERE id = old_id;
    UPDATE task SET key = new_id || '/' || (payload ->> 'event'), changed = changed + 1,
        payload = payload || jsonb_build_object('row_id', new_id)
    WHERE kind = 'ReportMove' AND key IN (old_id || '/7', old_id || '/15') AND key IS NOT NULL AND NOT dead;
    UPDATE lease SET cursor = jsonb_set(
        cursor #- ARRAY['listed', old_id::text], ARRAY['listed', new_id::text], cursor -> 'listed' -> old_id::text
    )
    WHERE name = 'lost-versions' AND cursor -> 'listed' ? old_id::text;
END $$;

CREATE OR REPLACE FUNCTION renumber_newer_versions(bucket bigint, object_key text, moment timestamptz, named text) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    old_id bigint;
BEGIN
    -- Current and noncurrent versions have separate indexes. OFFSET 0 keeps the planner from walking the primary key.
    FOR old_id IN
        SELECT id FROM (
            SELECT id, created, version_id FROM object_version
            WHERE bucket_id = bucket AND key = object_key AND is_current
            UNION ALL
            SELECT id, created, version_id FROM object_version
            WHERE bucket_id = bucket AND key = object_key AND NOT is_current
            OFFSET 0
        ) of_key
        WHERE (version_position(created, version_id), version_id) > (moment, named) ORDER BY id
    LOOP
        PERFORM change_row_id(old_id, nextval('object_version_id_seq'));
    END LOOP;
END $$;

CREATE OR REPLACE FUNCTION placement_refusal(request jsonb, versioning integer, latest record, target record, is_latest boolean)
    RETURNS text
    LANGUAGE plpgsql
    AS $$
DECLARE
    created timestamptz := request ->> 'created';
BEGIN
    RETURN CASE
        WHEN request ? 'import' THEN import_refusal(request, versioning, latest, target, is_latest)
        -- A copy cannot go below a newer version, whose conditions were checked without the copy.
        WHEN request ? 'is_announced'
            AND (versioning <> 1 OR version_position(latest.created, latest.version_id) >= created) THEN 'conflict'
        WHEN versioning = 1 AND target.id IS NOT NULL THEN 'unless the version is not replicated yet'
        WHEN versioning <> 1 AND request ? 'is_moved' AND latest.created > created
            THEN 'unless the imported version is not older than the one that it replaces'
    END;
END $$;

CREATE OR REPLACE FUNCTION change_keys(requests jsonb) RETURNS TABLE (
    place integer, bucket bigint, object_key text, refusal text, bucket_versioning integer, row_id bigint,
    version text, moment timestamptz, is_latest boolean, default_mode text, default_until timestamptz,
    removed_size bigint, removed_etag text, found_marker boolean
)
    LANGUAGE plpgsql ROWS 64
    SET enable_seqscan TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    max_removed_parts CONSTANT integer := 10000;
    max_deferrable_parts CONSTANT integer := 100;
    max_lead CONSTANT interval := '1 minute';  -- How far in the future a new version may be dated to keep the order.
    is_deferrable CONSTANT boolean := (requests -> 0) ? 'is_deferrable';
    request jsonb;
    state record;
    latest record;  -- The current version.
    target record;  -- The version that has the ID `version`.
    checked record;  -- The version to which the conditions apply.
    begun timestamptz;
    is_removal boolean;
    removes boolean;
    shared uuid[];
    removed bigint[];
    removed_buckets bigint[];
    demoted bigint[];
    uncovered_buckets bigint[];
    uncovered_keys text[];
    removed_parts integer := 0;
BEGIN
    IF is_deferrable THEN
        -- This lasts until the commit. It also ends a deadlock with plain puts, which insert and lock in one pass.
        PERFORM set_config('lock_timeout', '250ms', true);
    ELSE
        -- These are the locks of key_locks.py, in the same order.
        PERFORM pg_advisory_xact_lock(id) FROM (
            SELECT hashtextextended(r ->> 'key', (r -> 'bucket')::bigint) AS id FROM jsonb_array_elements(requests) r
            ORDER BY 1
        ) locks;
    END IF;
    FOR counter IN 1..jsonb_array_length(requests) LOOP
        place := counter;
        request := requests -> (place - 1);
        object_key := request ->> 'key';
        row_id := NULL;
        removed_size := NULL;
        IF bucket IS DISTINCT FROM (request -> 'bucket')::bigint THEN
            bucket := (request -> 'bucket')::bigint;
            SELECT versioning, default_lock_mode, default_lock_days, default_lock_years INTO state
            FROM bucket_state WHERE bucket_id = bucket AND NOT deleted FOR KEY SHARE;
            bucket_versioning := state.versioning;
        END IF;

        <<attempt>>
        BEGIN
            refusal := CASE
                WHEN bucket_versioning IS NULL THEN 'no bucket'
                WHEN removed_parts > max_removed_parts THEN 'deferred'
                WHEN NOT is_deferrable THEN NULL
                WHEN NOT pg_try_advisory_xact_lock(hashtextextended(object_key, bucket)) THEN 'deferred'
            END;
            EXIT attempt WHEN refusal IS NOT NULL;

            -- Find the versions. A NULL in `version` stands for a new ID, which replaces nothing.
            is_removal := request ? 'delete' AND (request ? 'named' OR (bucket_versioning = 0 AND NOT request ? 'import'));
            version := CASE
                WHEN is_removal THEN coalesce(request ->> 'named', '')
                WHEN bucket_versioning = 1 OR request ? 'import' THEN request ->> 'version_id'
                ELSE ''
            END;
            latest := lock_version(bucket, object_key, NULL);
            target := latest;
            checked := latest;
            IF latest.version_id <> version THEN
                target := lock_version(bucket, object_key, version);
                IF is_removal THEN
                    checked := target;
                END IF;
            END IF;
            removes := version IS NOT NULL AND target.id IS NOT NULL;
            found_marker := checked.delete_marker;

            -- Choose the new version's time and position.
            moment := coalesce((request ->> 'created')::timestamptz, clock_timestamp());
            IF request ? 'import' OR (bucket_versioning = 1 AND version IS NOT NULL) THEN
                is_latest := latest.id IS NOT DISTINCT FROM target.id
                    OR (version_position(latest.created, latest.version_id), latest.version_id COLLATE "C")
                        < (moment, version);
            ELSE
                is_latest := true;
                IF latest.created < clock_timestamp() + max_lead THEN
                    moment := greatest(moment, latest.created + interval '1 microsecond');
                END IF;
                version := coalesce(version, next_version_id(bucket, object_key, latest, moment, request ->> 'id_suffix'));
            END IF;
            -- The ID of a replica or an announced copy may be ahead of the clock only to keep the order.
            IF moment > clock_timestamp() + max_lead AND NOT request ? 'import' THEN
                moment := clock_timestamp();
            END IF;

            IF is_deferrable AND (
                (removes AND target.part_count > max_deferrable_parts) OR NOT (is_latest OR is_removal)
            ) THEN
                refusal := 'deferred';
                EXIT attempt;
            END IF;

            -- Check the rules. A refused request must have written nothing.
            begun := NULL;
            IF request ? 'upload' THEN
                SELECT * INTO refusal, begun FROM lock_completion(bucket, object_key, request -> 'upload');
            END IF;
            IF refusal IS NULL AND (is_removal OR request ?| '{guards,conditions,needs_object,payload}') THEN
                refusal := request_refusal(bucket, object_key, request, checked, is_removal, begun);
            END IF;
            IF refusal IS NULL AND request ? 'version_id' AND NOT is_removal THEN
                refusal := placement_refusal(request, bucket_versioning, latest, target, is_latest);
            END IF;
            IF refusal IS NULL AND removes AND (target.legal_hold OR is_retained(
                target.retain_until, target.lock_mode, is_removal AND request ? 'bypass_governance'
            )) THEN
                refusal := 'locked';
            ELSIF refusal = 'payload' THEN
                version := latest.version_id;
            END IF;
            IF refusal IS NULL AND request ? 'shared' THEN
                shared := ARRAY(SELECT jsonb_array_elements_text(request -> 'shared')::uuid);
                IF NOT lock_shared_blobs(shared, CASE WHEN removes THEN
                    target.blob_id || ARRAY(SELECT blob_id FROM version_part WHERE version_row_id = target.id)
                END) THEN
                    refusal := 'source released';
                END IF;
            END IF;
            IF refusal IS NULL AND request ? 'receipt' THEN
                refusal := save_put_token(
                    bucket, object_key, request -> 'receipt', CASE WHEN bucket_versioning <> 0 THEN version END, moment
                );
            END IF;
            EXIT attempt WHEN refusal IS NOT NULL;

            -- Make room for the new version.
            IF removes THEN
                removed := removed || target.id;
                removed_buckets := removed_buckets || bucket;
                removed_parts := removed_parts + target.part_count;
                removed_size := target.size;
                removed_etag := target.etag;
            END IF;
            IF is_removal THEN
                IF target.is_current AND bucket_versioning <> 0 THEN
                    uncovered_buckets := uncovered_buckets || bucket;
                    uncovered_keys := uncovered_keys || object_key;
                END IF;
            ELSE
                row_id := nextval('object_version_id_seq');
                IF NOT is_latest THEN
                    PERFORM renumber_newer_versions(bucket, object_key, version_position(moment, version), version);
                ELSIF latest.id IS NOT NULL AND NOT (removes AND target.is_current) THEN
                    demoted := demoted || latest.id;
                END IF;
                default_mode := CASE WHEN NOT request ? 'skips_default_retention' THEN state.default_lock_mode END;
                default_until := CASE WHEN default_mode IS NOT NULL THEN default_retention_end(
                    CASE WHEN request ? 'created' THEN clock_timestamp() ELSE least(moment, clock_timestamp()) END,
                    state.default_lock_days, state.default_lock_years
                ) END;
                IF request ? 'shared' THEN
                    PERFORM count_blob_references(bucket, shared, 1);
                ELSIF request ? 'upload' THEN
                    PERFORM count_blob_references(bucket, finish_upload(
                        request -> 'upload', row_id, CASE WHEN bucket_versioning <> 0 THEN version END, moment
                    ), -1);
                END IF;
            END IF;
        END;
        RETURN NEXT;
    END LOOP;

    IF demoted IS NOT NULL THEN
        UPDATE object_version SET is_current = false WHERE id = ANY (demoted);
    END IF;
    IF removed IS NOT NULL THEN
        PERFORM remove_versions(bucket_id, array_agg(id)) FROM unnest(removed_buckets, removed) AS r (bucket_id, id)
        GROUP BY bucket_id ORDER BY bucket_id;
    END IF;
    IF uncovered_keys IS NOT NULL THEN
        UPDATE object_version SET is_current = true WHERE id = ANY (ARRAY(
            SELECT (
                SELECT id FROM object_version WHERE bucket_id = u.bucket_id AND key = u.key AND NOT is_current
                ORDER BY id DESC LIMIT 1
            )
            FROM unnest(uncovered_buckets, uncovered_keys) AS u (bucket_id, key)
        ));
    END IF;
END $$;

CREATE OR REPLACE FUNCTION request_refusal(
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
"""


class Migration(migrations.Migration):
    dependencies = [("metadata", "0059_closed_keys")]

    operations = [migrations.RunSQL([FUNCTIONS], migrations.RunSQL.noop)]
