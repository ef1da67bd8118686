-- This is the current source of what the migrations install. To change it, see docs/develop/layout.md.

-- Records the bytes of the versions that have a storage class. The journal has only each bucket's total.
CREATE FUNCTION class_count() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    INSERT INTO class_change (bucket_id, storage_class, bytes)
    SELECT OLD.bucket_id, OLD.storage_class, -OLD.size WHERE OLD.storage_class IS NOT NULL
    UNION ALL SELECT NEW.bucket_id, NEW.storage_class, NEW.size WHERE NEW.storage_class IS NOT NULL;
    RETURN NULL;
END $$;

CREATE TRIGGER class_count_delete AFTER DELETE ON object_version
    FOR EACH ROW WHEN ((old.storage_class IS NOT NULL))
    EXECUTE FUNCTION class_count();

CREATE TRIGGER class_count_insert AFTER INSERT ON object_version
    FOR EACH ROW WHEN ((new.storage_class IS NOT NULL))
    EXECUTE FUNCTION class_count();

CREATE TRIGGER class_count_update AFTER UPDATE OF bucket_id, size, storage_class ON object_version
    FOR EACH ROW WHEN ((COALESCE(new.storage_class, old.storage_class) IS NOT NULL))
    EXECUTE FUNCTION class_count();
