"""Object access for the console. Every operation is an S3 request signed for the identity that the user selected."""
