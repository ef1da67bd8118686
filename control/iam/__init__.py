"""The AWS-compatible IAM and STS operations, implemented on the control plane's services and models."""
