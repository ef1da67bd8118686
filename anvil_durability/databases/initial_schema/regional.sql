-- Generated from the migrations by `make schema`. Do not edit.
SET LOCAL check_function_bodies = false;
CREATE EXTENSION IF NOT EXISTS vector WITH SCHEMA public;
CREATE FUNCTION public.abort_upload(bucket bigint, named text) RETURNS boolean
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
DECLARE
    upload_row bigint := lock_open_upload(bucket, named);
    released uuid[];
BEGIN
    WITH gone AS (DELETE FROM upload_part WHERE upload_row_id = upload_row RETURNING blob_id)
    SELECT array_agg(blob_id) INTO released FROM gone;
    PERFORM count_blob_references(bucket, released, -1);
    DELETE FROM upload WHERE id = upload_row;
    RETURN FOUND;
END $$;
CREATE FUNCTION public.adopt_blobs(bucket bigint, request jsonb, row_id bigint, version text, moment timestamp with time zone) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF request ? 'shared' THEN
        PERFORM count_blob_references(bucket, ARRAY(SELECT jsonb_array_elements_text(request -> 'shared')::uuid), 1);
    ELSE
        PERFORM count_blob_references(bucket, finish_upload(request -> 'upload', row_id, version, moment), -1);
    END IF;
END $$;
CREATE FUNCTION public.await_transition() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    INSERT INTO task (kind, payload, key, due)
    SELECT 'ReportMove', jsonb_build_object('row_id', NEW.id, 'event', 7, 'bucket', NEW.bucket_id), NEW.id || '/7',
        clock_timestamp() + CASE WHEN NEW.size <= 1024 THEN interval '0' ELSE interval '1 hour' END
    FROM tier WHERE name = NEW.storage_class
    ON CONFLICT DO NOTHING;
    RETURN NULL;
END $$;
CREATE FUNCTION public.blob_store_keys(uuid, smallint[]) RETURNS bigint[]
    LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
    AS $_$
    SELECT ARRAY(SELECT (('x' || left($1::text, 8))::bit(32)::bigint << 16) + store FROM unnest($2) AS store)
$_$;
CREATE FUNCTION public.change_keys(requests jsonb) RETURNS TABLE(place integer, bucket bigint, object_key text, refusal text, bucket_versioning integer, row_id bigint, version text, moment timestamp with time zone, is_latest boolean, default_mode text, default_until timestamp with time zone, removed_size bigint, removed_etag text, found_marker boolean)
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
CREATE FUNCTION public.change_row_id(old_id bigint, new_id bigint) RETURNS void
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
CREATE FUNCTION public.class_count() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    INSERT INTO class_change (bucket_id, storage_class, bytes)
    SELECT OLD.bucket_id, OLD.storage_class, -OLD.size WHERE OLD.storage_class IS NOT NULL
    UNION ALL SELECT NEW.bucket_id, NEW.storage_class, NEW.size WHERE NEW.storage_class IS NOT NULL;
    RETURN NULL;
END $$;
CREATE FUNCTION public.class_queue_blobs(ids uuid[], is_restore boolean) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    SET enable_seqscan TO 'off'
    AS $$
BEGIN
    INSERT INTO task AS t (kind, payload, key, priority)
    SELECT 'PlaceBlob', jsonb_strip_nulls(jsonb_build_object('blob_id', b.id, 'bucket', coalesce(
        (SELECT bucket_id FROM pack WHERE id = b.id),
        (SELECT bucket_id FROM object_version WHERE id = (
            SELECT max(version_row_id) FROM blob_user WHERE blob_id = b.id
        ))
    ))), b.id::text, CASE WHEN is_restore THEN -1 ELSE 0 END
    FROM unnest(ids) AS b (id) GROUP BY b.id ORDER BY b.id
    ON CONFLICT (kind, key) WHERE NOT dead AND key IS NOT NULL DO UPDATE
    SET changed = t.changed + 1, priority = least(t.priority, excluded.priority),
        due = CASE WHEN t.holder IS NULL THEN least(t.due, excluded.due) ELSE t.due END;
END $$;
CREATE FUNCTION public.class_track() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    SET enable_seqscan TO 'off'
    AS $$
BEGIN
    IF TG_TABLE_NAME = 'blob' THEN
        PERFORM class_queue_blobs(ARRAY[OLD.id], false);
    ELSE
        PERFORM class_track_row(NEW.id);
    END IF;
    RETURN NULL;
END $$;
CREATE FUNCTION public.class_track_row(row_id bigint) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    SET enable_seqscan TO 'off'
    AS $$
DECLARE
    v record;
    ids uuid[];
BEGIN
    SELECT bucket_id, size, compressed_size, blob_id, pack_id, restored_until, body IS NOT NULL AS is_inline,
        coalesce(storage_class, 'STANDARD') AS class
    INTO v FROM object_version WHERE id = row_id FOR SHARE;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    DELETE FROM staged_version WHERE version_row_id = row_id;
    IF v.pack_id IS NOT NULL AND v.class = (SELECT storage_class FROM pack WHERE id = v.pack_id) THEN
        INSERT INTO blob_user (blob_id, version_row_id, part_number)
        SELECT v.pack_id, 0, 0 UNION ALL SELECT v.pack_id, row_id, 0 WHERE v.restored_until > now()
        ON CONFLICT DO NOTHING;
        PERFORM class_queue_blobs(ARRAY[v.pack_id], v.restored_until > now());
        RETURN;
    END IF;
    IF v.size > 1024 AND v.size <= 1048576 AND (v.is_inline OR coalesce(v.blob_id, v.pack_id) IS NOT NULL) THEN
        INSERT INTO staged_version (version_row_id, bucket_id, size, is_inline, storage_class)
        SELECT row_id, v.bucket_id, greatest(coalesce(v.compressed_size, v.size), 1024), v.is_inline, v.class
        FROM pack_state WHERE id = 1
        ON CONFLICT DO NOTHING;
    END IF;
    WITH used AS (
        SELECT v.blob_id, 0 AS number WHERE v.blob_id IS NOT NULL
        UNION ALL SELECT blob_id, number FROM version_part WHERE version_row_id = row_id
    ), hinted AS (
        INSERT INTO blob_user (blob_id, version_row_id, part_number)
        SELECT blob_id, row_id, number FROM used WHERE v.class <> 'STANDARD' ON CONFLICT DO NOTHING
    )
    SELECT array_agg(blob_id) INTO ids FROM used;
    PERFORM class_queue_blobs(ids, v.restored_until > now());
END $$;
CREATE FUNCTION public.count_blob_references(bucket bigint, ids uuid[], step integer) RETURNS void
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
CREATE FUNCTION public.default_retention_end(moment timestamp with time zone, days integer, years integer) RETURNS timestamp with time zone
    LANGUAGE plpgsql
    AS $$
DECLARE
    rounded timestamp := date_trunc('second', moment AT TIME ZONE 'UTC' + interval '999999 microseconds');
    month_start timestamp := date_trunc('month', rounded);
BEGIN
    RETURN (month_start + make_interval(years => coalesce(years, 0), days => coalesce(days, 0))
        + (rounded - month_start)) AT TIME ZONE 'UTC';
END $$;
CREATE FUNCTION public.finish_removals(buckets bigint[], row_ids bigint[], uncovered_buckets bigint[], uncovered_keys text[]) RETURNS void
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
CREATE FUNCTION public.finish_upload(completion jsonb, version_row bigint, version text, moment timestamp with time zone) RETURNS uuid[]
    LANGUAGE plpgsql
    AS $$
DECLARE
    listed jsonb := completion -> 'parts';
    upload_row bigint;
    unused uuid[];
BEGIN
    UPDATE upload SET completed = moment, result_version_id = version, result_etag = completion ->> 'etag'
    WHERE upload_id = completion ->> 'id' RETURNING id INTO upload_row;
    WITH gone AS (DELETE FROM upload_part WHERE upload_row_id = upload_row RETURNING *)
    , moved AS (
        INSERT INTO version_part (
            version_row_id, number, size, etag, checksum_algorithm, checksum_value, checksum_type, blob_id, created, start
        )
        SELECT version_row, number, size, etag, checksum_algorithm, checksum_value, checksum_type, blob_id, created,
            sum(size) OVER (ORDER BY number ROWS UNBOUNDED PRECEDING) - size
        FROM gone WHERE listed ? number::text
    )
    SELECT array_agg(blob_id) INTO unused FROM gone WHERE NOT listed ? number::text;
    RETURN unused;
END $$;
CREATE FUNCTION public.follow_version(bucket bigint, object_key text, named text, fields jsonb, parts jsonb, content bytea) RETURNS boolean
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
DECLARE
    v object_version := jsonb_populate_record(NULL::object_version, coalesce(fields, '{}'));
    blobs uuid[] := array_remove(v.blob_id || ARRAY(SELECT (jsonb_array_elements(parts) ->> 'blob_id')::uuid), NULL);
    old record := lock_version(bucket, object_key, named);
    latest record;
