"""The models for IAM and STS resources, which clients manage with `aws iam`."""
