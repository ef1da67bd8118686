-- This is the current source of what the migrations install. To change it, see docs/develop/layout.md.

-- Queues a PlaceBlob task for each blob. Buckets take turns, and a bucket's restores go first.
CREATE FUNCTION class_queue_blobs(ids uuid[], is_restore boolean) RETURNS void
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

-- Queues the work that brings a version's data to its storage class.
CREATE FUNCTION class_track_row(row_id bigint) RETURNS void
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

-- Runs at the commit, when the version's parts exist.
CREATE FUNCTION class_track() RETURNS trigger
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

CREATE CONSTRAINT TRIGGER class_blob AFTER DELETE OR UPDATE OF refs, coded_as ON blob
    DEFERRABLE INITIALLY DEFERRED
    FOR EACH ROW WHEN ((old.storage_class IS NOT NULL))
    EXECUTE FUNCTION class_track();

CREATE CONSTRAINT TRIGGER class_insert AFTER INSERT ON object_version
    DEFERRABLE INITIALLY DEFERRED
    FOR EACH ROW WHEN ((new.storage_class IS NOT NULL))
    EXECUTE FUNCTION class_track();

CREATE CONSTRAINT TRIGGER class_update AFTER UPDATE OF id, blob_id, pack_id, storage_class, restored_until ON
    object_version
    DEFERRABLE INITIALLY DEFERRED
    FOR EACH ROW WHEN ((COALESCE(new.storage_class, old.storage_class) IS NOT NULL))
    EXECUTE FUNCTION class_track();

-- Queues the task that reports a version's move to a tier.
CREATE FUNCTION await_transition() RETURNS trigger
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

CREATE TRIGGER transition_insert AFTER INSERT ON object_version
    FOR EACH ROW WHEN ((new.storage_class IS NOT NULL))
    EXECUTE FUNCTION await_transition();

CREATE TRIGGER transition_update AFTER UPDATE OF storage_class ON object_version
    FOR EACH ROW WHEN (((new.storage_class IS NOT NULL) AND ((new.storage_class IS DISTINCT FROM old.storage_class) OR
        (new.created <> old.created))))
    EXECUTE FUNCTION await_transition();
