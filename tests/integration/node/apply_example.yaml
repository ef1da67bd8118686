version: 1
x-versioned: &versioned
  versioning: enabled
tenants:
  acme:
    email: ops@example.com
    quota_bytes: 1TiB
    requests_per_second: 5000
    buckets:
      photos:
        <<: *versioned
        quota_objects: 1000000
        compression: on
        profile: 1+1
        tags: {team: web, year: 2027, approved: no}
        lifecycle_minimum_size: varies_by_storage_class
        lifecycle:
          Rules:
            - {Status: Enabled, Filter: {Prefix: 007}, Expiration: {Days: 30}}
            - {Status: Enabled, Filter: {Prefix: old/}, Expiration: {Date: 2040-01-01}}
        cors:
          CORSRules: [{AllowedOrigins: ["*"], AllowedMethods: [GET, HEAD]}]
        encryption:
          Rules: [{ApplyServerSideEncryptionByDefault: {SSEAlgorithm: AES256}}]
        logging:
          LoggingEnabled: {TargetBucket: records, TargetPrefix: photos/}
        notification:
          TopicConfigurations:
            - {TopicArn: "arn:aws:sns:us-east-1:acme:uploads", Events: ["s3:ObjectCreated:*"]}
        replication:
          Role: ""
          Rules:
            - Status: Enabled
              Priority: 1
              Filter: {Prefix: ""}
              DeleteMarkerReplication: {Status: Disabled}
              Destination: {Bucket: "arn:aws:s3:::copies"}
      copies: *versioned
      records:
        object_lock:
          ObjectLockEnabled: Enabled
          Rule: {DefaultRetention: {Mode: GOVERNANCE, Days: 1}}
        ownership_controls:
          Rules: [{ObjectOwnership: BucketOwnerEnforced}]
        lifecycle: |
          <LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/>
          <NoncurrentVersionExpiration><NoncurrentDays>9</NoncurrentDays></NoncurrentVersionExpiration>
          </Rule></LifecycleConfiguration>
      site:
        relations: true
        website:
          IndexDocument: {Suffix: index.html}
        acl:
          Owner: {ID: acme}
          Grants:
            - {Grantee: {Type: CanonicalUser, ID: acme}, Permission: FULL_CONTROL}
            - {Grantee: {Type: CanonicalUser, ID: default}, Permission: READ}
        policy:
          Version: 2012-10-17
          Statement:
            - {Effect: Allow, Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::site/*"}
            - {Effect: Deny, Principal: "*", Action: "s3:PutBucketCORS", Resource: "arn:aws:s3:::site"}
        cors:
          CORSRules: [{AllowedOrigins: "https://example.com", AllowedMethods: GET}]
        public_access_block: {BlockPublicPolicy: true}
        request_payment: {Payer: BucketOwner}
        accelerate: {Status: Suspended}
        metrics:
          all: {Id: all}
    policies:
      read-records:
        Version: 2012-10-17
        Statement: [{Effect: Allow, Action: "s3:*", Resource: ["arn:aws:s3:::records", "arn:aws:s3:::records/*"]}]
    apps:
      web:
        keys:
          - {access_key: acme-web, secret_key: {file: web.secret}}
        grants:
          - {action: "*", resource: [photos, photos/*]}
          - {action: "*", resource: [copies, copies/*, site, site/*]}
        policies: [read-records]
        boundary: aws/AmazonS3FullAccess
        inline_policies:
          keep:
            Version: 2012-10-17
            Statement: [{Effect: Deny, Action: "s3:DeleteObject", Resource: "arn:aws:s3:::photos/keep/*"}]
    webhooks:
      uploads:
        url: {env: UPLOADS_URL}
        secret: {env: UPLOADS_SECRET}