BEGIN
    IF v.pack_id IS NOT NULL THEN
        UPDATE pack SET live_bytes = live_bytes + greatest(coalesce(v.compressed_size, v.size), 1024),
            idle_since = clock_timestamp()
        WHERE id = v.pack_id;
        IF NOT FOUND THEN
            RETURN false;
        END IF;
    ELSIF blobs <> '{}' AND NOT lock_shared_blobs(blobs, ARRAY[old.blob_id]) THEN
        RETURN false;
    END IF;
    PERFORM count_blob_references(bucket, blobs, 1);
    IF old.id IS NOT NULL THEN
        PERFORM finish_removals(
            ARRAY[bucket], ARRAY[old.id], ARRAY[bucket], CASE WHEN old.is_current THEN ARRAY[object_key] END
        );
    ELSIF fields IS NULL THEN
        RETURN true;
    END IF;
    v.change := nextval('journal_id_seq');
    IF fields IS NOT NULL THEN
        latest := lock_version(bucket, object_key, NULL);
        v.id := nextval('object_version_id_seq');
        v.bucket_id := bucket;
        v.key := object_key;
        v.version_id := named;
        v.body := content;
        v.is_current := latest.id IS NULL
            OR (version_position(latest.created, latest.version_id), latest.version_id COLLATE "C")
                < (version_position(v.created, named), named);
        IF v.is_current THEN
            UPDATE object_version SET is_current = false WHERE id = latest.id;
        ELSE
            PERFORM renumber_newer_versions(bucket, object_key, version_position(v.created, named), named);
        END IF;
        INSERT INTO object_version SELECT v.*;
        INSERT INTO version_part
        SELECT p.* FROM jsonb_array_elements(parts) AS part,
            jsonb_populate_record(NULL::version_part, part || jsonb_build_object('version_row_id', v.id)) AS p;
    END IF;
    INSERT INTO journal (id, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id, etag, details)
    VALUES (
        v.change, bucket, coalesce(v.size, old.size), coalesce(v.size, 0) - coalesce(old.size, 0),
        (fields IS NOT NULL)::integer - (old.id IS NOT NULL)::integer,
        CASE WHEN fields IS NULL THEN 3 WHEN v.delete_marker THEN 4 ELSE 1 END, object_key, named,
        coalesce(v.etag, old.etag), '{"followed": true}'
    );
    RETURN true;
END $$;
CREATE FUNCTION public.guard_refusal(bucket bigint, object_key text, guards jsonb, v record) RETURNS text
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
CREATE FUNCTION public.hold_fence(bucket bigint, lease text, fence bigint) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM pg_advisory_xact_lock_shared(hashtextextended(lease, -bucket));
    PERFORM FROM user_lease WHERE bucket_id = bucket AND name = lease AND token = fence AND expires > clock_timestamp();
    RETURN FOUND;
END $$;
CREATE FUNCTION public.hold_for_snapshots(ids uuid[]) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    SET enable_seqscan TO 'off'
    AS $$
BEGIN
    INSERT INTO task AS t (kind, payload, key, priority)
    SELECT 'DeleteObject', jsonb_build_object(
        'blob_id', id, 'in_use', ARRAY[extract(epoch FROM created), extract(epoch FROM clock_timestamp())]
    ), id::text, 1
    FROM blob WHERE id = ANY (ids) ORDER BY id
    ON CONFLICT (kind, key) WHERE NOT dead AND key IS NOT NULL DO UPDATE
    SET payload = excluded.payload, priority = excluded.priority, changed = t.changed + 1;
END $$;
CREATE FUNCTION public.import_refusal(request jsonb, versioning integer, latest record, target record, is_latest boolean) RETURNS text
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
CREATE FUNCTION public.install_standby_trigger() RETURNS boolean
    LANGUAGE plpgsql
    AS $_$
DECLARE
    wanted record;
BEGIN
    SELECT * INTO wanted FROM (VALUES
        ('object_version', 'INSERT OR DELETE OR UPDATE OF change, replication, replication_state', $a$'version'$a$),
        ('upload', 'INSERT OR DELETE OR UPDATE OF completed', $a$'upload'$a$),
        ('upload_part', 'INSERT', $a$'part'$a$),
        ('user_lease', 'INSERT OR DELETE OR UPDATE', $a$'user_lease', 'name'$a$),
        ('put_token', 'INSERT OR DELETE OR UPDATE', $a$'put_token', 'token'$a$),
        ('rename_token', 'INSERT OR DELETE OR UPDATE', $a$'rename_token', 'token'$a$),
        ('bucket_state', 'UPDATE OF versioning, object_lock, default_lock_mode', $a$'settings'$a$),
        ('text_index', 'INSERT OR DELETE OR UPDATE OF definition, fields, language', $a$'settings'$a$),
        ('iceberg_namespace', 'INSERT', $a$'Iceberg tables'$a$),
        ('personaldb_group', 'INSERT', $a$'PersonalDB'$a$)
    ) AS t (name, events, arguments)
    WHERE NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = t.name::regclass AND tgname = 'standby') LIMIT 1;
    IF wanted.name IS NOT NULL THEN
        EXECUTE format(
            'CREATE OR REPLACE TRIGGER standby AFTER %s ON %I FOR EACH ROW EXECUTE FUNCTION track_standby_change(%s)',
            wanted.events, wanted.name, wanted.arguments
        );
    END IF;
    RETURN wanted.name IS NOT NULL;
END $_$;
CREATE FUNCTION public.is_payload_referenced(bucket bigint, wanted jsonb) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM FROM personaldb_group g JOIN personaldb_entry e ON e.group_id = g.id
    WHERE g.bucket_id = bucket AND g.name = wanted ->> 'group'
        AND e.payload IS NULL AND strpos(e.statement, wanted ->> 'reference') > 0
    LIMIT 1;
    RETURN FOUND;
END $$;
CREATE FUNCTION public.is_retained(retain_until timestamp with time zone, lock_mode text, bypass_governance boolean) RETURNS boolean
    LANGUAGE sql
    AS $$
    SELECT (retain_until > clock_timestamp()) IS TRUE AND (bypass_governance AND lock_mode = 'GOVERNANCE') IS NOT TRUE
$$;
CREATE FUNCTION public.journal_timeline() RETURNS text
    LANGUAGE plpgsql
    AS $$
BEGIN
    RETURN (SELECT timeline_id FROM pg_control_checkpoint());
EXCEPTION WHEN OTHERS THEN
    RETURN extract(epoch FROM pg_postmaster_start_time());
END $$;
CREATE FUNCTION public.lock_completion(bucket bigint, object_key text, completion jsonb, OUT refusal text, OUT begun timestamp with time zone) RETURNS record
    LANGUAGE plpgsql
    AS $$
DECLARE
    upload_row bigint := lock_open_upload(bucket, completion ->> 'id');
BEGIN
    SELECT created INTO begun FROM upload WHERE id = upload_row AND key = object_key;
    IF NOT FOUND OR completion -> 'parts' = '{}' THEN
        refusal := 'no upload';
        RETURN;
    END IF;
    SELECT 'no part ' || listed.key INTO refusal FROM jsonb_each_text(completion -> 'parts') listed
    WHERE listed.value::uuid IS DISTINCT FROM (
        SELECT blob_id FROM upload_part WHERE upload_row_id = upload_row AND number = listed.key::integer
    )
    LIMIT 1;
END $$;
CREATE FUNCTION public.lock_open_upload(bucket bigint, named text) RETURNS bigint
    LANGUAGE plpgsql
    AS $$
BEGIN
    RETURN (
        SELECT CASE WHEN completed IS NULL THEN id END FROM upload WHERE upload_id = named AND bucket_id = bucket
        FOR UPDATE
    );
END $$;
CREATE FUNCTION public.lock_shared_blobs(shared uuid[], released uuid[]) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM FROM blob WHERE id = ANY (shared || released) ORDER BY id FOR NO KEY UPDATE;
    RETURN (SELECT count(*) FROM blob WHERE id = ANY (shared) AND refs > 0)
        = (SELECT count(DISTINCT id) FROM unnest(shared) AS id);
END $$;
CREATE FUNCTION public.lock_version(bucket bigint, object_key text, named text) RETURNS record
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
CREATE FUNCTION public.next_version_id(bucket bigint, object_key text, latest record, moment timestamp with time zone, suffix text) RETURNS text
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
CREATE FUNCTION public.pack_track_version() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    SET enable_seqscan TO 'off'
    AS $$
BEGIN
    IF OLD.pack_id IS NOT NULL AND OLD.pack_id IS DISTINCT FROM NEW.pack_id THEN
        INSERT INTO pack_garbage (pack_id, size) VALUES (OLD.pack_id, greatest(coalesce(OLD.compressed_size, OLD.size), 1024));
    ELSIF OLD.size > 1024 AND OLD.size <= 1048576 AND (OLD.body IS NOT NULL OR OLD.blob_id IS NOT NULL) THEN
        DELETE FROM staged_version WHERE version_row_id = OLD.id;
    END IF;
    IF NEW.size > 1024 AND NEW.size <= 1048576 AND (NEW.body IS NOT NULL OR NEW.blob_id IS NOT NULL) THEN
        INSERT INTO staged_version (version_row_id, bucket_id, size, is_inline, storage_class)
        SELECT NEW.id, NEW.bucket_id, greatest(coalesce(NEW.compressed_size, NEW.size), 1024), NEW.body IS NOT NULL, coalesce(NEW.storage_class, 'STANDARD')
        FROM pack_state WHERE id = 1
        ON CONFLICT DO NOTHING;
    END IF;
    IF coalesce(NEW.size - NEW.compressed_size, 0) <> coalesce(OLD.size - OLD.compressed_size, 0) THEN
        INSERT INTO compression_change (bucket_id, saved_bytes)
        VALUES (coalesce(NEW.bucket_id, OLD.bucket_id), coalesce(NEW.size - NEW.compressed_size, 0) - coalesce(OLD.size - OLD.compressed_size, 0));
    END IF;
    RETURN NULL;
END $$;
CREATE FUNCTION public.placement_refusal(request jsonb, versioning integer, latest record, target record, is_latest boolean) RETURNS text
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
CREATE FUNCTION public.put_upload_part(bucket bigint, named text, part jsonb, is_shared boolean, OUT refusal text, OUT moment timestamp with time zone) RETURNS record
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
DECLARE
    upload_row bigint := lock_open_upload(bucket, named);
    part_number integer := part ->> 'number';
    new_blob uuid := part ->> 'blob_id';
    old_blob uuid;
