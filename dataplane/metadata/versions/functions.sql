-- This is the current source of what the migrations install. To change it, see docs/develop/layout.md.
--
-- Each statement in these functions takes a new snapshot, so a read after a lock sees what the lock's last holder did.
-- change_requests.py builds the requests, and refusals.py turns a refusal into an error. A bucket's versioning is
-- 0 (never enabled), 1 (enabled) or 2 (suspended).

-- Locks and returns the named version, or the current one if `named` is NULL. All fields are NULL if there is none.
CREATE FUNCTION lock_version(bucket bigint, object_key text, named text) RETURNS record
    LANGUAGE plpgsql
    AS $$
DECLARE
    v record;
BEGIN
    SELECT id, version_id, is_current, delete_marker, etag, size, created, blob_id, part_count, retain_until,
        lock_mode, legal_hold
    INTO v FROM object_version
    WHERE bucket_id = bucket AND key = object_key AND is_current AND version_id = coalesce(named, version_id)
    FOR UPDATE;
    IF NOT FOUND AND named IS NOT NULL THEN
        SELECT id, version_id, is_current, delete_marker, etag, size, created, blob_id, part_count, retain_until,
            lock_mode, legal_hold
        INTO v FROM object_version
        WHERE bucket_id = bucket AND key = object_key AND version_id = named AND (version_id <> '' OR NOT is_current)
        FOR UPDATE;
    END IF;
    RETURN v;
END $$;

-- Returns whether a retention still applies to the caller. Only GOVERNANCE mode can be bypassed.
CREATE FUNCTION is_retained(retain_until timestamptz, lock_mode text, bypass_governance boolean) RETURNS boolean
    LANGUAGE sql
    AS $$
    SELECT (retain_until > clock_timestamp()) IS TRUE AND (bypass_governance AND lock_mode = 'GOVERNANCE') IS NOT TRUE
$$;

-- Returns the end of a default retention. It is rounded up to a second, so that a client that sends it back does not
-- shorten it. Years are added to the start of the month, which turns 29 February into 1 March.
CREATE FUNCTION default_retention_end(moment timestamptz, days integer, years integer) RETURNS timestamptz
    LANGUAGE plpgsql
    AS $$
DECLARE
    rounded timestamp := date_trunc('second', moment AT TIME ZONE 'UTC' + interval '999999 microseconds');
    month_start timestamp := date_trunc('month', rounded);
BEGIN
    RETURN (month_start + make_interval(years => coalesce(years, 0), days => coalesce(days, 0))
        + (rounded - month_start)) AT TIME ZONE 'UTC';
END $$;

-- Returns the first eleven characters of a version ID, which encode its time (see version_ids.py).
CREATE FUNCTION version_id_prefix(created timestamptz) RETURNS text
    LANGUAGE plpgsql
    AS $$
DECLARE
    microseconds bigint := extract(epoch FROM created) * 1000000;
    prefix text := '';
BEGIN
    FOR shift IN REVERSE 50..0 BY 5 LOOP
        prefix := prefix || substr('0123456789abcdefghijklmnopqrstuv', ((microseconds >> shift) & 31)::integer + 1, 1);
    END LOOP;
    RETURN prefix;
END $$;

-- Returns the time that orders a version among those of its key. It is the time in the version's ID, which is later
-- than its date if the version follows one from a clock that was ahead. Null and foreign IDs have no time.
CREATE FUNCTION version_position(created timestamptz, version_id text) RETURNS timestamptz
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

-- Returns an ID for a version of the date `moment`, which sorts after all versions of the key.
CREATE FUNCTION next_version_id(bucket bigint, object_key text, latest record, moment timestamptz, suffix text)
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

-- Locks the blobs that a copy will share and release, and returns whether all shared ones are still referenced.
-- Without the order, two copies that each share what the other releases would deadlock.
CREATE FUNCTION lock_shared_blobs(shared uuid[], released uuid[]) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM FROM blob WHERE id = ANY (shared || released) ORDER BY id FOR NO KEY UPDATE;
    RETURN (SELECT count(*) FROM blob WHERE id = ANY (shared) AND refs > 0)
        = (SELECT count(DISTINCT id) FROM unnest(shared) AS id);
END $$;

