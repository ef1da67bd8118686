-- This is the current source of what the migrations install. To change it, see docs/develop/layout.md.

-- Queues small bodies for packing, and records the gaps in packs and the savings of compression.
CREATE FUNCTION pack_track_version() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    SET enable_seqscan TO 'off'
    AS $$
BEGIN
    IF OLD.pack_id IS NOT NULL AND OLD.pack_id IS DISTINCT FROM NEW.pack_id THEN
        INSERT INTO pack_garbage (pack_id, size) VALUES (OLD.pack_id, greatest(coalesce(OLD.compressed_size, OLD.size),
            1024));
    ELSIF OLD.size > 1024 AND OLD.size <= 1048576 AND (OLD.body IS NOT NULL OR OLD.blob_id IS NOT NULL) THEN
        DELETE FROM staged_version WHERE version_row_id = OLD.id;
    END IF;
    IF NEW.size > 1024 AND NEW.size <= 1048576 AND (NEW.body IS NOT NULL OR NEW.blob_id IS NOT NULL) THEN
        INSERT INTO staged_version (version_row_id, bucket_id, size, is_inline, storage_class)
        SELECT NEW.id, NEW.bucket_id, greatest(coalesce(NEW.compressed_size, NEW.size), 1024), NEW.body IS NOT NULL,
            coalesce(NEW.storage_class, 'STANDARD')
        FROM pack_state WHERE id = 1
        ON CONFLICT DO NOTHING;
    END IF;
    IF coalesce(NEW.size - NEW.compressed_size, 0) <> coalesce(OLD.size - OLD.compressed_size, 0) THEN
        INSERT INTO compression_change (bucket_id, saved_bytes)
        VALUES (coalesce(NEW.bucket_id, OLD.bucket_id), coalesce(NEW.size - NEW.compressed_size, 0) - coalesce(OLD.size
            - OLD.compressed_size, 0));
    END IF;
    RETURN NULL;
END $$;

CREATE TRIGGER pack_delete AFTER DELETE ON object_version
    FOR EACH ROW WHEN ((old.size > 1024))
    EXECUTE FUNCTION pack_track_version();

CREATE TRIGGER pack_insert AFTER INSERT ON object_version
    FOR EACH ROW WHEN ((new.size > 1024))
    EXECUTE FUNCTION pack_track_version();

CREATE TRIGGER pack_update AFTER UPDATE OF id, body, blob_id, pack_id ON object_version
    FOR EACH ROW WHEN (((old.size > 1024) OR (new.size > 1024)))
    EXECUTE FUNCTION pack_track_version();