BEGIN
    IF upload_row IS NULL THEN
        refusal := 'no upload';
        RETURN;
    END IF;
    SELECT blob_id INTO old_blob FROM upload_part WHERE upload_row_id = upload_row AND number = part_number;
    IF is_shared THEN
        IF NOT lock_shared_blobs(ARRAY[new_blob], ARRAY[old_blob]) THEN
            refusal := 'source released';
            RETURN;
        END IF;
        PERFORM count_blob_references(bucket, ARRAY[new_blob], 1);
    END IF;
    IF old_blob IS NOT NULL THEN
        DELETE FROM upload_part WHERE upload_row_id = upload_row AND number = part_number;
        PERFORM count_blob_references(bucket, ARRAY[old_blob], -1);
    END IF;
    INSERT INTO upload_part (upload_row_id, number, size, etag, checksum_algorithm, checksum_value, checksum_type, blob_id)
    VALUES (upload_row, part_number, (part -> 'size')::bigint, part ->> 'etag', part ->> 'checksum_algorithm',
        part ->> 'checksum_value', part ->> 'checksum_type', new_blob)
    RETURNING created INTO moment;
END $$;
CREATE FUNCTION public.queue_standby_change(bucket bigint, item_kind text, item_key text, item_name text) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    INSERT INTO standby_change AS c (bucket_id, kind, key, name, revision)
    VALUES (bucket, item_kind, item_key, item_name, 1)
    ON CONFLICT (bucket_id, kind, key, name) DO UPDATE SET revision = c.revision + 1, retry_at = NULL;
END $$;
CREATE FUNCTION public.refuse_closed_key() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
DECLARE
    key_id text := right(NEW.seal ->> 'holder', 36);
BEGIN
    PERFORM pg_advisory_xact_lock_shared(hashtextextended('closed_key/' || key_id, 0));
    IF EXISTS (SELECT FROM closed_key WHERE id = key_id) THEN
        RAISE lock_not_available USING MESSAGE = format('the encryption key %s is being deleted', key_id);
    END IF;
    RETURN NULL;
END $$;
CREATE FUNCTION public.refuse_closed_tenant() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
DECLARE
    owner_id bigint;
BEGIN
    SELECT tenant_id INTO owner_id FROM bucket_state WHERE bucket_id = NEW.bucket_id FOR KEY SHARE;
    IF EXISTS (SELECT FROM closed_tenant WHERE tenant_id = owner_id AND ended IS NULL) THEN
        RAISE lock_not_available USING MESSAGE = format('the tenant %s is being purged', owner_id);
    END IF;
    RETURN NULL;
END $$;
CREATE FUNCTION public.removal_refusal(bucket bigint, object_key text, request jsonb, target record) RETURNS text
    LANGUAGE plpgsql
    AS $$
BEGIN
    RETURN coalesce(request_refusal(bucket, object_key, request, target, true, NULL), CASE
        WHEN target.legal_hold OR is_retained(target.retain_until, target.lock_mode, request ? 'bypass_governance')
            THEN 'locked'
    END);
END $$;
CREATE FUNCTION public.remove_versions(bucket bigint, row_ids bigint[]) RETURNS void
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
CREATE FUNCTION public.rename_key(bucket bigint, old_key text, new_key text, request jsonb, OUT refusal text, OUT removed_size bigint, OUT removed_etag text, OUT removed_time timestamp with time zone, OUT change bigint, OUT size bigint, OUT etag text, OUT content_type text, OUT headers jsonb, OUT user_metadata jsonb, OUT storage_class text) RETURNS record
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
CREATE FUNCTION public.renumber_newer_versions(bucket bigint, object_key text, moment timestamp with time zone, named text) RETURNS void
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
CREATE FUNCTION public.request_refusal(bucket bigint, object_key text, request jsonb, v record, is_removal boolean, begun timestamp with time zone) RETURNS text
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
CREATE FUNCTION public.save_put_token(bucket bigint, object_key text, receipt jsonb, version text, moment timestamp with time zone) RETURNS text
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
CREATE FUNCTION public.save_rename_token(bucket bigint, receipt jsonb) RETURNS text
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
CREATE FUNCTION public.track_standby_change() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    SET enable_seqscan TO 'off'
    AS $$
DECLARE
    kind CONSTANT text := TG_ARGV[0];
    bucket bigint;
    item_key text := '';
    item_name text := '';
    is_upkeep boolean := false;  -- Each region does this by itself, so it is never refused.
    pair record;
BEGIN
    IF current_setting('anvil.following', true) = 'on' THEN
        RETURN NULL;
    ELSIF kind = 'part' THEN
        SELECT bucket_id, upload_id, NEW.number INTO bucket, item_key, item_name FROM upload WHERE id = NEW.upload_row_id;
    ELSE
        bucket := coalesce(NEW.bucket_id, OLD.bucket_id);
    END IF;
    -- A change of the role waits for this lock. The next statement sees one that has come first.
    PERFORM FROM bucket_state WHERE bucket_id = bucket AND NOT deleted FOR KEY SHARE;
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    SELECT role, pairing, is_lasting, held_until, abandoned INTO pair FROM standby_pair WHERE bucket_id = bucket;
    IF NOT FOUND THEN
        RETURN NULL;
    ELSIF pair.role = 'serving' AND pair.pairing IS NULL THEN
        IF kind = 'version' AND TG_OP = 'DELETE' THEN
            PERFORM queue_standby_change(bucket, kind, OLD.key, OLD.version_id) WHERE OLD.created < pair.abandoned;
        END IF;
        RETURN NULL;
    ELSIF kind = 'version' THEN
        item_key := coalesce(NEW.key, OLD.key);
        item_name := coalesce(NEW.version_id, OLD.version_id);
        is_upkeep := NEW.change IS NOT DISTINCT FROM OLD.change;
    ELSIF kind = 'upload' THEN
        item_key := coalesce(NEW.key, OLD.key);
        item_name := coalesce(NEW.upload_id, OLD.upload_id);
        is_upkeep := OLD.completed IS NOT NULL;
    ELSIF kind IN ('user_lease', 'put_token', 'rename_token') THEN
        item_name := to_jsonb(coalesce(NEW, OLD)) ->> TG_ARGV[1];
        is_upkeep := TG_OP = 'DELETE';
    ELSIF kind NOT IN ('part', 'settings') THEN
        RAISE SQLSTATE '55A03' USING MESSAGE = format('%s cannot be used in it', kind);
    END IF;
    IF NOT is_upkeep AND (pair.role <> 'serving' OR pair.held_until > clock_timestamp()) THEN
        RAISE SQLSTATE '55A02' USING MESSAGE = format('the bucket %s is changing its region', bucket);
    ELSIF TG_TABLE_NAME = 'bucket_state' THEN
        IF pair.is_lasting AND NEW.versioning <> 1 THEN
            RAISE SQLSTATE '55A03' USING MESSAGE = 'its versioning cannot be suspended';
        END IF;
    END IF;
    IF pair.role = 'serving' THEN
        PERFORM queue_standby_change(bucket, kind, item_key, item_name);
        IF kind = 'version' THEN
            PERFORM queue_standby_change(bucket, kind, OLD.key, item_name) WHERE OLD.key <> NEW.key;
        END IF;
    END IF;
    RETURN NULL;
END $$;
CREATE FUNCTION public.update_version(bucket bigint, object_key text, named text, wanted jsonb, expected_time timestamp with time zone, bypass_governance boolean, OUT refusal text, OUT versioning integer, OUT version_id text, OUT created timestamp with time zone, OUT change bigint, OUT size bigint, OUT etag text, OUT content_type text, OUT headers jsonb, OUT user_metadata jsonb, OUT storage_class text) RETURNS record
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
CREATE FUNCTION public.vector_recount_usage() RETURNS void
    LANGUAGE sql
    SET search_path TO '$user', 'public'
    AS $$
    WITH counted AS MATERIALIZED (
        SELECT id, (
            SELECT coalesce(sum(4 * i.dimension + octet_length(key) + octet_length(metadata::text) + coalesce(octet_length(hidden::text), 0)), 0) FROM vector_item WHERE index_id = i.id
        ) - stored_bytes AS difference
        FROM vector_index i WHERE bucket_id IS NOT NULL ORDER BY difference
    )
    UPDATE vector_index i SET stored_bytes = stored_bytes + difference FROM counted WHERE i.id = counted.id
$$;
CREATE FUNCTION public.vector_track_usage() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    IF TG_OP <> 'DELETE' THEN
        UPDATE vector_index i SET stored_bytes = stored_bytes + (4 * d.vectors * i.dimension + d.text_bytes)
        FROM (SELECT index_id, count(*) AS vectors, sum(octet_length(key) + octet_length(metadata::text) + coalesce(octet_length(hidden::text), 0)) AS text_bytes FROM new_rows GROUP BY index_id) d
        WHERE i.id = d.index_id AND i.bucket_id IS NOT NULL;
    END IF;
    IF TG_OP <> 'INSERT' THEN
        UPDATE vector_index i SET stored_bytes = stored_bytes - (4 * d.vectors * i.dimension + d.text_bytes)
        FROM (SELECT index_id, count(*) AS vectors, sum(octet_length(key) + octet_length(metadata::text) + coalesce(octet_length(hidden::text), 0)) AS text_bytes FROM old_rows GROUP BY index_id) d
        WHERE i.id = d.index_id AND i.bucket_id IS NOT NULL;
    END IF;
    RETURN NULL;
END $$;
CREATE FUNCTION public.version_id_prefix(created timestamp with time zone) RETURNS text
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
CREATE FUNCTION public.version_position(created timestamp with time zone, version_id text) RETURNS timestamp with time zone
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
CREATE FUNCTION public.warehouse_track() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    SET enable_seqscan TO 'off'
    AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM iceberg_namespace WHERE bucket_id = OLD.bucket_id) THEN
        RETURN NULL;
    ELSIF TG_TABLE_NAME = 'pack' THEN
        PERFORM hold_for_snapshots(ARRAY[OLD.id]);
    ELSE
        PERFORM hold_for_snapshots(ARRAY(SELECT blob_id FROM version_part WHERE version_row_id = OLD.id) || OLD.blob_id);
    END IF;
    RETURN NULL;