-- Adds `step` references for each occurrence of a blob, and queues the deletion of the blobs that have none left.
-- A blob that is held for the snapshots has a task already. Its grace period then begins again.
CREATE FUNCTION count_blob_references(bucket bigint, ids uuid[], step integer) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    repeated jsonb;
BEGIN
    ids := array_remove(ids, NULL);
    IF coalesce(cardinality(ids), 0) = 0 THEN
        RETURN;
    ELSIF cardinality(ids) > 1 THEN
        PERFORM FROM blob WHERE id = ANY (ids) ORDER BY id FOR NO KEY UPDATE;
        SELECT jsonb_object_agg(id, times) INTO repeated
        FROM (SELECT id, count(*) AS times FROM unnest(ids) AS id GROUP BY id HAVING count(*) > 1) counts;
    END IF;
    WITH counted AS (
        UPDATE blob SET refs = refs + step * coalesce((repeated ->> id::text)::integer, 1) WHERE id = ANY (ids)
        RETURNING id, refs
    )
    INSERT INTO task AS t (kind, payload, key)
    SELECT 'DeleteObject', jsonb_build_object('blob_id', id, 'bucket', bucket), id::text FROM counted WHERE refs = 0
    ON CONFLICT (kind, key) WHERE NOT dead AND key IS NOT NULL DO UPDATE
    SET changed = t.changed + 1, created = excluded.created,
        due = CASE WHEN t.holder IS NULL THEN excluded.due ELSE t.due END;
END $$;

-- Deletes locked versions of a bucket, and releases their blobs.
CREATE FUNCTION remove_versions(bucket bigint, row_ids bigint[]) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    released uuid[];
    in_parts bigint[];
BEGIN
    WITH gone AS (DELETE FROM object_version WHERE id = ANY (row_ids) RETURNING id, blob_id, part_count)
    SELECT array_agg(blob_id), array_agg(id) FILTER (WHERE part_count > 0) INTO released, in_parts FROM gone;
    -- The parts need a later statement, because the trigger warehouse_delete reads them.
    IF in_parts IS NOT NULL THEN
        WITH gone AS (DELETE FROM version_part WHERE version_row_id = ANY (in_parts) RETURNING blob_id)
        SELECT released || array_agg(blob_id) INTO released FROM gone;
    END IF;
    PERFORM count_blob_references(bucket, released, -1);
END $$;

-- Moves what refers to a version by its row ID: its parts, its awaited events (awaited_moves.py), and its entry among
-- the lost versions (lost_versions.py).
CREATE FUNCTION change_row_id(old_id bigint, new_id bigint) RETURNS void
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

-- Gives new row IDs to the versions that are newer than a late arrival, because row IDs order the versions of a key.
CREATE FUNCTION renumber_newer_versions(bucket bigint, object_key text, moment timestamptz, named text) RETURNS void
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

-- Checks that an import replaces and hides only the versions that the importer has seen.
CREATE FUNCTION import_refusal(request jsonb, versioning integer, latest record, target record, is_latest boolean)
    RETURNS text
    LANGUAGE plpgsql
    AS $$
DECLARE
    seen jsonb := request -> 'import';
