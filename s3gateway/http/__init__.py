"""The HTTP layer of the S3 API: requests, headers, ranges, preconditions, streams and errors."""