END $$;
CREATE FUNCTION public.write_refusal(bucket bigint, object_key text, request jsonb, versioning integer, latest record, target record, removes boolean, version text, moment timestamp with time zone, is_latest boolean) RETURNS text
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
CREATE TABLE public.access_log (
    id bigint NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    due timestamp with time zone NOT NULL,
    taken timestamp with time zone,
    target_bucket text NOT NULL,
    prefix text NOT NULL,
    folders text NOT NULL,
    day text NOT NULL,
    source_bucket text NOT NULL,
    source_owner text NOT NULL,
    lines text NOT NULL
);
ALTER TABLE public.access_log ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.access_log_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.blob (
    id uuid NOT NULL,
    size bigint NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    segment_bytes integer NOT NULL,
    refs integer DEFAULT 1 NOT NULL,
    k smallint NOT NULL,
    m smallint NOT NULL,
    stores smallint[] NOT NULL,
    encryption_key_id text,
    wrapped_key bytea,
    content_hash bytea,
    coded_as uuid,
    wanted_profile text,
    original_size bigint,
    storage_class text,
    tier_copy_id uuid,
    tier_id bigint,
    chunk_bytes integer,
    CONSTRAINT blob_refs_not_negative CHECK ((refs >= 0))
);
CREATE TABLE public.blob_user (
    blob_id uuid NOT NULL,
    version_row_id bigint NOT NULL,
    part_number smallint NOT NULL
);
CREATE TABLE public.bucket_state (
    bucket_id bigint NOT NULL,
    epoch bigint DEFAULT 0 NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    versioning smallint DEFAULT 0 NOT NULL,
    object_lock boolean DEFAULT false NOT NULL,
    deleted boolean DEFAULT false NOT NULL,
    default_lock_days integer,
    default_lock_mode text,
    default_lock_years integer,
    name text,
    tenant_id bigint,
    tenant_name text
)
WITH (fillfactor='50');
CREATE TABLE public.bucket_usage (
    bucket_id bigint NOT NULL,
    versions bigint DEFAULT 0 NOT NULL,
    bytes bigint DEFAULT 0 NOT NULL,
    updated timestamp with time zone DEFAULT clock_timestamp() NOT NULL
);
CREATE TABLE public.class_change (
    id bigint NOT NULL,
    bucket_id bigint NOT NULL,
    bytes bigint NOT NULL,
    storage_class text NOT NULL
);
ALTER TABLE public.class_change ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.class_change_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.closed_key (
    id text NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL
);
CREATE TABLE public.closed_tenant (
    tenant_id bigint NOT NULL,
    is_deleting boolean DEFAULT false NOT NULL,
    emptied_up_to bigint DEFAULT 0 NOT NULL,
    ended timestamp with time zone
);
CREATE TABLE public.compression_change (
    id bigint NOT NULL,
    bucket_id bigint NOT NULL,
    saved_bytes bigint NOT NULL
);
ALTER TABLE public.compression_change ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.compression_change_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.compression_saving (
    bucket_id bigint NOT NULL,
    saved_bytes bigint NOT NULL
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
CREATE TABLE public.global_copy (
    id smallint NOT NULL,
    token uuid,
    migrations text NOT NULL,
    table_oid bigint,
    loaded_at timestamp with time zone,
    confirmed_at timestamp with time zone,
    expires_at timestamp with time zone,
    as_of timestamp with time zone
);
CREATE TABLE public.global_copy_change (
    id bigint NOT NULL,
    table_name text NOT NULL,
    row_id bigint,
    fields jsonb NOT NULL
);
ALTER TABLE public.global_copy_change ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.global_copy_change_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.iceberg_namespace (
    id bigint NOT NULL,
    bucket_id bigint NOT NULL,
    parent text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    properties jsonb NOT NULL
);
ALTER TABLE public.iceberg_namespace ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.iceberg_namespace_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.iceberg_table (
    id bigint NOT NULL,
    bucket_id bigint NOT NULL,
    namespace text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    uuid text NOT NULL,
    prefix text NOT NULL COLLATE pg_catalog."C",
    metadata_key text NOT NULL,
    metadata_sha256 text NOT NULL
);
ALTER TABLE public.iceberg_table ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.iceberg_table_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.index_document (
    index_id bigint NOT NULL,
    written timestamp with time zone NOT NULL,
    generation integer NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    words tsvector NOT NULL,
    body text,
    failure text,
    reason text,
    detail text,
    passages integer DEFAULT 0 NOT NULL,
    has_overflow boolean DEFAULT false NOT NULL
);
CREATE TABLE public.index_entry (
    index_id bigint NOT NULL,
    written timestamp with time zone NOT NULL,
    generation integer NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    sorted text[] NOT NULL COLLATE pg_catalog."C"
);
CREATE TABLE public.index_passage (
    index_id bigint NOT NULL,
    written timestamp with time zone NOT NULL,
    generation integer NOT NULL,
    number integer NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    words tsvector NOT NULL,
    overflow tsvector,
    body text
);
CREATE TABLE public.index_retry (
    index_id bigint NOT NULL,
    written timestamp with time zone NOT NULL,
    due timestamp with time zone,
    tries smallint NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    change bigint
);
CREATE TABLE public.journal (
    id bigint NOT NULL,
    xid xid8 DEFAULT pg_current_xact_id() NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    bucket_id bigint NOT NULL,
    size bigint NOT NULL,
    bytes_delta bigint NOT NULL,
    versions_delta smallint NOT NULL,
    kind smallint NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    version_id text NOT NULL,
    etag text NOT NULL,
    details jsonb
)
PARTITION BY RANGE (created);
CREATE TABLE public.journal_cursor (
    name text NOT NULL,
    position_xid xid8 NOT NULL,
    position_id bigint NOT NULL,
    updated timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    position_created timestamp with time zone
);
CREATE SEQUENCE public.journal_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
CREATE TABLE public.journal_rest (
    id bigint CONSTRAINT journal_id_not_null NOT NULL,
    xid xid8 DEFAULT pg_current_xact_id() CONSTRAINT journal_xid_not_null NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() CONSTRAINT journal_created_not_null NOT NULL,
    bucket_id bigint CONSTRAINT journal_bucket_id_not_null NOT NULL,
    size bigint CONSTRAINT journal_size_not_null NOT NULL,
    bytes_delta bigint CONSTRAINT journal_bytes_delta_not_null NOT NULL,
    versions_delta smallint CONSTRAINT journal_versions_delta_not_null NOT NULL,
    kind smallint CONSTRAINT journal_kind_not_null NOT NULL,
    key text CONSTRAINT journal_key_not_null NOT NULL COLLATE pg_catalog."C",
    version_id text CONSTRAINT journal_version_id_not_null NOT NULL,
    etag text CONSTRAINT journal_etag_not_null NOT NULL,
    details jsonb
);
CREATE TABLE public.lease (
    name text NOT NULL,
    holder text NOT NULL,
    token bigint NOT NULL,
    expires timestamp with time zone NOT NULL,
    cursor jsonb
);
CREATE TABLE public.log_line (
    id bigint NOT NULL,
    at timestamp with time zone NOT NULL,
    node text NOT NULL,
    process text NOT NULL,
    level smallint NOT NULL,
    message text NOT NULL,
    fields jsonb NOT NULL
);
ALTER TABLE public.log_line ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.log_line_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.object_version (
    id bigint NOT NULL,
    bucket_id bigint NOT NULL,
    size bigint DEFAULT 0 NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    change bigint NOT NULL,
    retain_until timestamp with time zone,
    released_size bigint,
    blob_id uuid,
    released_blob_id uuid,
    part_count smallint DEFAULT 0 NOT NULL,
    is_current boolean DEFAULT true NOT NULL,
    delete_marker boolean DEFAULT false NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    version_id text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    etag text DEFAULT ''::text NOT NULL,
    content_type text,
    headers jsonb,
    user_metadata jsonb,
    tags jsonb,
    storage_class text,
    owner text,
    lock_mode text,
    checksum_algorithm text,
    checksum_value text,
    checksum_type text,
    encryption_key_id text,
    wrapped_key bytea,
    body bytea,
    legal_hold boolean,
    acl text,
    seal jsonb,
    restored_until timestamp with time zone,
    replication text,
    replication_state jsonb,
    original_blob_id uuid,
    pack_checksum bigint,
    pack_id uuid,
    pack_offset integer,
    compressed_size bigint,
    arrived timestamp with time zone
)
WITH (fillfactor='80', autovacuum_vacuum_scale_factor='0.05', toast.autovacuum_vacuum_scale_factor='0.05', toast.autovacuum_vacuum_cost_limit='2000', toast.vacuum_index_cleanup='on');
ALTER TABLE ONLY public.object_version ALTER COLUMN body SET STORAGE EXTERNAL;
ALTER TABLE public.object_version ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.object_version_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.pack (
    id uuid NOT NULL,
    bucket_id bigint NOT NULL,
    size bigint NOT NULL,
    live_bytes bigint DEFAULT 0 NOT NULL,
    idle_since timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    storage_class text NOT NULL
);
CREATE TABLE public.pack_garbage (
    id bigint NOT NULL,
    size bigint NOT NULL,
    pack_id uuid NOT NULL
);
ALTER TABLE public.pack_garbage ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.pack_garbage_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.pack_state (
    id smallint NOT NULL,
    started timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    backfill_below bigint DEFAULT '9223372036854775807'::bigint NOT NULL,
    slowed_buckets jsonb
);
CREATE TABLE public.personaldb_entry (
    group_id bigint NOT NULL,
    index bigint NOT NULL,
    statement text NOT NULL,
    signature bytea NOT NULL,
    payload bytea,
    is_encrypted boolean DEFAULT false NOT NULL
);
CREATE TABLE public.personaldb_group (
    id bigint NOT NULL,
    bucket_id bigint,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    head_index bigint NOT NULL,
    snapshot_index bigint,
    uid uuid NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    head_hash text NOT NULL,
    tables jsonb NOT NULL,
    projected_index bigint DEFAULT 0 NOT NULL,
    projection_fault text,
    projections jsonb,
    held_bytes bigint DEFAULT 0 NOT NULL,
    projected_readers text,
    projection_mandate jsonb,
    projection_retry_at timestamp with time zone,
    encryption_key_id text,
    wrapped_key bytea
);
ALTER TABLE public.personaldb_group ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.personaldb_group_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.personaldb_key (
    id bigint NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    revoked timestamp with time zone,
    name text NOT NULL,
    public_key bytea NOT NULL,
    server_key_id text NOT NULL,
    sealed_key bytea NOT NULL
);
ALTER TABLE public.personaldb_key ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.personaldb_key_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.put_token (
    bucket_id bigint NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    written timestamp with time zone NOT NULL,
    size bigint NOT NULL,
    token text NOT NULL,
    version_id text,
    etag text NOT NULL,
    request bytea NOT NULL,
    key text
);
CREATE TABLE public.region_label (
    id smallint NOT NULL,
    name text NOT NULL,
    first_name text DEFAULT ''::text NOT NULL,
    superseded jsonb DEFAULT '[]'::jsonb NOT NULL
);
CREATE TABLE public.rename_token (
    bucket_id bigint NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    token text NOT NULL,
    request bytea NOT NULL
);
CREATE TABLE public.replica_receipt (
    replica bytea NOT NULL,
    term bigint NOT NULL,
    change bigint NOT NULL,
    sent double precision NOT NULL,
    touched timestamp with time zone NOT NULL,
    is_open boolean NOT NULL
);
CREATE TABLE public.retired_blobs (
    id bigint NOT NULL,
    retired timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    first_created timestamp with time zone NOT NULL,
    size bigint NOT NULL,
    blob_ids uuid[] NOT NULL
);
ALTER TABLE public.retired_blobs ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.retired_blobs_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.returned_version (
    id bigint NOT NULL,
    bucket_id bigint NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    version_id text NOT NULL,
    outcome text NOT NULL
);
ALTER TABLE public.returned_version ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.returned_version_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.staged_version (
    version_row_id bigint NOT NULL,
    bucket_id bigint NOT NULL,
    since timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    size integer NOT NULL,
    is_inline boolean NOT NULL,
    storage_class text NOT NULL,
    is_deferred boolean
);
CREATE TABLE public.standby_change (
    id bigint NOT NULL,
    bucket_id bigint NOT NULL,
    revision bigint DEFAULT 0 NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    retry_at timestamp with time zone,
    kind text NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    problem text,
    "position" jsonb
);
ALTER TABLE public.standby_change ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.standby_change_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.standby_contact (
    region text NOT NULL,
    answered timestamp with time zone NOT NULL,
    delays jsonb NOT NULL
);
CREATE TABLE public.standby_pair (
    bucket_id bigint NOT NULL,
    bucket_created timestamp with time zone NOT NULL,
    role text NOT NULL,
    term bigint NOT NULL,
    pairing uuid,
    partner text DEFAULT ''::text NOT NULL,
    is_lasting boolean DEFAULT false NOT NULL,
    is_ending boolean DEFAULT false NOT NULL,
    is_cleared boolean DEFAULT false NOT NULL,
    held_until timestamp with time zone,
    abandoned timestamp with time zone,
    round_begun bigint DEFAULT 0 NOT NULL,
    round_done bigint DEFAULT 0 NOT NULL,
    comparison bigint DEFAULT 0 NOT NULL,
    compare_after jsonb,
    is_outdated boolean DEFAULT false NOT NULL,
    was_complete boolean DEFAULT false NOT NULL,
    has_gaps boolean DEFAULT false NOT NULL,
    problem text DEFAULT ''::text NOT NULL
);
CREATE TABLE public.statistics (
    starts timestamp with time zone NOT NULL,
    requests bigint DEFAULT 0 NOT NULL,
    client_errors bigint DEFAULT 0 NOT NULL,
    server_errors bigint DEFAULT 0 NOT NULL,
    received_bytes bigint DEFAULT 0 NOT NULL,
    sent_bytes bigint DEFAULT 0 NOT NULL,
    stored_bytes bigint,
    stored_versions bigint,
    used_bytes bigint,
    capacity_bytes bigint,
    minutes smallint NOT NULL,
    subject text NOT NULL COLLATE pg_catalog."C",
    latencies real[]
)
WITH (fillfactor='70');
CREATE TABLE public.store_number (
    number smallint NOT NULL,
    store_id character varying(64) NOT NULL
);
CREATE TABLE public.task (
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
)
WITH (fillfactor='80', autovacuum_vacuum_scale_factor='0.05');
ALTER TABLE public.task ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.task_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.text_index (
    id bigint NOT NULL,
    bucket_id bigint NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    definition jsonb NOT NULL,
    generation integer DEFAULT 0 NOT NULL,
    building integer,
    reached text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    owner text DEFAULT ''::text NOT NULL,
    fields jsonb DEFAULT '[]'::jsonb NOT NULL,
    fields_since integer DEFAULT 0 NOT NULL,
    whole_since integer DEFAULT 0 NOT NULL,
    active integer DEFAULT 0 NOT NULL,
    progress text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    progress_generation integer DEFAULT 0 NOT NULL,
    language text DEFAULT 'english'::text NOT NULL,
    active_language text DEFAULT ''::text NOT NULL,
    encryption_key_id text,
    wrapped_key bytea,
    encrypted_since integer DEFAULT 0 NOT NULL
);
ALTER TABLE public.text_index ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.text_index_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.tier (
    id bigint NOT NULL,
    name character varying(63) NOT NULL,
    url character varying(2048) NOT NULL,
    region character varying(63) NOT NULL,
    bucket character varying(255) NOT NULL,
    prefix character varying(512) NOT NULL,
    remote_class character varying(63) NOT NULL,
    access_key character varying(256) NOT NULL,
    sealed_secret bytea NOT NULL,
    key_id character varying(64) NOT NULL,
    minio_type character varying(8) NOT NULL,
    paused boolean NOT NULL,
    revision bigint NOT NULL,
    problem text NOT NULL,
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL
);
CREATE TABLE public.tier_copy (
    id uuid NOT NULL,
    blob_id uuid NOT NULL,
    tier_id bigint NOT NULL,
    size bigint NOT NULL,
    versions integer DEFAULT 0 NOT NULL,
    is_released boolean DEFAULT false NOT NULL,
    is_missing boolean DEFAULT false NOT NULL
);
ALTER TABLE public.tier ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.tier_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.trace_watcher (
    id bigint NOT NULL,
    until timestamp with time zone NOT NULL,
    wanted jsonb NOT NULL
);
ALTER TABLE public.trace_watcher ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.trace_watcher_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.traced (
    id bigint NOT NULL,
    watcher_id bigint NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    node text NOT NULL,
    left_out integer NOT NULL,
    lines jsonb NOT NULL
);
ALTER TABLE public.traced ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.traced_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.upload (
    id bigint NOT NULL,
    bucket_id bigint NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    completed timestamp with time zone,
    retain_until timestamp with time zone,
    key text NOT NULL COLLATE pg_catalog."C",
    upload_id text NOT NULL COLLATE pg_catalog."C",
    content_type text,
    headers jsonb,
    user_metadata jsonb,
    tags jsonb,
    storage_class text,
    owner text,
    lock_mode text,
    checksum_algorithm text,
    checksum_type text,
    result_version_id text,
    result_etag text,
    legal_hold boolean,
    acl text,
    seal jsonb,
    requests_sse_s3 boolean DEFAULT false NOT NULL
);
ALTER TABLE public.upload ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.upload_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.upload_part (
    upload_row_id bigint NOT NULL,
    size bigint NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    blob_id uuid NOT NULL,
    number smallint NOT NULL,
    etag text NOT NULL,
    checksum_algorithm text,
    checksum_value text,
    checksum_type text
);
CREATE TABLE public.usage_batch (
    id bigint NOT NULL,
    day date NOT NULL,
    counts jsonb NOT NULL
);
ALTER TABLE public.usage_batch ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.usage_batch_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.usage_day (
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
    id bigint NOT NULL
);
ALTER TABLE public.usage_day ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.usage_day_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.usage_ledger (
    id smallint NOT NULL,
    ledger_id uuid NOT NULL,
    started timestamp with time zone NOT NULL,
    measured timestamp with time zone NOT NULL,
    has_classes boolean DEFAULT false NOT NULL
);
CREATE TABLE public.usage_writer (
    id uuid NOT NULL,
    batch bigint NOT NULL,
    updated timestamp with time zone DEFAULT clock_timestamp() NOT NULL
);
CREATE TABLE public.user_lease (
    bucket_id bigint NOT NULL,
    token bigint NOT NULL,
    acquired timestamp with time zone NOT NULL,
    expires timestamp with time zone NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    owner text NOT NULL,
    attempt text NOT NULL
);
CREATE TABLE public.vector_bucket (
    id bigint NOT NULL,
    tenant_id bigint NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    index_mode text DEFAULT 'CLASSIC'::text NOT NULL,
    tags jsonb DEFAULT '{}'::jsonb NOT NULL,
    policy text
);
ALTER TABLE public.vector_bucket ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.vector_bucket_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.vector_index (
    id bigint NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    dimension integer NOT NULL,
    has_graph boolean DEFAULT false NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    metric text NOT NULL,
    mode text NOT NULL,
    hidden_keys jsonb NOT NULL,
    tags jsonb DEFAULT '{}'::jsonb NOT NULL,
    bucket_id bigint,
    stored_bytes bigint DEFAULT 0 NOT NULL,
    encryption_key_id text,
    wrapped_key bytea
);
ALTER TABLE public.vector_index ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.vector_index_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.vector_item (
    index_id bigint NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    embedding real[] NOT NULL,
    metadata jsonb NOT NULL,
    hidden jsonb
);
ALTER TABLE ONLY public.vector_item ALTER COLUMN embedding SET STORAGE EXTERNAL;
CREATE TABLE public.version_part (
    version_row_id bigint NOT NULL,
    size bigint NOT NULL,
    created timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    blob_id uuid NOT NULL,
    number smallint NOT NULL,
    etag text NOT NULL,
    checksum_algorithm text,
    checksum_value text,
    checksum_type text,
    start bigint
);
ALTER TABLE ONLY public.journal ATTACH PARTITION public.journal_rest DEFAULT;
INSERT INTO public.django_migrations VALUES
	(1, 'metadata', '0001_initial', now()),
	(2, 'metadata', '0002_task_priority_and_key', now()),
	(3, 'metadata', '0003_upload_begun', now()),
	(4, 'metadata', '0004_names', now()),
	(5, 'metadata', '0005_object_lock', now()),
	(6, 'metadata', '0006_access_log', now()),
	(7, 'metadata', '0007_acl', now()),
	(8, 'metadata', '0008_seal', now()),
	(9, 'metadata', '0009_rename_token', now()),
	(10, 'metadata', '0010_restored_until', now()),
	(11, 'metadata', '0011_drop_quota_bytes', now()),
	(12, 'metadata', '0012_coded_as', now()),
	(13, 'metadata', '0013_wanted_profile', now()),
	(14, 'metadata', '0014_position_created', now()),
	(15, 'metadata', '0015_count_usage_again', now()),
	(16, 'metadata', '0016_put_token', now()),
	(17, 'metadata', '0017_user_lease', now()),
	(18, 'metadata', '0018_put_token_key', now()),
	(19, 'metadata', '0019_vectors', now()),
	(20, 'metadata', '0020_text_index', now()),
	(21, 'metadata', '0021_index_owner', now()),
	(22, 'metadata', '0022_index_entry', now()),
	(23, 'metadata', '0023_statistics', now()),
	(24, 'metadata', '0024_index_retry', now()),
	(25, 'metadata', '0025_trace', now()),
	(26, 'metadata', '0026_personaldb', now()),
	(27, 'metadata', '0027_index_pending_words', now()),
	(28, 'metadata', '0028_log_line', now()),
	(29, 'metadata', '0029_replication', now()),
	(30, 'metadata', '0030_personaldb_projections', now()),
	(31, 'metadata', '0031_text_index_whole', now()),
	(32, 'metadata', '0032_personaldb_held_bytes', now()),
	(33, 'metadata', '0033_personaldb_projected_readers', now()),
	(34, 'metadata', '0034_personaldb_projection_mandate', now()),
	(35, 'metadata', '0035_replication_state', now()),
	(36, 'metadata', '0036_index_passages', now()),
	(37, 'metadata', '0037_blob_by_store', now()),
	(38, 'metadata', '0038_vector_usage', now()),
	(39, 'metadata', '0039_count_vectors', now()),
	(40, 'metadata', '0040_journal_details', now()),
	(41, 'metadata', '0041_packs', now()),
	(42, 'metadata', '0042_version_by_pack', now()),
	(43, 'metadata', '0043_iceberg', now()),
	(44, 'metadata', '0044_compression', now()),
	(45, 'metadata', '0045_storage_classes', now()),
	(46, 'metadata', '0046_snapshot_holds', now()),
	(47, 'metadata', '0047_awaited_moves', now()),
	(48, 'metadata', '0048_chunk_bytes', now()),
	(49, 'metadata', '0049_part_offsets', now()),
	(50, 'metadata', '0050_lookup_indexes', now()),
	(51, 'metadata', '0051_deferred_bodies', now()),
	(52, 'metadata', '0052_packing_indexes', now()),
	(53, 'metadata', '0053_task_subqueues', now()),
	(54, 'metadata', '0054_index_backlog', now()),
	(55, 'metadata', '0055_index_backlog_order', now()),
	(56, 'metadata', '0056_object_changes', now()),
	(57, 'metadata', '0057_version_arrival', now()),
	(58, 'metadata', '0058_region_records', now()),
	(59, 'metadata', '0059_closed_keys', now()),
	(60, 'metadata', '0060_version_positions', now()),
	(61, 'metadata', '0061_public_versions', now()),
	(62, 'metadata', '0062_timeline', now()),
	(63, 'metadata', '0063_content_keys', now()),
	(64, 'metadata', '0064_plain_content', now()),
	(65, 'metadata', '0065_convert_text_indexes', now()),
	(66, 'metadata', '0066_split_change_keys', now()),
	(67, 'metadata', '0067_global_copy', now()),
	(68, 'metadata', '0068_first_region_name', now()),
	(69, 'metadata', '0069_promotions', now()),
	(70, 'metadata', '0070_standbys', now()),
	(71, 'metadata', '0071_usage', now()),
	(72, 'metadata', '0072_closed_tenants', now()),
	(73, 'metadata', '0073_replica_receipts', now());
INSERT INTO public.journal_cursor VALUES
	('recount', '0', 0, now(), NULL);
SELECT pg_catalog.setval('public.access_log_id_seq', 1, false);
SELECT pg_catalog.setval('public.class_change_id_seq', 1, false);
SELECT pg_catalog.setval('public.compression_change_id_seq', 1, false);
SELECT pg_catalog.setval('public.django_migrations_id_seq', 73, true);
SELECT pg_catalog.setval('public.global_copy_change_id_seq', 1, false);
SELECT pg_catalog.setval('public.iceberg_namespace_id_seq', 1, false);
SELECT pg_catalog.setval('public.iceberg_table_id_seq', 1, false);
SELECT pg_catalog.setval('public.journal_id_seq', 1, false);
SELECT pg_catalog.setval('public.log_line_id_seq', 1, false);
SELECT pg_catalog.setval('public.object_version_id_seq', 1, false);
SELECT pg_catalog.setval('public.pack_garbage_id_seq', 1, false);
SELECT pg_catalog.setval('public.personaldb_group_id_seq', 1, false);
SELECT pg_catalog.setval('public.personaldb_key_id_seq', 1, false);
SELECT pg_catalog.setval('public.retired_blobs_id_seq', 1, false);
SELECT pg_catalog.setval('public.returned_version_id_seq', 1, false);
SELECT pg_catalog.setval('public.standby_change_id_seq', 1, false);
SELECT pg_catalog.setval('public.task_id_seq', 1, false);
SELECT pg_catalog.setval('public.text_index_id_seq', 1, false);
SELECT pg_catalog.setval('public.tier_id_seq', 1, false);
SELECT pg_catalog.setval('public.trace_watcher_id_seq', 1, false);
SELECT pg_catalog.setval('public.traced_id_seq', 1, false);
SELECT pg_catalog.setval('public.upload_id_seq', 1, false);
SELECT pg_catalog.setval('public.usage_batch_id_seq', 1, false);
SELECT pg_catalog.setval('public.usage_day_id_seq', 1, false);
SELECT pg_catalog.setval('public.vector_bucket_id_seq', 1, false);
SELECT pg_catalog.setval('public.vector_index_id_seq', 1, false);
ALTER TABLE ONLY public.access_log
    ADD CONSTRAINT access_log_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.blob
    ADD CONSTRAINT blob_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.blob_user
    ADD CONSTRAINT blob_user_pkey PRIMARY KEY (blob_id, version_row_id, part_number);
ALTER TABLE ONLY public.bucket_state
    ADD CONSTRAINT bucket_state_pkey PRIMARY KEY (bucket_id);
ALTER TABLE ONLY public.bucket_usage
    ADD CONSTRAINT bucket_usage_pkey PRIMARY KEY (bucket_id);
ALTER TABLE ONLY public.class_change
    ADD CONSTRAINT class_change_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.closed_key
    ADD CONSTRAINT closed_key_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.closed_tenant
    ADD CONSTRAINT closed_tenant_pkey PRIMARY KEY (tenant_id);
ALTER TABLE ONLY public.compression_change
    ADD CONSTRAINT compression_change_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.compression_saving
    ADD CONSTRAINT compression_saving_pkey PRIMARY KEY (bucket_id);
ALTER TABLE ONLY public.django_migrations
    ADD CONSTRAINT django_migrations_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.global_copy_change
    ADD CONSTRAINT global_copy_change_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.global_copy
    ADD CONSTRAINT global_copy_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.iceberg_namespace
    ADD CONSTRAINT iceberg_namespace_name UNIQUE (bucket_id, parent, name);
ALTER TABLE ONLY public.iceberg_namespace
    ADD CONSTRAINT iceberg_namespace_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.iceberg_table
    ADD CONSTRAINT iceberg_table_name UNIQUE (bucket_id, namespace, name);
ALTER TABLE ONLY public.iceberg_table
    ADD CONSTRAINT iceberg_table_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.iceberg_table
    ADD CONSTRAINT iceberg_table_prefix UNIQUE (bucket_id, prefix);
ALTER TABLE ONLY public.index_document
    ADD CONSTRAINT index_document_pkey PRIMARY KEY (index_id, generation, key);
ALTER TABLE ONLY public.index_entry
    ADD CONSTRAINT index_entry_pkey PRIMARY KEY (index_id, generation, key);
ALTER TABLE ONLY public.index_passage
    ADD CONSTRAINT index_passage_pkey PRIMARY KEY (index_id, generation, key, number);
ALTER TABLE ONLY public.index_retry
    ADD CONSTRAINT index_retry_pkey PRIMARY KEY (index_id, key);
ALTER TABLE ONLY public.journal_cursor
    ADD CONSTRAINT journal_cursor_pkey PRIMARY KEY (name);
ALTER TABLE ONLY public.lease
    ADD CONSTRAINT lease_pkey PRIMARY KEY (name);
ALTER TABLE ONLY public.log_line
    ADD CONSTRAINT log_line_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.object_version
    ADD CONSTRAINT object_version_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pack_garbage
    ADD CONSTRAINT pack_garbage_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pack
    ADD CONSTRAINT pack_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pack_state
    ADD CONSTRAINT pack_state_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.personaldb_entry
    ADD CONSTRAINT personaldb_entry_pkey PRIMARY KEY (group_id, index);
ALTER TABLE ONLY public.personaldb_group
    ADD CONSTRAINT personaldb_group_name UNIQUE (bucket_id, name);
ALTER TABLE ONLY public.personaldb_group
    ADD CONSTRAINT personaldb_group_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.personaldb_key
    ADD CONSTRAINT personaldb_key_name_key UNIQUE (name);
ALTER TABLE ONLY public.personaldb_key
    ADD CONSTRAINT personaldb_key_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.put_token
    ADD CONSTRAINT put_token_pkey PRIMARY KEY (bucket_id, token);
ALTER TABLE ONLY public.region_label
    ADD CONSTRAINT region_label_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.rename_token
    ADD CONSTRAINT rename_token_pkey PRIMARY KEY (bucket_id, token);
ALTER TABLE ONLY public.replica_receipt
    ADD CONSTRAINT replica_receipt_pkey PRIMARY KEY (replica);
ALTER TABLE ONLY public.retired_blobs
    ADD CONSTRAINT retired_blobs_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.returned_version
    ADD CONSTRAINT returned_version_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.staged_version
    ADD CONSTRAINT staged_version_pkey PRIMARY KEY (version_row_id);
ALTER TABLE ONLY public.standby_change
    ADD CONSTRAINT standby_change_item UNIQUE (bucket_id, kind, key, name);
ALTER TABLE ONLY public.standby_change
    ADD CONSTRAINT standby_change_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.standby_contact
    ADD CONSTRAINT standby_contact_pkey PRIMARY KEY (region);
ALTER TABLE ONLY public.standby_pair
    ADD CONSTRAINT standby_pair_pkey PRIMARY KEY (bucket_id);
ALTER TABLE ONLY public.statistics
    ADD CONSTRAINT statistics_pkey PRIMARY KEY (subject, starts, minutes);
ALTER TABLE ONLY public.store_number
    ADD CONSTRAINT store_number_pkey PRIMARY KEY (number);
ALTER TABLE ONLY public.task
    ADD CONSTRAINT task_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.text_index
    ADD CONSTRAINT text_index_bucket_id_key UNIQUE (bucket_id);
ALTER TABLE ONLY public.text_index
    ADD CONSTRAINT text_index_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.tier_copy
    ADD CONSTRAINT tier_copy_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.tier
    ADD CONSTRAINT tier_name_unique UNIQUE (name);
ALTER TABLE ONLY public.tier
    ADD CONSTRAINT tier_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.trace_watcher
    ADD CONSTRAINT trace_watcher_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.traced
    ADD CONSTRAINT traced_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.upload
    ADD CONSTRAINT upload_by_id UNIQUE (upload_id);
ALTER TABLE ONLY public.upload_part
    ADD CONSTRAINT upload_part_pkey PRIMARY KEY (upload_row_id, number);
ALTER TABLE ONLY public.upload
    ADD CONSTRAINT upload_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.usage_batch
    ADD CONSTRAINT usage_batch_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.usage_day
    ADD CONSTRAINT usage_day_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.usage_day
    ADD CONSTRAINT usage_day_unique UNIQUE (day, tenant_id, bucket_id, storage_class);
ALTER TABLE ONLY public.usage_ledger
    ADD CONSTRAINT usage_ledger_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.usage_writer
    ADD CONSTRAINT usage_writer_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.user_lease
    ADD CONSTRAINT user_lease_pkey PRIMARY KEY (bucket_id, name);
ALTER TABLE ONLY public.vector_bucket
    ADD CONSTRAINT vector_bucket_name UNIQUE (tenant_id, name);
ALTER TABLE ONLY public.vector_bucket
    ADD CONSTRAINT vector_bucket_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.vector_index
    ADD CONSTRAINT vector_index_name UNIQUE (bucket_id, name);
ALTER TABLE ONLY public.vector_index
    ADD CONSTRAINT vector_index_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.vector_item
    ADD CONSTRAINT vector_item_pkey PRIMARY KEY (index_id, key);
ALTER TABLE ONLY public.version_part
    ADD CONSTRAINT version_part_pkey PRIMARY KEY (version_row_id, number);
CREATE INDEX access_log_due ON public.access_log USING btree (due);
CREATE INDEX access_log_place ON public.access_log USING btree (target_bucket, prefix, id);
CREATE INDEX blob_by_store ON public.blob USING gin (public.blob_store_keys(id, stores)) WITH (fastupdate=off);
CREATE UNIQUE INDEX blob_coded_as ON public.blob USING btree (coded_as) WHERE (NOT (coded_as IS NULL));
CREATE INDEX closed_key_id_4e0c621e_like ON public.closed_key USING btree (id text_pattern_ops);
CREATE INDEX global_copy_change_row_id_8d6d8ef3 ON public.global_copy_change USING btree (row_id);
CREATE INDEX index_document_failed ON public.index_document USING btree (index_id, generation, key) WHERE (failure IS NOT NULL);
CREATE INDEX index_document_newest ON public.index_document USING btree (index_id, generation, written DESC, key);
CREATE INDEX index_document_words ON public.index_document USING gin (words) WITH (fastupdate='on', gin_pending_list_limit='1024');
CREATE INDEX index_entry_order_1 ON public.index_entry USING btree (index_id, generation, (sorted[1]), key) WHERE (sorted[1] IS NOT NULL);
CREATE INDEX index_entry_order_10 ON public.index_entry USING btree (index_id, generation, (sorted[10]), key) WHERE (sorted[10] IS NOT NULL);
CREATE INDEX index_entry_order_11 ON public.index_entry USING btree (index_id, generation, (sorted[11]), key) WHERE (sorted[11] IS NOT NULL);
CREATE INDEX index_entry_order_12 ON public.index_entry USING btree (index_id, generation, (sorted[12]), key) WHERE (sorted[12] IS NOT NULL);
CREATE INDEX index_entry_order_13 ON public.index_entry USING btree (index_id, generation, (sorted[13]), key) WHERE (sorted[13] IS NOT NULL);
CREATE INDEX index_entry_order_14 ON public.index_entry USING btree (index_id, generation, (sorted[14]), key) WHERE (sorted[14] IS NOT NULL);
CREATE INDEX index_entry_order_15 ON public.index_entry USING btree (index_id, generation, (sorted[15]), key) WHERE (sorted[15] IS NOT NULL);
CREATE INDEX index_entry_order_16 ON public.index_entry USING btree (index_id, generation, (sorted[16]), key) WHERE (sorted[16] IS NOT NULL);
CREATE INDEX index_entry_order_2 ON public.index_entry USING btree (index_id, generation, (sorted[2]), key) WHERE (sorted[2] IS NOT NULL);
CREATE INDEX index_entry_order_3 ON public.index_entry USING btree (index_id, generation, (sorted[3]), key) WHERE (sorted[3] IS NOT NULL);
CREATE INDEX index_entry_order_4 ON public.index_entry USING btree (index_id, generation, (sorted[4]), key) WHERE (sorted[4] IS NOT NULL);
CREATE INDEX index_entry_order_5 ON public.index_entry USING btree (index_id, generation, (sorted[5]), key) WHERE (sorted[5] IS NOT NULL);
CREATE INDEX index_entry_order_6 ON public.index_entry USING btree (index_id, generation, (sorted[6]), key) WHERE (sorted[6] IS NOT NULL);
CREATE INDEX index_entry_order_7 ON public.index_entry USING btree (index_id, generation, (sorted[7]), key) WHERE (sorted[7] IS NOT NULL);
CREATE INDEX index_entry_order_8 ON public.index_entry USING btree (index_id, generation, (sorted[8]), key) WHERE (sorted[8] IS NOT NULL);
CREATE INDEX index_entry_order_9 ON public.index_entry USING btree (index_id, generation, (sorted[9]), key) WHERE (sorted[9] IS NOT NULL);
CREATE INDEX index_passage_overflow ON public.index_passage USING gin (overflow) WITH (gin_pending_list_limit='1024') WHERE (overflow IS NOT NULL);
CREATE INDEX index_retry_backlog ON public.index_retry USING btree (index_id, change) WHERE (tries = 0);
CREATE INDEX index_retry_due ON public.index_retry USING btree (due);
CREATE INDEX journal_cursor_name_cd2dec08_like ON public.journal_cursor USING btree (name text_pattern_ops);
CREATE INDEX journal_order ON ONLY public.journal USING btree (xid, id);
CREATE INDEX journal_usage ON ONLY public.journal USING btree (bucket_id, xid, id) WHERE ((bytes_delta <> 0) OR (versions_delta <> 0));
CREATE INDEX journal_rest_usage ON public.journal_rest USING btree (bucket_id, xid, id) WHERE ((bytes_delta <> 0) OR (versions_delta <> 0));
CREATE INDEX journal_rest_xid_id_idx ON public.journal_rest USING btree (xid, id);
CREATE INDEX lease_name_ba5bc277_like ON public.lease USING btree (name text_pattern_ops);
CREATE INDEX log_line_at_0254dfc6 ON public.log_line USING btree (at);
CREATE INDEX log_line_node ON public.log_line USING btree (node, id);
CREATE UNIQUE INDEX object_version_by_id ON public.object_version USING btree (bucket_id, key, version_id) WHERE ((NOT (version_id = ''::text)) OR (NOT is_current));
CREATE INDEX object_version_by_pack ON public.object_version USING btree (pack_id) WHERE (pack_id IS NOT NULL);
CREATE UNIQUE INDEX object_version_current ON public.object_version USING btree (bucket_id, key) WHERE is_current;
CREATE INDEX object_version_noncurrent ON public.object_version USING btree (bucket_id, key, id DESC) WHERE (NOT is_current);
CREATE INDEX object_version_public ON public.object_version USING btree (bucket_id) WHERE (acl ~ '@(AllUsers|AuthenticatedUsers)'::text);
CREATE INDEX pack_small ON public.pack USING btree (bucket_id, storage_class) WHERE (size < 4194304);
CREATE INDEX pack_small_by_age ON public.pack USING btree (idle_since) WHERE (size < 4194304);
CREATE INDEX pack_sparse ON public.pack USING btree (idle_since) WHERE (live_bytes < ((size * 70) / 100));
CREATE INDEX pack_sparse_by_bucket ON public.pack USING btree (bucket_id) WHERE (live_bytes < ((size * 70) / 100));
CREATE INDEX pack_with_garbage ON public.pack USING btree (idle_since) WHERE (live_bytes < size);
CREATE INDEX personaldb_entry_plain ON public.personaldb_entry USING btree (group_id, index) WHERE ((NOT is_encrypted) AND (payload IS NOT NULL));
CREATE INDEX personaldb_key_name_8d9d1446_like ON public.personaldb_key USING btree (name text_pattern_ops);
CREATE INDEX put_token_created ON public.put_token USING btree (created);
CREATE INDEX rename_token_created ON public.rename_token USING btree (created);
CREATE INDEX replica_receipt_touched ON public.replica_receipt USING btree (touched);
CREATE INDEX retired_blobs_by_creation ON public.retired_blobs USING btree (first_created);
CREATE INDEX retired_blobs_by_time ON public.retired_blobs USING btree (retired);
CREATE INDEX returned_version_by_age ON public.returned_version USING btree (created);
CREATE INDEX returned_version_by_bucket ON public.returned_version USING btree (bucket_id, id);
CREATE INDEX staged_version_by_age ON public.staged_version USING btree (is_inline, since);
CREATE INDEX staged_version_by_bucket ON public.staged_version USING btree ((
CASE
    WHEN is_deferred THEN 2
    WHEN is_inline THEN 1
    ELSE 0
END), bucket_id, storage_class, since);
CREATE INDEX standby_change_by_age ON public.standby_change USING btree (bucket_id, created);
CREATE INDEX standby_contact_region_0e2703bb_like ON public.standby_contact USING btree (region text_pattern_ops);
CREATE INDEX statistics_age ON public.statistics USING btree (minutes, starts);
CREATE INDEX task_by_subqueue ON public.task USING btree (kind, ((dead)::integer), ((COALESCE(('bucket/'::text || COALESCE((payload ->> 'bucket'::text), (payload ->> 'bucket_id'::text))), ('webhook/'::text || (payload ->> 'webhook'::text)), ''::text) ||
CASE
    WHEN (payload ? 'unbatched'::text) THEN '/unbatched'::text
    ELSE ''::text
END)) COLLATE "C", priority, due) WHERE ((dead)::integer >= 0);
CREATE INDEX taskrow_dead ON public.task USING btree (kind) WHERE dead;
CREATE INDEX taskrow_held ON public.task USING btree (kind, due) WHERE ((NOT dead) AND (holder IS NOT NULL));
CREATE UNIQUE INDEX taskrow_key ON public.task USING btree (kind, key) WHERE ((NOT dead) AND (key IS NOT NULL));
CREATE INDEX taskrow_next ON public.task USING btree (kind, priority, due) WHERE (NOT dead);
CREATE INDEX tier_copy_by_blob ON public.tier_copy USING btree (blob_id);
CREATE INDEX tier_copy_missing ON public.tier_copy USING btree (tier_id) WHERE is_missing;
CREATE INDEX trace_watcher_until_1ba0b1fe ON public.trace_watcher USING btree (until);
CREATE INDEX traced_created_1ff86de4 ON public.traced USING btree (created);
CREATE INDEX traced_watcher ON public.traced USING btree (watcher_id, id);
CREATE INDEX upload_by_age ON public.upload USING btree (created, id) WHERE ((completed IS NULL) AND (created IS NOT NULL));
CREATE INDEX upload_completed ON public.upload USING btree (completed) WHERE (NOT (completed IS NULL));
CREATE UNIQUE INDEX upload_open ON public.upload USING btree (bucket_id, key, upload_id) WHERE (completed IS NULL);
CREATE INDEX user_lease_expires ON public.user_lease USING btree (expires);
CREATE INDEX vector_item_metadata ON public.vector_item USING gin (metadata jsonb_path_ops);
CREATE INDEX vector_item_plain ON public.vector_item USING btree (index_id, key) WHERE (jsonb_typeof(hidden) = 'object'::text);
CREATE INDEX version_part_by_start ON public.version_part USING btree (version_row_id, start) WHERE (start IS NOT NULL);
ALTER INDEX public.journal_usage ATTACH PARTITION public.journal_rest_usage;
ALTER INDEX public.journal_order ATTACH PARTITION public.journal_rest_xid_id_idx;
CREATE CONSTRAINT TRIGGER class_blob AFTER DELETE OR UPDATE OF refs, coded_as ON public.blob DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN ((old.storage_class IS NOT NULL)) EXECUTE FUNCTION public.class_track();
CREATE TRIGGER class_count_delete AFTER DELETE ON public.object_version FOR EACH ROW WHEN ((old.storage_class IS NOT NULL)) EXECUTE FUNCTION public.class_count();
CREATE TRIGGER class_count_insert AFTER INSERT ON public.object_version FOR EACH ROW WHEN ((new.storage_class IS NOT NULL)) EXECUTE FUNCTION public.class_count();
CREATE TRIGGER class_count_update AFTER UPDATE OF bucket_id, size, storage_class ON public.object_version FOR EACH ROW WHEN ((COALESCE(new.storage_class, old.storage_class) IS NOT NULL)) EXECUTE FUNCTION public.class_count();
CREATE CONSTRAINT TRIGGER class_insert AFTER INSERT ON public.object_version DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN ((new.storage_class IS NOT NULL)) EXECUTE FUNCTION public.class_track();
CREATE CONSTRAINT TRIGGER class_update AFTER UPDATE OF id, blob_id, pack_id, storage_class, restored_until ON public.object_version DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN ((COALESCE(new.storage_class, old.storage_class) IS NOT NULL)) EXECUTE FUNCTION public.class_track();
CREATE TRIGGER closed_key AFTER INSERT OR UPDATE OF seal ON public.object_version FOR EACH ROW WHEN (((new.seal ->> 'holder'::text) IS NOT NULL)) EXECUTE FUNCTION public.refuse_closed_key();
CREATE TRIGGER closed_key AFTER INSERT ON public.upload FOR EACH ROW WHEN (((new.seal ->> 'holder'::text) IS NOT NULL)) EXECUTE FUNCTION public.refuse_closed_key();
CREATE TRIGGER closed_tenant_insert AFTER INSERT ON public.object_version FOR EACH ROW WHEN ((new.legal_hold OR (new.retain_until IS NOT NULL))) EXECUTE FUNCTION public.refuse_closed_tenant();
CREATE TRIGGER closed_tenant_update AFTER UPDATE OF legal_hold, retain_until ON public.object_version FOR EACH ROW WHEN (((new.legal_hold AND (old.legal_hold IS NOT TRUE)) OR (new.retain_until > COALESCE(old.retain_until, '-infinity'::timestamp with time zone)))) EXECUTE FUNCTION public.refuse_closed_tenant();
CREATE TRIGGER pack_delete AFTER DELETE ON public.object_version FOR EACH ROW WHEN ((old.size > 1024)) EXECUTE FUNCTION public.pack_track_version();
CREATE TRIGGER pack_insert AFTER INSERT ON public.object_version FOR EACH ROW WHEN ((new.size > 1024)) EXECUTE FUNCTION public.pack_track_version();
CREATE TRIGGER pack_update AFTER UPDATE OF id, body, blob_id, pack_id ON public.object_version FOR EACH ROW WHEN (((old.size > 1024) OR (new.size > 1024))) EXECUTE FUNCTION public.pack_track_version();
CREATE TRIGGER track_delete AFTER DELETE ON public.vector_item REFERENCING OLD TABLE AS old_rows FOR EACH STATEMENT EXECUTE FUNCTION public.vector_track_usage();
CREATE TRIGGER track_insert AFTER INSERT ON public.vector_item REFERENCING NEW TABLE AS new_rows FOR EACH STATEMENT EXECUTE FUNCTION public.vector_track_usage();
CREATE TRIGGER track_update AFTER UPDATE ON public.vector_item REFERENCING OLD TABLE AS old_rows NEW TABLE AS new_rows FOR EACH STATEMENT EXECUTE FUNCTION public.vector_track_usage();
CREATE TRIGGER transition_insert AFTER INSERT ON public.object_version FOR EACH ROW WHEN ((new.storage_class IS NOT NULL)) EXECUTE FUNCTION public.await_transition();
CREATE TRIGGER transition_update AFTER UPDATE OF storage_class ON public.object_version FOR EACH ROW WHEN (((new.storage_class IS NOT NULL) AND ((new.storage_class IS DISTINCT FROM old.storage_class) OR (new.created <> old.created)))) EXECUTE FUNCTION public.await_transition();
CREATE TRIGGER warehouse_delete AFTER DELETE ON public.object_version FOR EACH ROW WHEN (((old.blob_id IS NOT NULL) OR (old.part_count > 0))) EXECUTE FUNCTION public.warehouse_track();
CREATE TRIGGER warehouse_pack AFTER DELETE ON public.pack FOR EACH ROW EXECUTE FUNCTION public.warehouse_track();
CREATE TRIGGER warehouse_update AFTER UPDATE OF blob_id ON public.object_version FOR EACH ROW WHEN ((((old.blob_id IS NOT NULL) OR (old.part_count > 0)) AND (new.pack_id IS NULL))) EXECUTE FUNCTION public.warehouse_track();
ALTER TABLE ONLY public.vector_index
    ADD CONSTRAINT vector_index_bucket_id_c5dd08df_fk_vector_bucket_id FOREIGN KEY (bucket_id) REFERENCES public.vector_bucket(id) DEFERRABLE INITIALLY DEFERRED;
DO $$ DECLARE day date; BEGIN
    FOR ahead IN 0..3 LOOP
        day := (now() AT TIME ZONE 'UTC')::date + ahead;
        EXECUTE format(
            'CREATE TABLE %I PARTITION OF journal FOR VALUES FROM (%L) TO (%L)',
            'journal_' || to_char(day, 'YYYYMMDD'), day || ' 00:00:00+00', (day + 1) || ' 00:00:00+00'
        );
    END LOOP;
END $$;