BEGIN
    RETURN CASE
        WHEN versioning = 0 AND (request ? 'delete' OR request ->> 'version_id' <> '')
            THEN 'unless the bucket has versioning'
        WHEN (date_trunc('second', target.created), target.etag)
            IS DISTINCT FROM ((seen #>> '{replaces,modified}')::timestamptz, seen #>> '{replaces,etag}')
            THEN 'unless the version is as the import last saw it'
        WHEN target.created > (request ->> 'created')::timestamptz
            THEN 'unless the imported version is not older than the one that it replaces'
        WHEN is_latest AND seen ? 'is_noncurrent' THEN 'unless a newer version exists'
        WHEN is_latest AND latest.id IS DISTINCT FROM target.id AND (date_trunc('second', latest.created), latest.etag)
            IS DISTINCT FROM ((seen #>> '{current,modified}')::timestamptz, seen #>> '{current,etag}')
            THEN 'unless the current version is as the import last saw it'
    END;
END $$;

-- Checks a version whose ID and time were chosen beforehand: an import, a replica, or a copy with an announced ID.
CREATE FUNCTION placement_refusal(request jsonb, versioning integer, latest record, target record, is_latest boolean)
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

-- Checks the rules of a delete that removes `target` for good.
CREATE FUNCTION removal_refusal(bucket bigint, object_key text, request jsonb, target record) RETURNS text
    LANGUAGE plpgsql
    AS $$
BEGIN
    RETURN coalesce(request_refusal(bucket, object_key, request, target, true, NULL), CASE
        WHEN target.legal_hold OR is_retained(target.retain_until, target.lock_mode, request ? 'bypass_governance')
            THEN 'locked'
    END);
END $$;

-- Checks the rules of a put or a new delete marker. `removes` says whether it replaces `target`. A refused request
-- must have written nothing, so the token is saved last.
CREATE FUNCTION write_refusal(
    bucket bigint, object_key text, request jsonb, versioning integer, latest record, target record, removes boolean,
    version text, moment timestamptz, is_latest boolean
) RETURNS text
    LANGUAGE plpgsql
    AS $$
DECLARE
    refusal text;
    begun timestamptz;
BEGIN
    IF request ? 'upload' THEN
        SELECT * INTO refusal, begun FROM lock_completion(bucket, object_key, request -> 'upload');
    END IF;
    IF refusal IS NULL AND request ?| '{guards,conditions,needs_object,payload}' THEN
        refusal := request_refusal(bucket, object_key, request, latest, false, begun);
    END IF;
    IF refusal IS NULL AND request ? 'version_id' THEN
        refusal := placement_refusal(request, versioning, latest, target, is_latest);
    END IF;
    IF refusal IS NULL AND removes AND (target.legal_hold OR is_retained(target.retain_until, target.lock_mode, false))
    THEN
        refusal := 'locked';
    END IF;
    IF refusal IS NULL AND request ? 'shared' THEN
        IF NOT lock_shared_blobs(
            ARRAY(SELECT jsonb_array_elements_text(request -> 'shared')::uuid),
            CASE WHEN removes THEN
                target.blob_id || ARRAY(SELECT blob_id FROM version_part WHERE version_row_id = target.id)
            END
        ) THEN
            refusal := 'source released';
        END IF;
    END IF;
    IF refusal IS NULL AND request ? 'receipt' THEN
        refusal := save_put_token(
            bucket, object_key, request -> 'receipt', CASE WHEN versioning <> 0 THEN version END, moment
        );
    END IF;
    RETURN refusal;
END $$;

-- Gives a new version the blobs that it shares with the source of a copy, or the parts of its upload.
CREATE FUNCTION adopt_blobs(bucket bigint, request jsonb, row_id bigint, version text, moment timestamptz) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF request ? 'shared' THEN
        PERFORM count_blob_references(bucket, ARRAY(SELECT jsonb_array_elements_text(request -> 'shared')::uuid), 1);
    ELSE
        PERFORM count_blob_references(bucket, finish_upload(request -> 'upload', row_id, version, moment), -1);
    END IF;
END $$;

-- Deletes the versions that a batch has removed. Each key that lost its current version gets its newest one instead.
CREATE FUNCTION finish_removals(buckets bigint[], row_ids bigint[], uncovered_buckets bigint[], uncovered_keys text[])
    RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM remove_versions(bucket_id, array_agg(id)) FROM unnest(buckets, row_ids) AS r (bucket_id, id)
    GROUP BY bucket_id ORDER BY bucket_id;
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

-- Decides a batch of puts and deletes, which must be sorted by bucket and key, and returns one row for each.
--
-- For those without a refusal, it removes or demotes the old versions. The calling statement must insert a version for
-- each `row_id`, and write the journal. A key may occur more than once only to remove distinct versions by their IDs.
-- `moment` and `is_latest` mean nothing in a row without a `row_id`.
--
-- In a batch that unrelated clients share, every request has `is_deferrable`. One that would delay the others is then
-- deferred: its key is locked, it releases many parts, or it renumbers versions.
CREATE FUNCTION change_keys(requests jsonb) RETURNS TABLE (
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
    is_removal boolean;
    removes boolean;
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
            IF latest.version_id <> version THEN
                target := lock_version(bucket, object_key, version);
            END IF;
            removes := version IS NOT NULL AND target.id IS NOT NULL;
            found_marker := CASE WHEN is_removal THEN target.delete_marker ELSE latest.delete_marker END;

            -- Choose the new version's time and position. A function for this would cost each put 2 %.
            IF NOT is_removal THEN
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
                    version := coalesce(
                        version, next_version_id(bucket, object_key, latest, moment, request ->> 'id_suffix')
                    );
                END IF;
                -- The ID of a replica or an announced copy may be ahead of the clock only to keep the order.
                IF moment > clock_timestamp() + max_lead AND NOT request ? 'import' THEN
                    moment := clock_timestamp();
                END IF;
            END IF;

            IF is_deferrable AND (
                (removes AND target.part_count > max_deferrable_parts) OR NOT (is_removal OR is_latest)
            ) THEN
                refusal := 'deferred';
            ELSIF is_removal THEN
                refusal := removal_refusal(bucket, object_key, request, target);
            ELSIF request ?| '{upload,version_id,shared,receipt}'
                OR (removes AND (target.legal_hold OR target.retain_until IS NOT NULL))
            THEN
                refusal := write_refusal(
                    bucket, object_key, request, bucket_versioning, latest, target, removes, version, moment, is_latest
                );
            ELSIF request ?| '{guards,conditions,needs_object,payload}' THEN  -- No other rule of write_refusal applies.
                refusal := request_refusal(bucket, object_key, request, latest, false, NULL);
            END IF;
            IF refusal IS NOT NULL THEN
                version := CASE WHEN refusal = 'payload' THEN latest.version_id ELSE version END;
                EXIT attempt;
            END IF;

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
                IF request ?| '{shared,upload}' THEN
                    PERFORM adopt_blobs(
                        bucket, request, row_id, CASE WHEN bucket_versioning <> 0 THEN version END, moment
                    );
                END IF;
            END IF;
        END;
        RETURN NEXT;
    END LOOP;

    IF demoted IS NOT NULL THEN
        UPDATE object_version SET is_current = false WHERE id = ANY (demoted);
    END IF;
    IF removed IS NOT NULL THEN
        PERFORM finish_removals(removed_buckets, removed, uncovered_buckets, uncovered_keys);
    END IF;
END $$;

-- Moves an object of an unversioned bucket to another key. If it returns a `change`, the calling statement must write
-- the journal. The source must still be the version against which the rename was authorized.
CREATE FUNCTION rename_key(
    bucket bigint, old_key text, new_key text, request jsonb,
    OUT refusal text, OUT removed_size bigint, OUT removed_etag text, OUT removed_time timestamptz, OUT change bigint,
    OUT size bigint, OUT etag text, OUT content_type text, OUT headers jsonb, OUT user_metadata jsonb,
    OUT storage_class text
)
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
DECLARE
    accepted jsonb := request -> 'accepted';
    client_token text := request ->> 'token';
    bucket_versioning integer;
    source record;
    target record;
BEGIN
    PERFORM pg_advisory_xact_lock(id) FROM (
        SELECT hashtextextended(unnest(ARRAY[old_key, new_key]), bucket) AS id ORDER BY 1
    ) locks;
    SELECT versioning INTO bucket_versioning FROM bucket_state WHERE bucket_id = bucket AND NOT deleted FOR KEY SHARE;
    -- Every writer locks rows in the order of their keys.
    PERFORM lock_version(bucket, new_key, NULL) WHERE new_key COLLATE "C" < old_key;
    source := lock_version(bucket, old_key, NULL);
    target := lock_version(bucket, new_key, NULL);
    removed_size := target.size;
    removed_etag := target.etag;
    removed_time := target.created;
    refusal := CASE
        WHEN bucket_versioning IS NULL THEN 'no bucket'
        WHEN bucket_versioning <> 0 THEN 'versioned'
        WHEN EXISTS (SELECT FROM rename_token WHERE bucket_id = bucket AND token = client_token) THEN 'token used'
        WHEN source.id IS NULL THEN 'absent'
        WHEN (source.id, source.created) <> ((request -> 'row_id')::bigint, (request ->> 'created')::timestamptz)
            THEN 'replaced'
        WHEN accepted = 'null' OR (accepted IS NOT NULL AND (target.etag, target.created)
            IS DISTINCT FROM (accepted ->> 'etag', (accepted ->> 'created')::timestamptz)) THEN 'other destination'
        WHEN old_key = new_key THEN NULL
        WHEN is_payload_referenced(bucket, request -> 'source_payload') THEN 'source payload'
        WHEN target.id IS NOT NULL AND is_payload_referenced(bucket, request -> 'payload') THEN 'payload'
    END;
    IF refusal IS NULL AND client_token <> '' THEN
        refusal := save_rename_token(bucket, request);
    END IF;
    IF refusal IS NULL AND old_key <> new_key THEN
        PERFORM remove_versions(bucket, ARRAY[target.id]);
        UPDATE object_version o SET key = new_key, seal = (request ->> 'seal')::jsonb, change = nextval('journal_id_seq')
        WHERE id = source.id
        RETURNING o.change, o.size, o.etag, o.content_type, o.headers, o.user_metadata, o.storage_class
        INTO change, size, etag, content_type, headers, user_metadata, storage_class;
    END IF;
END $$;
