"""The console's object browser. Its requests to the S3 API are implemented in `control/object_access`."""
