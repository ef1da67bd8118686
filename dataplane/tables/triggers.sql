-- This is the current source of what the migrations install. To change it, see docs/develop/layout.md.

-- Records in each blob's DeleteObject task when it was in use, so that it outlives the metadata snapshots of that time.
CREATE FUNCTION hold_for_snapshots(ids uuid[]) RETURNS void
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

-- Holds the data that is removed from a bucket with Iceberg namespaces.
CREATE FUNCTION warehouse_track() RETURNS trigger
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
        PERFORM hold_for_snapshots(ARRAY(SELECT blob_id FROM version_part WHERE version_row_id = OLD.id) ||
            OLD.blob_id);
    END IF;
    RETURN NULL;
END $$;

CREATE TRIGGER warehouse_delete AFTER DELETE ON object_version
    FOR EACH ROW WHEN (((old.blob_id IS NOT NULL) OR (old.part_count > 0)))
    EXECUTE FUNCTION warehouse_track();

CREATE TRIGGER warehouse_pack AFTER DELETE ON pack
    FOR EACH ROW
    EXECUTE FUNCTION warehouse_track();

CREATE TRIGGER warehouse_update AFTER UPDATE OF blob_id ON object_version
    FOR EACH ROW WHEN ((((old.blob_id IS NOT NULL) OR (old.part_count > 0)) AND (new.pack_id IS NULL)))
    EXECUTE FUNCTION warehouse_track();
