openapi: 3.0.3
info:
  title: Anvil control API
  version: 1.0.0
  description: |
    Administers tenants, apps, buckets and nodes. The manual's Interfaces page lists the tasks that need a command instead.

    - **Sign in**: `POST /api/v1/token/` with `username` and `password`, then send `Authorization: Token ...`. In a browser
      that is signed in to the console, "Try it out" works at once.
    - **Names**: things are called by their names; those of tenants also as `TENANT/NAME`, as `acme/web`.
    - **Errors** are `application/problem+json`; `detail` says what was wrong. Unknown fields and filters are refused.
    - **Lists** come in pages: follow `next`. Filters of one parameter are combined.
    - The header `X-Anvil-Reason` goes into the audit trail.
paths:
  /api/v1/access/:
    get:
      operationId: access_list
      description: Access entries let a person, app or provider group read or write
        a bucket or folder.
      summary: List access entries
      parameters:
      - in: query
        name: bucket
        schema:
          type: string
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: folder
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: tenant
        schema:
          type: string
      tags:
      - access
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedAccessList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: access_create
      description: Give access. If the recipient already has an entry for the folder,
        its level is changed.
      summary: Create an access entry
      tags:
      - access
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/AccessRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/GivenAccess'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/access/{id}/:
    get:
      operationId: access_retrieve
      description: Access entries let a person, app or provider group read or write
        a bucket or folder.
      summary: Show an access entry
      parameters:
      - in: path
        name: id
        schema:
          type: integer
        description: A unique integer value identifying this bucket access entry.
        required: true
      tags:
      - access
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Access'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: access_destroy
      description: Access entries let a person, app or provider group read or write
        a bucket or folder.
      summary: Delete an access entry
      parameters:
      - in: path
        name: id
        schema:
          type: integer
        description: A unique integer value identifying this bucket access entry.
        required: true
      tags:
      - access
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/apps/:
    get:
      operationId: apps_list
      description: |-
        Apps are the identities with which programs access the store.

        Creating an app returns its first credential. A new app has no permissions until you grant some.
      summary: List apps
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: enabled
        schema:
          type: boolean
      - in: query
        name: name
        schema:
          type: string
      - in: query
        name: name__startswith
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: tenant
        schema:
          type: string
      tags:
      - apps
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedAppList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: apps_create
      description: |-
        Apps are the identities with which programs access the store.

        Creating an app returns its first credential. A new app has no permissions until you grant some.
      summary: Create an app
      tags:
      - apps
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/AppRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IssuedCredential'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/apps/{id}/:
    get:
      operationId: apps_retrieve
      description: |-
        Apps are the identities with which programs access the store.

        Creating an app returns its first credential. A new app has no permissions until you grant some.
      summary: Show an app
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - apps
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/App'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    patch:
      operationId: apps_partial_update
      description: |-
        Apps are the identities with which programs access the store.

        Creating an app returns its first credential. A new app has no permissions until you grant some.
      summary: Change an app
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - apps
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PatchedAppChangeRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AppChange'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: apps_destroy
      description: |-
        Apps are the identities with which programs access the store.

        Creating an app returns its first credential. A new app has no permissions until you grant some.
      summary: Delete an app
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - apps
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/apps/{id}/reset-secret/:
    post:
      operationId: apps_reset_secret_create
      description: Replace the secret of the app's only credential. The old secret
        stops working within a second.
      summary: Replace the secret of the app's only credential
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - apps
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SecretResetRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IssuedCredential'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/audit/:
    get:
      operationId: audit_list
      summary: List the audit trail, newest first
      parameters:
      - in: query
        name: action
        schema:
          type: string
      - in: query
        name: action__startswith
        schema:
          type: string
      - in: query
        name: actor
        schema:
          type: string
      - in: query
        name: client_address
        schema:
          type: string
      - in: query
        name: created_at__gte
        schema:
          type: string
          format: date-time
      - in: query
        name: created_at__lt
        schema:
          type: string
          format: date-time
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: request_id
        schema:
          type: string
      - in: query
        name: search
        schema:
          type: string
        description: Words that an entry must contain, also in `before` or `after`.
      - in: query
        name: target
        schema:
          type: string
      - in: query
        name: target__startswith
        schema:
          type: string
      - in: query
        name: tenant
        schema:
          type: string
      tags:
      - audit
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedAuditEntryList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/audit/{id}/:
    get:
      operationId: audit_retrieve
      summary: Show an entry of the audit trail
      parameters:
      - in: path
        name: id
        schema:
          type: integer
        description: A unique integer value identifying this audit entry.
        required: true
      tags:
      - audit
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AuditEntry'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/buckets/:
    get:
      operationId: buckets_list
      description: |-
        Buckets hold a tenant's objects in one region. Only empty buckets can be deleted.

        `public_read` allows anonymous reads of the objects, and `relations` lets the tenant's relationships grant access.
        `quota_bytes` and `quota_objects` limit the bucket's size, and null means unlimited. `profile` is the erasure coding
        profile, such as `4+2`. If it is empty, the profile depends on the number of stores. `compression` applies to new
        objects, and `default` follows the option `COMPRESS_OBJECTS`.
      summary: List buckets
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: name
        schema:
          type: string
      - in: query
        name: name__startswith
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: public_read
        schema:
          type: boolean
      - in: query
        name: region
        schema:
          type: string
      - in: query
        name: state
        schema:
          type: string
          enum:
          - creating
          - deleting
          - ready
        description: |-
          * `creating` - Creating
          * `ready` - Ready
          * `deleting` - Deleting
      - in: query
        name: tenant
        schema:
          type: string
      tags:
      - buckets
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedBucketList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: buckets_create
      description: |-
        Buckets hold a tenant's objects in one region. Only empty buckets can be deleted.

        `public_read` allows anonymous reads of the objects, and `relations` lets the tenant's relationships grant access.
        `quota_bytes` and `quota_objects` limit the bucket's size, and null means unlimited. `profile` is the erasure coding
        profile, such as `4+2`. If it is empty, the profile depends on the number of stores. `compression` applies to new
        objects, and `default` follows the option `COMPRESS_OBJECTS`.
      summary: Create a bucket
      tags:
      - buckets
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/BucketRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Bucket'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/buckets/{name}/:
    get:
      operationId: buckets_retrieve
      description: |-
        Buckets hold a tenant's objects in one region. Only empty buckets can be deleted.

        `public_read` allows anonymous reads of the objects, and `relations` lets the tenant's relationships grant access.
        `quota_bytes` and `quota_objects` limit the bucket's size, and null means unlimited. `profile` is the erasure coding
        profile, such as `4+2`. If it is empty, the profile depends on the number of stores. `compression` applies to new
        objects, and `default` follows the option `COMPRESS_OBJECTS`.
      summary: Show a bucket
      parameters:
      - in: path
        name: name
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - buckets
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Bucket'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    patch:
      operationId: buckets_partial_update
      description: |-
        Buckets hold a tenant's objects in one region. Only empty buckets can be deleted.

        `public_read` allows anonymous reads of the objects, and `relations` lets the tenant's relationships grant access.
        `quota_bytes` and `quota_objects` limit the bucket's size, and null means unlimited. `profile` is the erasure coding
        profile, such as `4+2`. If it is empty, the profile depends on the number of stores. `compression` applies to new
        objects, and `default` follows the option `COMPRESS_OBJECTS`.
      summary: Change a bucket
      parameters:
      - in: path
        name: name
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - buckets
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PatchedBucketChangeRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/BucketChange'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: buckets_destroy
      description: |-
        Buckets hold a tenant's objects in one region. Only empty buckets can be deleted.

        `public_read` allows anonymous reads of the objects, and `relations` lets the tenant's relationships grant access.
        `quota_bytes` and `quota_objects` limit the bucket's size, and null means unlimited. `profile` is the erasure coding
        profile, such as `4+2`. If it is empty, the profile depends on the number of stores. `compression` applies to new
        objects, and `default` follows the option `COMPRESS_OBJECTS`.
      summary: Delete a bucket
      parameters:
      - in: path
        name: name
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - buckets
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/buckets/{name}/objects/:
    get:
      operationId: objects_list
      description: List the objects and subfolders in a folder of the bucket.
      summary: List the objects and subfolders in a folder of the bucket
      parameters:
      - in: query
        name: identity
        schema:
          type: string
          minLength: 1
          default: ''
        description: '`app:NAME` or `role:NAME` of the bucket''s tenant, whose permissions
          count, or `administrator`, who has every grant. The default is the tenant''s
          app `root` if it has a key, and otherwise `administrator`.'
      - in: query
        name: limit
        schema:
          type: integer
          maximum: 1000
          minimum: 1
          default: 100
      - in: path
        name: name
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      - in: query
        name: prefix
        schema:
          type: string
          minLength: 1
          default: ''
        description: A folder, as `2026/`, or the beginning of keys.
      - in: query
        name: token
        schema:
          type: string
          minLength: 1
          default: ''
        description: The `next_token` of the page before.
      tags:
      - buckets
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Folder'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/buckets/{name}/presign/:
    post:
      operationId: objects_presign
      description: Create a presigned URL. It reads, writes or deletes one object
        without credentials until it expires.
      summary: Create a presigned URL
      parameters:
      - in: path
        name: name
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - buckets
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PresignRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Presigned'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/cells/:
    get:
      operationId: cells_list
      description: 'Cells are failure domains: the nodes in one cell are expected
        to fail together.'
      summary: List failure domains
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: name
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: region
        schema:
          type: string
      tags:
      - cells
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedCellList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/cells/{id}/:
    get:
      operationId: cells_retrieve
      description: 'Cells are failure domains: the nodes in one cell are expected
        to fail together.'
      summary: Show a failure domain
      parameters:
      - in: path
        name: id
        schema:
          type: integer
        description: A unique integer value identifying this cell.
        required: true
      tags:
      - cells
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Cell'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/cluster/:
    get:
      operationId: cluster_retrieve
      description: Show the cluster status. It covers the region's nodes, repair and
        rebalancing progress, and any problems.
      summary: Show the cluster status
      tags:
      - cluster
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterStatus'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/credentials/:
    get:
      operationId: credentials_list
      description: Credentials are the access keys of apps. A secret is shown only
        when it is created or reset.
      summary: List credentials
      parameters:
      - in: query
        name: app
        schema:
          type: integer
      - in: query
        name: app_name
        schema:
          type: string
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: enabled
        schema:
          type: boolean
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: tenant
        schema:
          type: string
      tags:
      - credentials
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedCredentialList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: credentials_create
      description: Credentials are the access keys of apps. A secret is shown only
        when it is created or reset.
      summary: Create a credential
      tags:
      - credentials
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CredentialRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IssuedCredential'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/credentials/{access_key}/:
    get:
      operationId: credentials_retrieve
      description: Credentials are the access keys of apps. A secret is shown only
        when it is created or reset.
      summary: Show a credential
      parameters:
      - in: path
        name: access_key
        schema:
          type: string
          pattern: ^(?:(?!/reset-secret/$).)+$
        required: true
      tags:
      - credentials
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Credential'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    patch:
      operationId: credentials_partial_update
      description: Credentials are the access keys of apps. A secret is shown only
        when it is created or reset.
      summary: Change a credential
      parameters:
      - in: path
        name: access_key
        schema:
          type: string
          pattern: ^(?:(?!/reset-secret/$).)+$
        required: true
      tags:
      - credentials
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PatchedCredentialRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Credential'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: credentials_destroy
      description: Credentials are the access keys of apps. A secret is shown only
        when it is created or reset.
      summary: Delete a credential
      parameters:
      - in: path
        name: access_key
        schema:
          type: string
          pattern: ^(?:(?!/reset-secret/$).)+$
        required: true
      tags:
      - credentials
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/credentials/{access_key}/reset-secret/:
    post:
      operationId: credentials_reset_secret_create
      description: Replace the secret of a credential. The old secret stops working
        within a second.
      summary: Replace the secret of a credential
      parameters:
      - in: path
        name: access_key
        schema:
          type: string
          pattern: ^(?:(?!/reset-secret/$).)+$
        required: true
      tags:
      - credentials
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SecretResetRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IssuedCredential'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/encryption-keys/:
    get:
      operationId: encryption_keys_list
      description: |-
        Encryption keys are a tenant's named keys for SSE-KMS.

        Disabling a key makes its objects unreadable within a second. A disabled key can be deleted once nothing needs it.
      summary: List encryption keys
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: enabled
        schema:
          type: boolean
      - in: query
        name: name
        schema:
          type: string
      - in: query
        name: name__startswith
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: tenant
        schema:
          type: string
      tags:
      - encryption-keys
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedEncryptionKeyList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: encryption_keys_create
      description: |-
        Encryption keys are a tenant's named keys for SSE-KMS.

        Disabling a key makes its objects unreadable within a second. A disabled key can be deleted once nothing needs it.
      summary: Create an encryption key
      tags:
      - encryption-keys
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/EncryptionKeyRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EncryptionKey'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/encryption-keys/{id}/:
    get:
      operationId: encryption_keys_retrieve
      description: |-
        Encryption keys are a tenant's named keys for SSE-KMS.

        Disabling a key makes its objects unreadable within a second. A disabled key can be deleted once nothing needs it.
      summary: Show an encryption key
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - encryption-keys
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EncryptionKey'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    patch:
      operationId: encryption_keys_partial_update
      description: |-
        Encryption keys are a tenant's named keys for SSE-KMS.

        Disabling a key makes its objects unreadable within a second. A disabled key can be deleted once nothing needs it.
      summary: Change an encryption key
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - encryption-keys
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PatchedEncryptionKeyChangeRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EncryptionKeyChange'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: encryption_keys_destroy
      description: |-
        Encryption keys are a tenant's named keys for SSE-KMS.

        Disabling a key makes its objects unreadable within a second. A disabled key can be deleted once nothing needs it.
      summary: Delete an encryption key
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - encryption-keys
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/encryption-keys/{id}/rewrap/:
    post:
      operationId: encryption_keys_rewrap_create
      description: Wrap all versions again, after a rotation in Vault or to move the
        key into or out of Vault.
      summary: Wrap all versions again, after a rotation in Vault or to move the key
        into or out of Vault
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - encryption-keys
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/EncryptionKeyRewrapRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EncryptionKey'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/encryption-keys/{id}/rotate/:
    post:
      operationId: encryption_keys_rotate_create
      description: Rotate the key. New objects use a new key version, and existing
        objects remain readable.
      summary: Rotate the key
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - encryption-keys
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EncryptionKey'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/grants/:
    get:
      operationId: grants_list
      description: Grants give permissions to apps. Changes take effect on every worker
        within a second.
      summary: Grants give permissions to apps
      parameters:
      - in: query
        name: action
        schema:
          type: string
      - in: query
        name: app
        schema:
          type: integer
      - in: query
        name: app_name
        schema:
          type: string
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: resource
        schema:
          type: string
      - in: query
        name: tenant
        schema:
          type: string
      tags:
      - grants
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedGrantList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: grants_create
      description: Grants give permissions to apps. Changes take effect on every worker
        within a second.
      summary: Grants give permissions to apps
      tags:
      - grants
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/GrantRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Grant'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/grants/{id}/:
    get:
      operationId: grants_retrieve
      description: Grants give permissions to apps. Changes take effect on every worker
        within a second.
      summary: Grants give permissions to apps
      parameters:
      - in: path
        name: id
        schema:
          type: integer
        description: A unique integer value identifying this grant.
        required: true
      tags:
      - grants
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Grant'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: grants_destroy
      description: Grants give permissions to apps. Changes take effect on every worker
        within a second.
      summary: Grants give permissions to apps
      parameters:
      - in: path
        name: id
        schema:
          type: integer
        description: A unique integer value identifying this grant.
        required: true
      tags:
      - grants
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/groups/:
    get:
      operationId: iam_groups_list
      description: An IAM group applies its policies to each member. List members
        with `iam/users/?tenant=acme&group=developers`.
      summary: List IAM groups
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: name
        schema:
          type: string
      - in: query
        name: name__startswith
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: tenant
        schema:
          type: string
      tags:
      - iam
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedIamGroupList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: iam_groups_create
      description: An IAM group applies its policies to each member. List members
        with `iam/users/?tenant=acme&group=developers`.
      summary: Create an IAM group
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/IamGroupRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamGroup'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/groups/{id}/:
    get:
      operationId: iam_groups_retrieve
      description: An IAM group applies its policies to each member. List members
        with `iam/users/?tenant=acme&group=developers`.
      summary: Show an IAM group
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamGroup'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    patch:
      operationId: iam_groups_partial_update
      description: An IAM group applies its policies to each member. List members
        with `iam/users/?tenant=acme&group=developers`.
      summary: Change an IAM group
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PatchedIamGroupChangeRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamGroupChange'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: iam_groups_destroy
      description: An IAM group applies its policies to each member. List members
        with `iam/users/?tenant=acme&group=developers`.
      summary: Delete an IAM group
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/groups/{id}/add-user/:
    post:
      operationId: iam_groups_add_user_create
      description: Add a user to the group.
      summary: Add a user to the group
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/MemberRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamGroup'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/groups/{id}/attach-policy/:
    post:
      operationId: iam_groups_attach_policy_create
      description: Attach a managed policy.
      summary: Attach a managed policy
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PolicyNameRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamGroup'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/groups/{id}/delete-inline-policy/:
    post:
      operationId: iam_groups_delete_inline_policy_create
      description: Delete an inline policy.
      summary: Delete an inline policy
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/InlinePolicyNameRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamGroup'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/groups/{id}/detach-policy/:
    post:
      operationId: iam_groups_detach_policy_create
      description: Detach a managed policy.
      summary: Detach a managed policy
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PolicyNameRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamGroup'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/groups/{id}/put-inline-policy/:
    post:
      operationId: iam_groups_put_inline_policy_create
      description: Add an inline policy, or replace the one with the same name.
      summary: Add an inline policy, or replace the one with the same name
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/InlinePolicyRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamGroup'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/groups/{id}/remove-user/:
    post:
      operationId: iam_groups_remove_user_create
      description: Remove a user from the group.
      summary: Remove a user from the group
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/MemberRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamGroup'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/policies/:
    get:
      operationId: iam_policies_list
      description: |-
        Managed policies can be attached to users, groups and roles.

        A policy has up to five versions and cannot be deleted while it is attached.
      summary: List managed policies
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: name
        schema:
          type: string
      - in: query
        name: name__startswith
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: tenant
        schema:
          type: string
      tags:
      - iam
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedIamPolicyList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: iam_policies_create
      description: |-
        Managed policies can be attached to users, groups and roles.

        A policy has up to five versions and cannot be deleted while it is attached.
      summary: Create a managed policy
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/IamPolicyRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamPolicy'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/policies/{id}/:
    get:
      operationId: iam_policies_retrieve
      description: |-
        Managed policies can be attached to users, groups and roles.

        A policy has up to five versions and cannot be deleted while it is attached.
      summary: Show a managed policy
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamPolicy'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    patch:
      operationId: iam_policies_partial_update
      description: |-
        Managed policies can be attached to users, groups and roles.

        A policy has up to five versions and cannot be deleted while it is attached.
      summary: Change a managed policy
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PatchedIamPolicyChangeRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamPolicyChange'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: iam_policies_destroy
      description: |-
        Managed policies can be attached to users, groups and roles.

        A policy has up to five versions and cannot be deleted while it is attached.
      summary: Delete a managed policy
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/policies/{id}/delete-version/:
    post:
      operationId: iam_policies_delete_version_create
      description: Delete a policy version other than the default one.
      summary: Delete a policy version other than the default one
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/VersionNumberRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/policies/{id}/versions/:
    get:
      operationId: iam_policies_versions_list
      description: List the versions of a managed policy.
      summary: List the versions of a managed policy
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/IamPolicyVersion'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/roles/:
    get:
      operationId: iam_roles_list
      description: |-
        IAM roles are sets of permissions without their own credentials.

        Deleting a role ends its sessions within a second.
      summary: List IAM roles
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: name
        schema:
          type: string
      - in: query
        name: name__startswith
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: tenant
        schema:
          type: string
      tags:
      - iam
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedIamRoleList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: iam_roles_create
      description: |-
        IAM roles are sets of permissions without their own credentials.

        Deleting a role ends its sessions within a second.
      summary: Create an IAM role
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/IamRoleRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamRole'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/roles/{id}/:
    get:
      operationId: iam_roles_retrieve
      description: |-
        IAM roles are sets of permissions without their own credentials.

        Deleting a role ends its sessions within a second.
      summary: Show an IAM role
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamRole'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    patch:
      operationId: iam_roles_partial_update
      description: |-
        IAM roles are sets of permissions without their own credentials.

        Deleting a role ends its sessions within a second.
      summary: Change an IAM role
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PatchedIamRoleChangeRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamRoleChange'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: iam_roles_destroy
      description: |-
        IAM roles are sets of permissions without their own credentials.

        Deleting a role ends its sessions within a second.
      summary: Delete an IAM role
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/roles/{id}/attach-policy/:
    post:
      operationId: iam_roles_attach_policy_create
      description: Attach a managed policy.
      summary: Attach a managed policy
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PolicyNameRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamRole'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/roles/{id}/delete-inline-policy/:
    post:
      operationId: iam_roles_delete_inline_policy_create
      description: Delete an inline policy.
      summary: Delete an inline policy
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/InlinePolicyNameRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamRole'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/roles/{id}/detach-policy/:
    post:
      operationId: iam_roles_detach_policy_create
      description: Detach a managed policy.
      summary: Detach a managed policy
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PolicyNameRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamRole'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/roles/{id}/put-inline-policy/:
    post:
      operationId: iam_roles_put_inline_policy_create
      description: Add an inline policy, or replace the one with the same name.
      summary: Add an inline policy, or replace the one with the same name
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/InlinePolicyRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamRole'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/users/:
    get:
      operationId: iam_users_list
      description: IAM users are the IAM view of apps. Use `credentials/` to disable
        or delete their access keys.
      summary: List IAM users
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: group
        schema:
          type: string
      - in: query
        name: name
        schema:
          type: string
      - in: query
        name: name__startswith
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: tenant
        schema:
          type: string
      tags:
      - iam
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedIamUserList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: iam_users_create
      description: IAM users are the IAM view of apps. Use `credentials/` to disable
        or delete their access keys.
      summary: Create an IAM user
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/IamUserRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamUser'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/users/{id}/:
    get:
      operationId: iam_users_retrieve
      description: IAM users are the IAM view of apps. Use `credentials/` to disable
        or delete their access keys.
      summary: Show an IAM user
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamUser'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    patch:
      operationId: iam_users_partial_update
      description: IAM users are the IAM view of apps. Use `credentials/` to disable
        or delete their access keys.
      summary: Change an IAM user
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PatchedIamUserChangeRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamUserChange'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: iam_users_destroy
      description: IAM users are the IAM view of apps. Use `credentials/` to disable
        or delete their access keys.
      summary: Delete an IAM user
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/users/{id}/attach-policy/:
    post:
      operationId: iam_users_attach_policy_create
      description: Attach a managed policy.
      summary: Attach a managed policy
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PolicyNameRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamUser'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/users/{id}/create-access-key/:
    post:
      operationId: iam_users_create_access_key_create
      description: Create an access key. Its secret is shown only in this response.
      summary: Create an access key
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IssuedCredential'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/users/{id}/delete-inline-policy/:
    post:
      operationId: iam_users_delete_inline_policy_create
      description: Delete an inline policy.
      summary: Delete an inline policy
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/InlinePolicyNameRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamUser'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/users/{id}/detach-policy/:
    post:
      operationId: iam_users_detach_policy_create
      description: Detach a managed policy.
      summary: Detach a managed policy
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PolicyNameRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamUser'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/iam/users/{id}/put-inline-policy/:
    post:
      operationId: iam_users_put_inline_policy_create
      description: Add an inline policy, or replace the one with the same name.
      summary: Add an inline policy, or replace the one with the same name
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - iam
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/InlinePolicyRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IamUser'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/leases/:
    get:
      operationId: leases_list
      description: Leases assign the region's periodic jobs to nodes. Each shows its
        holder, expiry time and progress.
      summary: List leases of periodic jobs
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      tags:
      - leases
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedLeaseList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/leases/{name}/:
    get:
      operationId: leases_retrieve
      description: Leases assign the region's periodic jobs to nodes. Each shows its
        holder, expiry time and progress.
      summary: Show a lease
      parameters:
      - in: path
        name: name
        schema:
          type: string
        description: A unique value identifying this lease.
        required: true
      tags:
      - leases
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Lease'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/logs/:
    get:
      operationId: logs_list
      description: List recent log lines of all nodes, newest first.
      summary: List recent log lines of all nodes, newest first
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: level
        schema:
          enum:
          - debug
          - info
          - warning
          - error
          - critical
          type: string
          default: ''
          minLength: 1
        description: |-
          And above.

          * `debug` - debug
          * `info` - info
          * `warning` - warning
          * `error` - error
          * `critical` - critical
      - in: query
        name: node
        schema:
          type: string
          minLength: 1
          default: ''
        description: Id or host name.
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: process
        schema:
          type: string
          minLength: 1
          default: ''
        description: The beginning of its name, as `steward`.
      - in: query
        name: text
        schema:
          type: string
          minLength: 1
          default: ''
        description: In the message or a field, as a request id.
      tags:
      - logs
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedLogLineList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/metrics/:
    get:
      operationId: metrics_list
      description: List the metrics of the responding node. These are the values of
        its `/metrics` page, with all names.
      summary: List the metrics of the responding node
      parameters:
      - in: query
        name: name
        schema:
          type: string
          minLength: 1
          default: ''
        description: Only those whose names begin so.
      tags:
      - metrics
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Metric'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/nodes/:
    get:
      operationId: nodes_list
      description: Nodes are the registered servers. See `/api/v1/cluster/` for their
        membership state and stored data.
      summary: List nodes
      parameters:
      - in: query
        name: cell
        schema:
          type: string
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: region
        schema:
          type: string
      - in: query
        name: state
        schema:
          type: string
          enum:
          - active
          - draining
          - removed
        description: |-
          * `active` - Active
          * `draining` - Draining
          * `removed` - Removed
      tags:
      - nodes
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedNodeList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/nodes/{node_id}/:
    get:
      operationId: nodes_retrieve
      description: Nodes are the registered servers. See `/api/v1/cluster/` for their
        membership state and stored data.
      summary: Show a node
      parameters:
      - in: path
        name: node_id
        schema:
          type: string
        required: true
      tags:
      - nodes
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Node'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/nodes/{node_id}/drain/:
    post:
      operationId: nodes_drain_create
      description: Drain (decommission) the node. Its shards move to other nodes while
        it continues to serve requests.
      summary: Drain (decommission) the node
      parameters:
      - in: path
        name: node_id
        schema:
          type: string
        required: true
      tags:
      - nodes
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RemovalRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Node'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/nodes/{node_id}/keep/:
    post:
      operationId: nodes_keep_create
      description: Cancel a drain, or reinstate a removed node. Rebalancing moves
        shards back to it.
      summary: Cancel a drain, or reinstate a removed node
      parameters:
      - in: path
        name: node_id
        schema:
          type: string
        required: true
      tags:
      - nodes
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Node'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/nodes/{node_id}/remove/:
    post:
      operationId: nodes_remove_create
      description: Remove a drained node. It then refuses to start. The request fails
        with 409 while the node has shards.
      summary: Remove a drained node
      parameters:
      - in: path
        name: node_id
        schema:
          type: string
        required: true
      tags:
      - nodes
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Node'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/onboarding/:
    post:
      operationId: onboarding_create
      description: Create a tenant, and its app `root` with a key and full access
        to it. The scope `onboard` is enough.
      summary: Onboard a tenant
      tags:
      - onboarding
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/OnboardingRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Onboarding'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/personaldb/keys/:
    get:
      operationId: personaldb_keys_list
      description: The PersonalDB public keys of the node's region. Anyone may read
        them to verify a group's history.
      summary: Public keys that certify PersonalDB entries
      tags:
      - personaldb
      responses:
        '200':
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/PersonalDbKey'
          description: ''
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: personaldb_keys_rotate
      description: Create a new key, which signs all entries from now on.
      summary: Create a new key, which signs all entries from now on
      tags:
      - personaldb
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PersonalDbKey'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/personaldb/keys/{name}/revoke/:
    post:
      operationId: personaldb_keys_revoke
      description: Revoke a compromised key. Another key takes over and vouches for
        the entries that this one has signed.
      summary: Revoke a compromised key
      parameters:
      - in: path
        name: name
        schema:
          type: string
        required: true
      tags:
      - personaldb
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PersonalDbKey'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/regions/:
    get:
      operationId: regions_list
      description: |-
        A region is a group of nodes that share a regional database.

        Only an empty region can be deleted, through one of its own nodes if it has any. They stop within seconds.
      summary: List regions
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      tags:
      - regions
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedRegionList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: regions_create
      description: |-
        A region is a group of nodes that share a regional database.

        Only an empty region can be deleted, through one of its own nodes if it has any. They stop within seconds.
      summary: Create a region
      tags:
      - regions
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RegionRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Region'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/regions/{name}/:
    get:
      operationId: regions_retrieve
      description: |-
        A region is a group of nodes that share a regional database.

        Only an empty region can be deleted, through one of its own nodes if it has any. They stop within seconds.
      summary: Show a region
      parameters:
      - in: path
        name: name
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - regions
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Region'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: regions_destroy
      description: |-
        A region is a group of nodes that share a regional database.

        Only an empty region can be deleted, through one of its own nodes if it has any. They stop within seconds.
      summary: Delete a region
      parameters:
      - in: path
        name: name
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - regions
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/regions/{name}/give-up/:
    post:
      operationId: regions_give_up_create
      description: Give up a silent region with its buckets. `buckets/?region=NAME`
        lists them.
      summary: Give up a silent region with its buckets
      parameters:
      - in: path
        name: name
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - regions
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RegionLossRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/remotes/:
    get:
      operationId: remotes_list
      description: |-
        Remotes are external S3 endpoints for replication.

        Rules refer to them as `arn:minio:replication::NAME:BUCKET`.
      summary: List remote S3 endpoints
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: name
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: paused
        schema:
          type: boolean
      - in: query
        name: tenant
        schema:
          type: string
      tags:
      - remotes
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedRemoteList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: remotes_create
      description: |-
        Remotes are external S3 endpoints for replication.

        Rules refer to them as `arn:minio:replication::NAME:BUCKET`.
      summary: Create a remote S3 endpoint
      tags:
      - remotes
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RemoteRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Remote'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/remotes/{id}/:
    get:
      operationId: remotes_retrieve
      description: |-
        Remotes are external S3 endpoints for replication.

        Rules refer to them as `arn:minio:replication::NAME:BUCKET`.
      summary: Show a remote S3 endpoint
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - remotes
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Remote'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    patch:
      operationId: remotes_partial_update
      description: |-
        Remotes are external S3 endpoints for replication.

        Rules refer to them as `arn:minio:replication::NAME:BUCKET`.
      summary: Change a remote S3 endpoint
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - remotes
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PatchedRemoteChangeRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RemoteChange'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: remotes_destroy
      description: |-
        Remotes are external S3 endpoints for replication.

        Rules refer to them as `arn:minio:replication::NAME:BUCKET`.
      summary: Delete a remote S3 endpoint
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - remotes
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/remotes/{id}/run-test/:
    post:
      operationId: remotes_run_test_create
      description: Test the destination now, and store the outcome. A failure returns
        409 with the reason.
      summary: Test the destination now, and store the outcome
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - remotes
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DestinationHealth'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/repair/:
    get:
      operationId: repair_retrieve
      description: Show the repair status. It covers stores, their scans, pending
        repairs and problems that need an operator.
      summary: Show the repair status
      tags:
      - repair
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RepairStatus'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/repair/pause/:
    post:
      operationId: repair_pause
      description: Pause all repairs, drains and rebalancing in the region. This takes
        effect within seconds.
      summary: Pause all repairs, drains and rebalancing in the region
      tags:
      - repair
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Pause'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/repair/resume/:
    post:
      operationId: repair_resume
      description: Resume repairs, drains and rebalancing.
      summary: Resume repairs, drains and rebalancing
      tags:
      - repair
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Pause'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/repair/run/:
    post:
      operationId: repair_run
      description: Start scrubs and the scans for missing shards and orphan files.
        Any damage that they find is repaired.
      summary: Start scrubs and the scans for missing shards and orphan files
      tags:
      - repair
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RepairRunRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '202':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RepairRunAnswer'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/search/:
    post:
      operationId: search
      description: |-
        Search the objects of a bucket.

        Searches by key, size, time, content type, tags and metadata return hits in key order. Full-text searches return the
        best matches first.
      summary: Search the objects of a bucket
      tags:
      - search
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SearchRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SearchAnswer'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/statistics/:
    get:
      operationId: statistics_list
      description: |-
        Return the statistics of the node's region, or of one bucket, tenant or node in it.

        A tenant admin gets those of the tenant, or of one of its buckets.
      summary: Requests, latency and capacity over time
      parameters:
      - in: query
        name: bucket
        schema:
          type: string
          minLength: 1
          default: ''
        description: Of this bucket only.
      - in: query
        name: node
        schema:
          type: string
          minLength: 1
          default: ''
        description: 'Of this node only: id or host name.'
      - in: query
        name: span
        schema:
          enum:
          - hour
          - day
          - month
          - year
          type: string
          default: day
          minLength: 1
        description: |-
          In steps of a minute, ten minutes, four hours or a day, the current one last.

          * `hour` - hour
          * `day` - day
          * `month` - month
          * `year` - year
      - in: query
        name: tenant
        schema:
          type: string
          minLength: 1
          default: ''
        description: Of this tenant's buckets only.
      tags:
      - statistics
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Statistics'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/stores/:
    get:
      operationId: stores_list
      description: Stores are the storage paths of nodes. Object metadata refers to
        a store by its `number`.
      summary: List stores
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: node
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: read_only
        schema:
          type: boolean
      - in: query
        name: region
        schema:
          type: string
      tags:
      - stores
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedStoreList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/stores/{store_id}/:
    get:
      operationId: stores_retrieve
      description: Stores are the storage paths of nodes. Object metadata refers to
        a store by its `number`.
      summary: Show a store
      parameters:
      - in: path
        name: store_id
        schema:
          type: string
        required: true
      tags:
      - stores
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Store'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    patch:
      operationId: stores_partial_update
      description: Stores are the storage paths of nodes. Object metadata refers to
        a store by its `number`.
      summary: Change a store
      parameters:
      - in: path
        name: store_id
        schema:
          type: string
        required: true
      tags:
      - stores
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PatchedStoreRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Store'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/stores/{store_id}/keep/:
    post:
      operationId: stores_keep_create
      description: Cancel the removal of a store. Shards that have already moved stay
        where they are.
      summary: Cancel the removal of a store
      parameters:
      - in: path
        name: store_id
        schema:
          type: string
        required: true
      tags:
      - stores
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Store'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/stores/{store_id}/remove/:
    post:
      operationId: stores_remove_create
      description: Remove the store. Its shards move to other stores, and its state
        becomes `removed` once it is empty.
      summary: Remove the store
      parameters:
      - in: path
        name: store_id
        schema:
          type: string
        required: true
      tags:
      - stores
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RemovalRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Store'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/tasks/:
    get:
      operationId: tasks_list
      description: List background tasks, oldest first.
      summary: List background tasks
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: key
        schema:
          type: string
      - in: query
        name: kind
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: priority
        schema:
          type: integer
      - in: query
        name: priority__lte
        schema:
          type: integer
      - in: query
        name: state
        schema:
          type: string
          enum:
          - dead
          - pending
          - running
          - waiting
        description: Only tasks in this state.
      tags:
      - tasks
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedTaskList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/tasks/{id}/:
    get:
      operationId: tasks_retrieve
      description: Background tasks, including those that failed permanently.
      summary: Show a background task
      parameters:
      - in: path
        name: id
        schema:
          type: string
          pattern: ^[0-9]+$
        required: true
      tags:
      - tasks
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Task'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: tasks_destroy
      description: Discard a task that has failed permanently. Its work will not be
        done.
      summary: Delete a background task
      parameters:
      - in: query
        name: force
        schema:
          type: boolean
        description: Even a task that is not dead.
      - in: path
        name: id
        schema:
          type: string
          pattern: ^[0-9]+$
        required: true
      tags:
      - tasks
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/tasks/{id}/requeue/:
    post:
      operationId: tasks_requeue_create
      description: Retry the task now. The response describes the task that will do
        the work.
      summary: Retry the task now
      parameters:
      - in: path
        name: id
        schema:
          type: string
          pattern: ^[0-9]+$
        required: true
      tags:
      - tasks
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Task'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/tasks/requeue/:
    post:
      operationId: tasks_requeue_kind
      description: Retry the permanently failed tasks of one kind. A request retries
        at most 10,000.
      summary: Retry the permanently failed tasks of one kind
      tags:
      - tasks
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/KindRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RequeuedTasks'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/tenants/:
    get:
      operationId: tenants_list
      description: |-
        Tenants are isolated accounts. Disabling one disables its credentials within a second and retains its data.

        `quota_bytes` and `quota_objects` limit all of its buckets together. The rate limits apply per node. Null means
        unlimited.
      summary: List tenants
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: enabled
        schema:
          type: boolean
      - in: query
        name: name
        schema:
          type: string
      - in: query
        name: name__startswith
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      tags:
      - tenants
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedTenantList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: tenants_create
      description: |-
        Tenants are isolated accounts. Disabling one disables its credentials within a second and retains its data.

        `quota_bytes` and `quota_objects` limit all of its buckets together. The rate limits apply per node. Null means
        unlimited.
      summary: Create a tenant
      tags:
      - tenants
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TenantRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Tenant'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/tenants/{name}/:
    get:
      operationId: tenants_retrieve
      description: |-
        Tenants are isolated accounts. Disabling one disables its credentials within a second and retains its data.

        `quota_bytes` and `quota_objects` limit all of its buckets together. The rate limits apply per node. Null means
        unlimited.
      summary: Show a tenant
      parameters:
      - in: path
        name: name
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - tenants
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Tenant'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    patch:
      operationId: tenants_partial_update
      description: |-
        Tenants are isolated accounts. Disabling one disables its credentials within a second and retains its data.

        `quota_bytes` and `quota_objects` limit all of its buckets together. The rate limits apply per node. Null means
        unlimited.
      summary: Change a tenant
      parameters:
      - in: path
        name: name
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - tenants
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PatchedTenantChangeRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TenantChange'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: tenants_destroy
      description: |-
        Tenants are isolated accounts. Disabling one disables its credentials within a second and retains its data.

        `quota_bytes` and `quota_objects` limit all of its buckets together. The rate limits apply per node. Null means
        unlimited.
      summary: Delete a tenant
      parameters:
      - in: path
        name: name
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - tenants
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/tiers/:
    get:
      operationId: tiers_list
      description: Tiers are buckets in other S3 stores that hold the data of a storage
        class.
      summary: List remote tiers
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: paused
        schema:
          type: boolean
      tags:
      - tiers
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedTierList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: tiers_create
      description: Tiers are buckets in other S3 stores that hold the data of a storage
        class.
      summary: Create a remote tier
      tags:
      - tiers
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TierRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Tier'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/tiers/{name}/:
    get:
      operationId: tiers_retrieve
      description: Tiers are buckets in other S3 stores that hold the data of a storage
        class.
      summary: Show a remote tier
      parameters:
      - in: path
        name: name
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - tiers
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Tier'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    patch:
      operationId: tiers_partial_update
      description: Tiers are buckets in other S3 stores that hold the data of a storage
        class.
      summary: Change a remote tier
      parameters:
      - in: path
        name: name
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - tiers
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PatchedTierChangeRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TierChange'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: tiers_destroy
      description: Tiers are buckets in other S3 stores that hold the data of a storage
        class.
      summary: Delete a remote tier
      parameters:
      - in: path
        name: name
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - tiers
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/tiers/{name}/run-test/:
    post:
      operationId: tiers_run_test_create
      description: Test the destination now, and store the outcome. A failure returns
        409 with the reason.
      summary: Test the destination now, and store the outcome
      parameters:
      - in: path
        name: name
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - tiers
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DestinationHealth'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/token/:
    post:
      operationId: token_create
      description: 'Exchange a user name and password for a new token. Send it as
        `Authorization: Token ...`.'
      summary: Get a token for a user name and password
      tags:
      - token
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/AuthTokenRequest'
          application/x-www-form-urlencoded:
            schema:
              $ref: '#/components/schemas/AuthTokenRequest'
        required: true
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AuthToken'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/tokens/:
    get:
      operationId: tokens_list
      description: Tokens let programs use this API on behalf of a user. A super admin
        sees those of all users.
      summary: List REST tokens
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: name
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: scope
        schema:
          type: string
          enum:
          - admin
          - onboard
          - read
        description: |-
          * `read` - Read: what a read-only viewer may do
          * `onboard` - Onboard: only create new tenants
          * `admin` - Admin: everything that you may do
      - in: query
        name: user__username
        schema:
          type: string
      tags:
      - tokens
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedRestTokenList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: tokens_create
      description: Create a token for yourself. It cannot exceed the scope or lifetime
        of the token in this request.
      summary: Create a REST token
      tags:
      - tokens
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RestTokenRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IssuedToken'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/tokens/{id}/:
    get:
      operationId: tokens_retrieve
      description: Tokens let programs use this API on behalf of a user. A super admin
        sees those of all users.
      summary: Show a REST token
      parameters:
      - in: path
        name: id
        schema:
          type: integer
        description: A unique integer value identifying this rest token.
        required: true
      tags:
      - tokens
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RestToken'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: tokens_destroy
      description: Tokens let programs use this API on behalf of a user. A super admin
        sees those of all users.
      summary: Delete a REST token
      parameters:
      - in: path
        name: id
        schema:
          type: integer
        description: A unique integer value identifying this rest token.
        required: true
      tags:
      - tokens
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/usage/:
    get:
      operationId: usage_retrieve
      description: Return the usage of all regions for a range of days. A tenant admin
        gets that of the tenant.
      summary: Byte-hours, requests and transferred bytes for invoices
      parameters:
      - in: query
        name: bucket
        schema:
          type: string
          minLength: 1
        description: Of this bucket only, which may have been deleted.
      - in: query
        name: by
        schema:
          type: string
          minLength: 1
        description: Some of tenant, bucket, region and day, with commas between them.
          The default is tenant.
      - in: query
        name: from
        schema:
          type: string
          minLength: 1
        description: The first day, as 2026-01-01 in UTC. The default is the first
          of the last day's month.
      - in: query
        name: region
        schema:
          type: string
          minLength: 1
        description: Of this region only. The default is all regions.
      - in: query
        name: tenant
        schema:
          type: string
          minLength: 1
        description: Of this tenant only, which may have been deleted.
      - in: query
        name: to
        schema:
          type: string
          minLength: 1
        description: The last day. The default is today.
      tags:
      - usage
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Usage'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/users/:
    get:
      operationId: users_list
      description: Console users sign in to the console and this API. The last active
        super admin cannot be deleted or demoted.
      summary: List console users
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: is_active
        schema:
          type: boolean
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: role
        schema:
          type: string
          enum:
          - Member
          - Onboarder
          - ReadOnlyViewer
          - SuperAdmin
          - TenantAdmin
        description: |-
          * `SuperAdmin` - Super admin
          * `ReadOnlyViewer` - Read-only viewer
          * `Onboarder` - Onboarder
          * `TenantAdmin` - Tenant admin
          * `Member` - Member
      tags:
      - users
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedUserList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: users_create
      description: Console users sign in to the console and this API. The last active
        super admin cannot be deleted or demoted.
      summary: Create a console user
      tags:
      - users
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/UserRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/User'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/users/{username}/:
    get:
      operationId: users_retrieve
      description: Console users sign in to the console and this API. The last active
        super admin cannot be deleted or demoted.
      summary: Show a console user
      parameters:
      - in: path
        name: username
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - users
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/User'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    patch:
      operationId: users_partial_update
      description: Console users sign in to the console and this API. The last active
        super admin cannot be deleted or demoted.
      summary: Change a console user
      parameters:
      - in: path
        name: username
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - users
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PatchedUserChangeRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UserChange'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: users_destroy
      description: Console users sign in to the console and this API. The last active
        super admin cannot be deleted or demoted.
      summary: Delete a console user
      parameters:
      - in: path
        name: username
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - users
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/users/{username}/end-access/:
    post:
      operationId: users_end_access_create
      description: End all access. This deactivates the user and permanently revokes
        their keys, sessions, tokens and links.
      summary: End all access
      parameters:
      - in: path
        name: username
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - users
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/EndAccessRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/users/{username}/reset-otp/:
    post:
      operationId: users_reset_otp_create
      description: Remove the second factor. This ends the user's sessions and revokes
        the user's tokens.
      summary: Remove the second factor
      parameters:
      - in: path
        name: username
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - users
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/users/{username}/set-password/:
    post:
      operationId: users_set_password_create
      description: Set a new password. This ends the user's sessions and revokes the
        user's tokens.
      summary: Set a new password
      parameters:
      - in: path
        name: username
        schema:
          type: string
          pattern: ^[^/]+$
        required: true
      tags:
      - users
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PasswordRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/webhooks/:
    get:
      operationId: webhooks_list
      description: Webhooks receive bucket events. Notification configurations refer
        to them as `arn:aws:sns:REGION:TENANT:NAME`.
      summary: List webhooks
      parameters:
      - name: cursor
        required: false
        in: query
        description: The pagination cursor value.
        schema:
          type: string
      - in: query
        name: enabled
        schema:
          type: boolean
      - in: query
        name: name
        schema:
          type: string
      - name: page_size
        required: false
        in: query
        description: Number of results to return per page.
        schema:
          type: integer
      - in: query
        name: paused
        schema:
          type: boolean
      - in: query
        name: tenant
        schema:
          type: string
      tags:
      - webhooks
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PaginatedWebhookList'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    post:
      operationId: webhooks_create
      description: Webhooks receive bucket events. Notification configurations refer
        to them as `arn:aws:sns:REGION:TENANT:NAME`.
      summary: Create a webhook
      tags:
      - webhooks
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/WebhookRequest'
        required: true
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '201':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IssuedWebhook'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/webhooks/{id}/:
    get:
      operationId: webhooks_retrieve
      description: Webhooks receive bucket events. Notification configurations refer
        to them as `arn:aws:sns:REGION:TENANT:NAME`.
      summary: Show a webhook
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - webhooks
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Webhook'
          description: ''
        '401':
          $ref: '#/components/responses/Unauthorized'
        '404':
          $ref: '#/components/responses/NotFound'
        default:
          $ref: '#/components/responses/Problem'
    patch:
      operationId: webhooks_partial_update
      description: Webhooks receive bucket events. Notification configurations refer
        to them as `arn:aws:sns:REGION:TENANT:NAME`.
      summary: Change a webhook
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - webhooks
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PatchedWebhookChangeRequest'
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WebhookChange'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
    delete:
      operationId: webhooks_destroy
      description: Webhooks receive bucket events. Notification configurations refer
        to them as `arn:aws:sns:REGION:TENANT:NAME`.
      summary: Delete a webhook
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - webhooks
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '204':
          description: No response body
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/webhooks/{id}/reset-secret/:
    post:
      operationId: webhooks_reset_secret_create
      description: Replace the webhook's secret. Later messages are signed with the
        new one.
      summary: Replace the webhook's secret
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - webhooks
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IssuedWebhook'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
  /api/v1/webhooks/{id}/run-test/:
    post:
      operationId: webhooks_run_test_create
      description: Test the destination now, and store the outcome. A failure returns
        409 with the reason.
      summary: Test the destination now, and store the outcome
      parameters:
      - in: path
        name: id
        schema:
          type: string
        description: Its number, or `TENANT/NAME`.
        required: true
      tags:
      - webhooks
      security:
      - tokenAuth: []
      - cookieAuth: []
      responses:
        '200':
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DestinationHealth'
          description: ''
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthorized'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '409':
          $ref: '#/components/responses/Conflict'
        default:
          $ref: '#/components/responses/Problem'
components:
  schemas:
    Access:
      type: object
      description: Access to a bucket or one of its folders.
      properties:
        id:
          type: integer
          readOnly: true
        bucket:
          type: string
          maxLength: 63
        folder:
          type: string
          default: ''
          description: Empty for the whole bucket.
        recipient_type:
          $ref: '#/components/schemas/RecipientTypeEnum'
        recipient:
          type: string
          description: The name of a user, app or provider group, or an invitation's
            label.
        access:
          $ref: '#/components/schemas/AccessEnum'
        expires_at:
          type: string
          format: date-time
          readOnly: true
          nullable: true
          description: When an invitation expires.
        created_at:
          type: string
          format: date-time
          readOnly: true
      required:
      - access
      - bucket
      - created_at
      - expires_at
      - id
      - recipient
      - recipient_type
      example:
        id: 7
        bucket: photos
        folder: 2026/
        recipient_type: group
        recipient: photographers
        access: read
        expires_at: null
        created_at: '2026-01-31T09:30:00Z'
    AccessEnum:
      enum:
      - read
      - read-write
      type: string
      description: |-
        * `read` - Read
        * `read-write` - Read and write
    AccessRequest:
      type: object
      description: Access to a bucket or one of its folders.
      properties:
        bucket:
          type: string
          minLength: 1
          maxLength: 63
        folder:
          type: string
          default: ''
          description: Empty for the whole bucket.
        recipient_type:
          $ref: '#/components/schemas/RecipientTypeEnum'
        recipient:
          type: string
          minLength: 1
          description: The name of a user, app or provider group, or an invitation's
            label.
        access:
          $ref: '#/components/schemas/AccessEnum'
      required:
      - access
      - bucket
      - recipient
      - recipient_type
      example:
        bucket: photos
        folder: 2026/
        recipient_type: group
        recipient: photographers
        access: read
    App:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        tenant:
          type: string
        name:
          type: string
          description: A new one has at most 63 characters; an IAM user may have 64.
          maxLength: 64
        enabled:
          type: boolean
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
      required:
      - created_at
      - enabled
      - id
      - name
      - tenant
      example:
        id: 7
        tenant: acme
        name: web
        enabled: true
        created_at: '2026-01-31T09:30:00Z'
    AppChange:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        tenant:
          type: string
          readOnly: true
        name:
          type: string
          readOnly: true
        enabled:
          type: boolean
        created_at:
          type: string
          format: date-time
          readOnly: true
      required:
      - created_at
      - id
      - name
      - tenant
      example:
        id: 7
        tenant: acme
        name: web
        enabled: true
        created_at: '2026-01-31T09:30:00Z'
    AppRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        tenant:
          type: string
          minLength: 1
        name:
          type: string
          minLength: 1
          description: A new one has at most 63 characters; an IAM user may have 64.
          maxLength: 64
        client_id:
          type: string
          writeOnly: true
          minLength: 1
          description: The access key to use, of 3 to 128 characters. It is generated
            if omitted.
        client_secret:
          type: string
          writeOnly: true
          minLength: 1
          description: The secret key to use, of 8 to 256 characters. It is generated
            if omitted.
      required:
      - name
      - tenant
      example:
        tenant: acme
        name: web
    AuditEntry:
      type: object
      properties:
        id:
          type: integer
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
        actor:
          type: string
          readOnly: true
        action:
          type: string
          readOnly: true
        target:
          type: string
          readOnly: true
        tenant:
          type: string
          readOnly: true
        reason:
          type: string
          readOnly: true
        request_id:
          type: string
          readOnly: true
        before:
          readOnly: true
          nullable: true
        after:
          readOnly: true
          nullable: true
        client_address:
          type: string
          readOnly: true
        summary:
          type: string
          description: The values that differ between `before` and `after`, in one
            line. Long values are shortened.
          readOnly: true
      required:
      - action
      - actor
      - after
      - before
      - client_address
      - created_at
      - id
      - reason
      - request_id
      - summary
      - target
      - tenant
      example:
        id: 7
        created_at: '2026-01-31T09:30:00Z'
        actor: user:ada
        action: bucket.create
        target: photos
        tenant: acme
        reason: ticket 42
        request_id: 5F0C1D2E3A4B5C6D
        before: null
        after:
          name: photos
        client_address: 192.0.2.7
        summary: 'name: photos'
    AuthToken:
      type: object
      description: A sign-in. Unknown fields are rejected, so that a misspelled scope
        does not give a wider token.
      properties:
        id:
          type: integer
          readOnly: true
        name:
          type: string
          description: Unique among the user's tokens.
          maxLength: 63
        scope:
          allOf:
          - $ref: '#/components/schemas/TokenScopeEnum'
          description: |-
            By default, all that you may do.

            * `read` - Read: what a read-only viewer may do
            * `onboard` - Onboard: only create new tenants
            * `admin` - Admin: everything that you may do
        created_at:
          type: string
          format: date-time
          readOnly: true
        expires_at:
          type: string
          format: date-time
          readOnly: true
          nullable: true
          description: Null if it predates 0.5.
        last_used_at:
          type: string
          format: date-time
          readOnly: true
          nullable: true
        token:
          type: string
          readOnly: true
      required:
      - created_at
      - expires_at
      - id
      - last_used_at
      - token
      example:
        id: 7
        name: ''
        scope: read
        created_at: '2026-01-31T09:30:00Z'
        expires_at: null
        last_used_at: null
        token: 9944b09199c62bcf9418ad846dd0e4bbdfc6ee4b
    AuthTokenRequest:
      type: object
      description: A sign-in. Unknown fields are rejected, so that a misspelled scope
        does not give a wider token.
      properties:
        name:
          type: string
          minLength: 1
          description: Unique among the user's tokens.
          maxLength: 63
        scope:
          allOf:
          - $ref: '#/components/schemas/TokenScopeEnum'
          description: |-
            By default, all that you may do.

            * `read` - Read: what a read-only viewer may do
            * `onboard` - Onboard: only create new tenants
            * `admin` - Admin: everything that you may do
        expires_seconds:
          type: integer
          writeOnly: true
          description: 'The lifetime: 90 days by default, and 365 days at most.'
        username:
          type: string
          writeOnly: true
          minLength: 1
        password:
          type: string
          writeOnly: true
          minLength: 1
        otp:
          type: string
          writeOnly: true
          description: A code from the authenticator app, or a recovery code. Required
            if the user has a second factor.
          maxLength: 64
      required:
      - password
      - username
      example:
        name: ''
        scope: read
        expires_seconds: 0
        username: ada
        password: correct-horse-battery
        otp: '492039'
    BlankEnum:
      enum:
      - ''
    Bucket:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        name:
          type: string
          maxLength: 63
        tenant:
          type: string
        region:
          type: string
        public_read:
          type: boolean
          readOnly: true
        relations:
          type: boolean
          readOnly: true
          default: false
        object_lock:
          type: boolean
          default: false
        quota_bytes:
          type: integer
          readOnly: true
          nullable: true
        quota_objects:
          type: integer
          readOnly: true
          nullable: true
        stored_bytes:
          type: integer
          readOnly: true
          nullable: true
          description: Of all versions.
        stored_versions:
          type: integer
          readOnly: true
          nullable: true
          description: With delete markers.
        profile:
          type: string
          readOnly: true
        state:
          allOf:
          - $ref: '#/components/schemas/BucketStateEnum'
          readOnly: true
        generation:
          type: integer
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
        public:
          type: boolean
          readOnly: true
          description: Whether the bucket is public, as in GetBucketPolicyStatus.
        public_through:
          type: array
          items:
            type: string
          readOnly: true
          description: 'What makes the bucket public: `public_read`, `policy`, `acl`,
            or `objects` with a public ACL.'
        compression:
          allOf:
          - $ref: '#/components/schemas/CompressionEnum'
          readOnly: true
        saved_bytes:
          type: integer
          readOnly: true
          nullable: true
          description: How much of `stored_bytes` compression saves.
      required:
      - compression
      - created_at
      - generation
      - id
      - name
      - profile
      - public
      - public_read
      - public_through
      - quota_bytes
      - quota_objects
      - region
      - relations
      - saved_bytes
      - state
      - stored_bytes
      - stored_versions
      - tenant
      example:
        id: 12
        name: photos
        tenant: acme
        region: us-east-1
        public_read: false
        relations: false
        object_lock: false
        quota_bytes: 1099511627776
        quota_objects: null
        stored_bytes: 183204
        stored_versions: 1
        profile: 4+2
        state: ready
        generation: 0
        created_at: '2026-01-31T09:30:00Z'
        public: false
        public_through:
        - ''
        compression: default
        saved_bytes: null
    BucketChange:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        name:
          type: string
          readOnly: true
        tenant:
          type: string
          readOnly: true
        region:
          type: string
          readOnly: true
        public_read:
          type: boolean
        relations:
          type: boolean
        object_lock:
          type: boolean
          readOnly: true
        quota_bytes:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
        quota_objects:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
        stored_bytes:
          type: integer
          readOnly: true
          nullable: true
          description: Of all versions.
        stored_versions:
          type: integer
          readOnly: true
          nullable: true
          description: With delete markers.
        profile:
          type: string
          maxLength: 5
        state:
          allOf:
          - $ref: '#/components/schemas/BucketStateEnum'
          readOnly: true
        generation:
          type: integer
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
        public:
          type: boolean
          readOnly: true
          description: Whether the bucket is public, as in GetBucketPolicyStatus.
        public_through:
          type: array
          items:
            type: string
          readOnly: true
          description: 'What makes the bucket public: `public_read`, `policy`, `acl`,
            or `objects` with a public ACL.'
        compression:
          $ref: '#/components/schemas/CompressionEnum'
        saved_bytes:
          type: integer
          readOnly: true
          nullable: true
          description: How much of `stored_bytes` compression saves.
      required:
      - created_at
      - generation
      - id
      - name
      - object_lock
      - public
      - public_through
      - region
      - saved_bytes
      - state
      - stored_bytes
      - stored_versions
      - tenant
      example:
        id: 12
        name: photos
        tenant: acme
        region: us-east-1
        public_read: false
        relations: false
        object_lock: false
        quota_bytes: 1099511627776
        quota_objects: null
        stored_bytes: 183204
        stored_versions: 1
        profile: 4+2
        state: ready
        generation: 0
        created_at: '2026-01-31T09:30:00Z'
        public: false
        public_through:
        - ''
        compression: default
        saved_bytes: null
    BucketRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        name:
          type: string
          minLength: 1
          maxLength: 63
        tenant:
          type: string
          minLength: 1
        region:
          type: string
          minLength: 1
        object_lock:
          type: boolean
          default: false
      required:
      - name
      - region
      - tenant
      example:
        name: photos
        tenant: acme
        region: us-east-1
        object_lock: false
    BucketStateEnum:
      enum:
      - creating
      - ready
      - deleting
      type: string
      description: |-
        * `creating` - Creating
        * `ready` - Ready
        * `deleting` - Deleting
    Cell:
      type: object
      properties:
        id:
          type: integer
          readOnly: true
        name:
          type: string
          maxLength: 63
        region:
          type: string
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
      required:
      - created_at
      - id
      - name
      - region
      example:
        id: 7
        name: rack-1
        region: us-east-1
        created_at: '2026-01-31T09:30:00Z'
    ClusterCertificate:
      type: object
      properties:
        name:
          type: string
          description: node (the responding node's certificate) or authority.
        expires_at:
          type: string
          format: date-time
      required:
      - expires_at
      - name
      example:
        name: node
        expires_at: '2026-01-31T09:30:00Z'
    ClusterDatabase:
      type: object
      properties:
        primary:
          type: string
          nullable: true
          description: 'null: the responding node reaches no primary.'
        summary:
          type: string
        members:
          type: array
          items:
            $ref: '#/components/schemas/DatabaseMember'
        strict:
          type: boolean
          description: Whether commits wait when no standby is available.
        tolerated_failures:
          type: integer
          description: The number of further database nodes that may fail.
        not_survived:
          type: array
          items:
            type: string
          description: The failures that a cluster of this size does not survive.
        problems:
          type: array
          items:
            type: string
          description: These are also among the troubles.
        certificates:
          type: array
          items:
            $ref: '#/components/schemas/ClusterCertificate'
      required:
      - certificates
      - members
      - not_survived
      - primary
      - problems
      - strict
      - summary
      - tolerated_failures
      example:
        primary: anvil1
        summary: The database tolerates the failure of 1 node.
        members:
        - name: anvil2
          address: 10.0.0.8
          role: standby
          synchronous: true
          lag_bytes: 0
          voter: true
          leaving: false
        strict: true
        tolerated_failures: 1
        not_survived: []
        problems: []
        certificates:
        - name: node
          expires_at: '2026-01-31T09:30:00Z'
    ClusterNode:
      type: object
      properties:
        name:
          type: string
        node_id:
          type: string
        region:
          type: string
        cell:
          type: string
          nullable: true
        state:
          type: string
          description: active, draining, drained (ready to be removed) or removed.
        member:
          type: string
          nullable: true
          description: 'Membership state as seen by the answering node: alive, suspect,
            dead, left, apart (running but unreachable: a network partition) or unknown;
            null: the node is not part of a cluster.'
        stores:
          type: array
          items:
            type: integer
        held_shards:
          type: integer
          nullable: true
        held_bytes:
          type: integer
          nullable: true
        capacity_bytes:
          type: integer
          description: Stores on one drive count once.
        free_bytes:
          type: integer
        api_address:
          type: string
        version:
          type: string
        started_at:
          type: string
          format: date-time
        created_at:
          type: string
          format: date-time
      required:
      - api_address
      - capacity_bytes
      - cell
      - created_at
      - free_bytes
      - held_bytes
      - held_shards
      - member
      - name
      - node_id
      - region
      - started_at
      - state
      - stores
      - version
      example:
        name: node-1
        node_id: 6f1b7c9e52d84a0b9c3d1e7f8a2b4c6d
        region: us-east-1
        cell: rack-1
        state: active
        member: alive
        stores:
        - 0
        - 1
        held_shards: 120
        held_bytes: 900000
        capacity_bytes: 4000787030016
        free_bytes: 3100000000000
        api_address: http://10.0.0.7:50051
        version: 0.1.0
        started_at: '2026-01-31T09:30:00Z'
        created_at: '2026-01-31T09:30:00Z'
    ClusterStatus:
      type: object
      properties:
        well:
          type: boolean
        troubles:
          type: array
          items:
            type: string
        notices:
          type: array
          items:
            type: string
          description: Slow drives and incomplete imports. They do not affect `well`.
        protection:
          $ref: '#/components/schemas/Protection'
        striping:
          $ref: '#/components/schemas/Striping'
        room:
          $ref: '#/components/schemas/Room'
        redundancy:
          $ref: '#/components/schemas/Redundancy'
        healing:
          $ref: '#/components/schemas/Healing'
        stores:
          $ref: '#/components/schemas/UnusualStores'
        nodes:
          type: array
          items:
            $ref: '#/components/schemas/ClusterNode'
        regions:
          type: array
          items:
            $ref: '#/components/schemas/RegionStatus'
          description: All regions. The other fields describe this node's.
        lost_stores:
          type: array
          items:
            $ref: '#/components/schemas/LostStore'
        database:
          allOf:
          - $ref: '#/components/schemas/EmbeddedDatabase'
          nullable: true
          description: 'null: the node has no embedded database.'
        cluster_database:
          allOf:
          - $ref: '#/components/schemas/ClusterDatabase'
          nullable: true
          description: 'null: the cluster was not created by `anvil cluster init`.'
      required:
      - cluster_database
      - database
      - healing
      - lost_stores
      - nodes
      - notices
      - protection
      - redundancy
      - regions
      - room
      - stores
      - striping
      - troubles
      - well
      example:
        well: true
        troubles: []
        notices:
        - ''
        protection:
          machines: 0
          more_drives: 0
          drives: 0
          summary: ''
          shards:
            machines: 0
            more_drives: 0
            drives: 0
          metadata:
            machines: 0
            more_drives: 0
            drives: 0
        striping:
          profile: 4+2
          tolerated_machines: 0
          tolerated_drives: 0
          is_default: false
          usable_bytes: 0
          stranded_bytes: 0
          objects_by_profile: {}
          notices:
          - ''
        room:
          capacity_bytes: 4000787030016
          free_bytes: 3100000000000
        redundancy:
          degraded: 0
          no_redundancy: 0
          unreadable: 0
          exact: false
        healing:
          paused: false
          missing: 0
          corrupt: 0
          unreachable: 0
          to_move: 0
          repaired: 0
          moved: 0
          written_bytes: 0
          since: null
          bytes_left: 0
          seconds_left: null
        stores:
          full: []
          away: []
          leaving: []
          read_only: []
        nodes:
        - name: node-1
          node_id: 6f1b7c9e52d84a0b9c3d1e7f8a2b4c6d
          region: us-east-1
          cell: rack-1
          state: active
          member: alive
          stores:
          - 0
          - 1
          held_shards: 120
          held_bytes: 900000
          capacity_bytes: 4000787030016
          free_bytes: 3100000000000
          api_address: http://10.0.0.7:50051
          version: 0.1.0
          started_at: '2026-01-31T09:30:00Z'
          created_at: '2026-01-31T09:30:00Z'
        regions:
        - name: eu-west-1
          state: up
          last_seen_at: null
          nodes: 0
          stores: 0
          lost_stores: 0
          buckets: 0
          capacity_bytes: 4000787030016
          free_bytes: 3100000000000
          versions:
          - 0.5.0
          endpoints:
          - http://10.0.0.7:50051
          former_names:
          - ''
          created_at: '2026-01-31T09:30:00Z'
        lost_stores: []
        database:
          path: /data/d1
          wanted_mirrors: 1
          current_mirrors: 1
          mirrors:
          - path: /data/d2
            state: current
            size_bytes: 83000000
          problems: []
          notices: []
        cluster_database:
          primary: anvil1
          summary: The database tolerates the failure of 1 node.
          members:
          - name: anvil2
            address: 10.0.0.8
            role: standby
            synchronous: true
            lag_bytes: 0
            voter: true
            leaving: false
          strict: true
          tolerated_failures: 1
          not_survived: []
          problems: []
          certificates:
          - name: node
            expires_at: '2026-01-31T09:30:00Z'
    CompressionEnum:
      enum:
      - default
      - 'on'
      - 'off'
      type: string
      description: |-
        * `default` - Server default
        * `on` - On
        * `off` - Off
    Concern:
      type: object
      properties:
        text:
          type: string
        advice:
          type: string
      required:
      - advice
      - text
      example:
        text: ''
        advice: ''
    Credential:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        app:
          type: integer
        tenant:
          type: string
          readOnly: true
        app_name:
          type: string
          readOnly: true
        access_key:
          type: string
          readOnly: true
        enabled:
          type: boolean
        key_id:
          type: string
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
        rotated_at:
          type: string
          format: date-time
          readOnly: true
        service_account:
          type: boolean
          readOnly: true
        name:
          type: string
          readOnly: true
        expires_at:
          type: string
          format: date-time
          readOnly: true
          nullable: true
        policy:
          type: string
          readOnly: true
          description: The policy of a service account.
      required:
      - access_key
      - app
      - app_name
      - created_at
      - expires_at
      - id
      - key_id
      - name
      - policy
      - rotated_at
      - service_account
      - tenant
      example:
        id: 7
        app: 7
        tenant: acme
        app_name: web
        access_key: app_5f0c1d2e3a4b5c6d7e8f9a0b1c2d3e4f
        enabled: true
        key_id: primary
        created_at: '2026-01-31T09:30:00Z'
        rotated_at: '2026-01-31T09:30:00Z'
        service_account: false
        name: ''
        expires_at: null
        policy: ''
    CredentialRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        app:
          oneOf:
          - type: integer
          - type: string
          description: Its number, or `TENANT/NAME`.
        enabled:
          type: boolean
        client_id:
          type: string
          writeOnly: true
          minLength: 1
          description: The access key to use, of 3 to 128 characters. It is generated
            if omitted.
        client_secret:
          type: string
          writeOnly: true
          minLength: 1
          description: The secret key to use, of 8 to 256 characters. It is generated
            if omitted.
      required:
      - app
      example:
        app: acme/web
    DatabaseMember:
      type: object
      properties:
        name:
          type: string
        address:
          type: string
        role:
          type: string
          description: primary, standby, starting or unreachable.
        synchronous:
          type: boolean
          description: Whether this standby can confirm commits.
        lag_bytes:
          type: integer
          nullable: true
          description: The WAL that a standby has not yet flushed.
        voter:
          type: boolean
          description: Whether the member votes in etcd.
        leaving:
          type: boolean
          description: Whether the member is handing its role to another node.
      required:
      - address
      - lag_bytes
      - leaving
      - name
      - role
      - synchronous
      - voter
      example:
        name: anvil2
        address: 10.0.0.8
        role: standby
        synchronous: true
        lag_bytes: 0
        voter: true
        leaving: false
    DatabaseMirror:
      type: object
      properties:
        path:
          type: string
          description: The storage path that holds the mirror.
        state:
          type: string
          description: current (it holds every acknowledged write), building or behind.
        size_bytes:
          type: integer
      required:
      - path
      - size_bytes
      - state
      example:
        path: /data/d2
        state: current
        size_bytes: 83000000
    DestinationHealth:
      type: object
      properties:
        state:
          type: string
          description: One of working, failing, untested, paused, disabled.
        last_error:
          type: string
        last_error_at:
          type: string
          format: date-time
          nullable: true
      required:
      - last_error
      - last_error_at
      - state
      example:
        state: ''
        last_error: ''
        last_error_at: null
    DestinationHealthRequest:
      type: object
      properties:
        state:
          type: string
          minLength: 1
          description: One of working, failing, untested, paused, disabled.
        last_error:
          type: string
        last_error_at:
          type: string
          format: date-time
          nullable: true
      required:
      - last_error
      - last_error_at
      - state
      example:
        state: ''
        last_error: ''
        last_error_at: null
    EmbeddedDatabase:
      type: object
      properties:
        path:
          type: string
          description: The storage path that holds the database.
        wanted_mirrors:
          type: integer
        current_mirrors:
          type: integer
        mirrors:
          type: array
          items:
            $ref: '#/components/schemas/DatabaseMirror'
        problems:
          type: array
          items:
            type: string
          description: These are also among the troubles.
        notices:
          type: array
          items:
            type: string
          description: What needs a decision but reduces no redundancy.
      required:
      - current_mirrors
      - mirrors
      - notices
      - path
      - problems
      - wanted_mirrors
      example:
        path: /data/d1
        wanted_mirrors: 1
        current_mirrors: 1
        mirrors:
        - path: /data/d2
          state: current
          size_bytes: 83000000
        problems: []
        notices: []
    EncryptionKey:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: string
          format: uuid
          readOnly: true
        tenant:
          type: string
        name:
          type: string
          maxLength: 128
        enabled:
          type: boolean
          readOnly: true
        vault_key:
          type: string
          description: The transit key of Vault that wraps this key. If it is empty,
            the server key does.
          maxLength: 128
        created_at:
          type: string
          format: date-time
          readOnly: true
      required:
      - created_at
      - enabled
      - id
      - name
      - tenant
      example:
        id: 0c5e8a52-1d1f-4c0e-9a53-1f1f4f7f7e0b
        tenant: acme
        name: payroll
        enabled: true
        vault_key: anvil-payroll
        created_at: '2026-01-31T09:30:00Z'
    EncryptionKeyChange:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: string
          format: uuid
          readOnly: true
        tenant:
          type: string
          readOnly: true
        name:
          type: string
          readOnly: true
        enabled:
          type: boolean
        vault_key:
          type: string
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
      required:
      - created_at
      - id
      - name
      - tenant
      - vault_key
      example:
        id: 0c5e8a52-1d1f-4c0e-9a53-1f1f4f7f7e0b
        tenant: acme
        name: payroll
        enabled: true
        vault_key: anvil-payroll
        created_at: '2026-01-31T09:30:00Z'
    EncryptionKeyRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        tenant:
          type: string
          minLength: 1
        name:
          type: string
          minLength: 1
          maxLength: 128
        vault_key:
          type: string
          description: The transit key of Vault that wraps this key. If it is empty,
            the server key does.
          maxLength: 128
      required:
      - name
      - tenant
      example:
        tenant: acme
        name: payroll
        vault_key: anvil-payroll
    EncryptionKeyRewrapRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        vault_key:
          type: string
          minLength: 1
          description: Use this transit key from now on.
          maxLength: 128
        without_vault:
          type: boolean
          default: false
          description: Use the server key from now on.
      example:
        vault_key: anvil-payroll
        without_vault: false
    EndAccessRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        disable_created_keys:
          type: boolean
          default: false
          description: Also disable the keys that the user created or reset for other
            apps.
      example:
        disable_created_keys: false
    Facets:
      type: object
      properties:
        values:
          type: object
          additionalProperties:
            type: object
            additionalProperties:
              type: integer
          description: How often each value of a field occurs.
        counted:
          type: integer
          description: Hits; at most 10,000.
        complete:
          type: boolean
          description: Whether these are all hits.
      required:
      - complete
      - counted
      - values
      example:
        values: {}
        counted: 0
        complete: false
    FailingTask:
      type: object
      properties:
        id:
          type: integer
        kind:
          type: string
        key:
          type: string
          nullable: true
        attempts:
          type: integer
        dead:
          type: boolean
        due:
          type: string
          format: date-time
        error:
          type: string
      required:
      - attempts
      - dead
      - due
      - error
      - id
      - key
      - kind
      example:
        id: 7
        kind: ''
        key: 2026/cat.jpg
        attempts: 0
        dead: false
        due: '2026-01-31T09:30:00Z'
        error: ''
    FixedTypeEnum:
      enum:
      - ssd
      - hdd
      type: string
      description: |-
        * `ssd` - SSD
        * `hdd` - HDD
    Folder:
      type: object
      properties:
        folders:
          type: array
          items:
            type: string
          description: Whole prefixes, each with its slash.
        objects:
          type: array
          items:
            $ref: '#/components/schemas/ListedObject'
        next_token:
          type: string
          nullable: true
          description: 'Null: there are no more.'
      required:
      - folders
      - next_token
      - objects
      example:
        folders:
        - ''
        objects:
        - key: 2026/cat.jpg
          size: 183204
          modified: '2026-01-31T09:30:00Z'
          etag: 5d41402abc4b2a76b9719d911017c592
          storage_class: STANDARD
        next_token: null
    GivenAccess:
      type: object
      description: A new or changed access entry. The password and the link are returned
        only once.
      properties:
        id:
          type: integer
          readOnly: true
        bucket:
          type: string
          maxLength: 63
        folder:
          type: string
          default: ''
          description: Empty for the whole bucket.
        recipient_type:
          $ref: '#/components/schemas/RecipientTypeEnum'
        recipient:
          type: string
          description: The name of a user, app or provider group, or an invitation's
            label.
        access:
          $ref: '#/components/schemas/AccessEnum'
        expires_at:
          type: string
          format: date-time
          readOnly: true
          nullable: true
          description: When an invitation expires.
        created_at:
          type: string
          format: date-time
          readOnly: true
        password:
          type: string
          readOnly: true
          nullable: true
          description: The password of a `new-user`.
        invitation_url:
          type: string
          readOnly: true
          nullable: true
          description: The link of an `invitation`.
      required:
      - access
      - bucket
      - created_at
      - expires_at
      - id
      - invitation_url
      - password
      - recipient
      - recipient_type
      example:
        id: 7
        bucket: photos
        folder: ''
        recipient_type: user
        recipient: photographers
        access: read
        expires_at: null
        created_at: '2026-01-31T09:30:00Z'
        password: correct-horse-battery
        invitation_url: null
    Grant:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        app:
          type: integer
        tenant:
          type: string
          readOnly: true
        app_name:
          type: string
          readOnly: true
        action:
          type: string
          description: '`object:read`, `bucket:*`, `*` ...'
          maxLength: 64
        resource:
          type: string
          description: A bucket, `bucket/key`, a prefix with `*`, or `*`.
          maxLength: 1100
        created_at:
          type: string
          format: date-time
          readOnly: true
      required:
      - action
      - app
      - app_name
      - created_at
      - id
      - resource
      - tenant
      example:
        id: 7
        app: 7
        tenant: acme
        app_name: web
        action: object:read
        resource: photos/*
        created_at: '2026-01-31T09:30:00Z'
    GrantRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        app:
          oneOf:
          - type: integer
          - type: string
          description: Its number, or `TENANT/NAME`.
        action:
          type: string
          minLength: 1
          description: '`object:read`, `bucket:*`, `*` ...'
          maxLength: 64
        resource:
          type: string
          minLength: 1
          description: A bucket, `bucket/key`, a prefix with `*`, or `*`.
          maxLength: 1100
      required:
      - action
      - app
      - resource
      example:
        app: acme/web
        action: object:read
        resource: photos/*
    Healing:
      type: object
      properties:
        paused:
          type: boolean
        missing:
          type: integer
          description: Shards waiting for repair, like the next two.
        corrupt:
          type: integer
        unreachable:
          type: integer
          description: Including those on lost stores.
        to_move:
          type: integer
          description: Shards to move off drained nodes and removed stores, and by
            rebalancing.
        repaired:
          type: integer
          description: Since the current or last repair began, like the next two.
        moved:
          type: integer
        written_bytes:
          type: integer
        since:
          type: string
          format: date-time
          nullable: true
        bytes_left:
          type: integer
        seconds_left:
          type: integer
          nullable: true
          description: 'null: not known.'
      required:
      - bytes_left
      - corrupt
      - missing
      - moved
      - paused
      - repaired
      - seconds_left
      - since
      - to_move
      - unreachable
      - written_bytes
      example:
        paused: false
        missing: 0
        corrupt: 0
        unreachable: 0
        to_move: 0
        repaired: 0
        moved: 0
        written_bytes: 0
        since: null
        bytes_left: 0
        seconds_left: null
    Hit:
      type: object
      properties:
        key:
          type: string
        size:
          type: integer
        modified:
          type: string
          format: date-time
        etag:
          type: string
        content_type:
          type: string
        storage_class:
          type: string
        metadata:
          type: object
          additionalProperties:
            type: string
        tags:
          type: object
          additionalProperties:
            type: string
          description: If the filter names any.
        snippet:
          type: string
          description: Plain text from the place that matches best.
        partial:
          type: string
          description: 'If only part of the object''s text is indexed: what is missing.'
      required:
      - content_type
      - etag
      - key
      - modified
      - size
      - storage_class
      example:
        key: 2026/cat.jpg
        size: 183204
        modified: '2026-01-31T09:30:00Z'
        etag: 5d41402abc4b2a76b9719d911017c592
        content_type: image/jpeg
        storage_class: STANDARD
        metadata: {}
        tags: {}
        snippet: ''
        partial: ''
    IamGroup:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        tenant:
          type: string
        name:
          type: string
          maxLength: 128
        path:
          type: string
          default: /
          description: Part of the ARN.
          maxLength: 512
        policies:
          type: array
          items:
            type: string
          readOnly: true
        inline_policies:
          type: object
          additionalProperties:
            type: object
            additionalProperties: {}
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
      required:
      - created_at
      - id
      - inline_policies
      - name
      - policies
      - tenant
      example:
        id: 7
        tenant: acme
        name: developers
        path: /
        policies:
        - aws/AmazonS3ReadOnlyAccess
        inline_policies:
          read-photos:
            Version: '2012-10-17'
            Statement:
            - Effect: Allow
              Action: s3:GetObject
              Resource: arn:aws:s3:::photos/*
        created_at: '2026-01-31T09:30:00Z'
    IamGroupChange:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        tenant:
          type: string
          readOnly: true
        name:
          type: string
          maxLength: 128
        path:
          type: string
          default: /
          description: Part of the ARN.
          maxLength: 512
        policies:
          type: array
          items:
            type: string
          readOnly: true
        inline_policies:
          type: object
          additionalProperties:
            type: object
            additionalProperties: {}
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
      required:
      - created_at
      - id
      - inline_policies
      - name
      - policies
      - tenant
      example:
        id: 7
        tenant: acme
        name: developers
        path: /
        policies:
        - aws/AmazonS3ReadOnlyAccess
        inline_policies:
          read-photos:
            Version: '2012-10-17'
            Statement:
            - Effect: Allow
              Action: s3:GetObject
              Resource: arn:aws:s3:::photos/*
        created_at: '2026-01-31T09:30:00Z'
    IamGroupRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        tenant:
          type: string
          minLength: 1
        name:
          type: string
          minLength: 1
          maxLength: 128
        path:
          type: string
          minLength: 1
          default: /
          description: Part of the ARN.
          maxLength: 512
      required:
      - name
      - tenant
      example:
        tenant: acme
        name: developers
        path: /
    IamPolicy:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        tenant:
          type: string
        name:
          type: string
          maxLength: 128
        path:
          type: string
          default: /
          description: Part of the ARN.
          maxLength: 512
        description:
          type: string
          default: ''
          maxLength: 1000
        document:
          type: object
          additionalProperties: {}
        version:
          type: integer
          readOnly: true
          description: The one in force.
        tags:
          type: object
          additionalProperties:
            type: string
        created_at:
          type: string
          format: date-time
          readOnly: true
        updated_at:
          type: string
          format: date-time
          readOnly: true
      required:
      - created_at
      - document
      - id
      - name
      - tenant
      - updated_at
      - version
      example:
        id: 7
        tenant: acme
        name: read-photos
        path: /
        description: ''
        document:
          Version: '2012-10-17'
          Statement:
          - Effect: Allow
            Action: s3:GetObject
            Resource: arn:aws:s3:::photos/*
        version: 1
        tags: {}
        created_at: '2026-01-31T09:30:00Z'
        updated_at: '2026-01-31T09:30:00Z'
    IamPolicyChange:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        tenant:
          type: string
          readOnly: true
        name:
          type: string
          readOnly: true
        path:
          type: string
          readOnly: true
        description:
          type: string
          readOnly: true
        document:
          type: object
          additionalProperties: {}
          description: A changed one is saved as a new version, which is in force
            from then on.
        version:
          type: integer
          maximum: 2147483647
          minimum: 1
          description: 'The one in force: to go back to it.'
        tags:
          type: object
          additionalProperties:
            type: string
        created_at:
          type: string
          format: date-time
          readOnly: true
        updated_at:
          type: string
          format: date-time
          readOnly: true
      required:
      - created_at
      - description
      - document
      - id
      - name
      - path
      - tenant
      - updated_at
      - version
      example:
        id: 7
        tenant: acme
        name: read-photos
        path: /
        description: ''
        document:
          Version: '2012-10-17'
          Statement:
          - Effect: Allow
            Action: s3:GetObject
            Resource: arn:aws:s3:::photos/*
        version: 1
        tags: {}
        created_at: '2026-01-31T09:30:00Z'
        updated_at: '2026-01-31T09:30:00Z'
    IamPolicyRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        tenant:
          type: string
          minLength: 1
        name:
          type: string
          minLength: 1
          maxLength: 128
        path:
          type: string
          minLength: 1
          default: /
          description: Part of the ARN.
          maxLength: 512
        description:
          type: string
          default: ''
          maxLength: 1000
        document:
          type: object
          additionalProperties: {}
        tags:
          type: object
          additionalProperties:
            type: string
      required:
      - document
      - name
      - tenant
      example:
        tenant: acme
        name: read-photos
        path: /
        description: ''
        document:
          Version: '2012-10-17'
          Statement:
          - Effect: Allow
            Action: s3:GetObject
            Resource: arn:aws:s3:::photos/*
        tags: {}
    IamPolicyVersion:
      type: object
      properties:
        version:
          type: integer
        document:
          type: object
          additionalProperties: {}
        created_at:
          type: string
          format: date-time
          readOnly: true
      required:
      - created_at
      - document
      - version
      example:
        version: 1
        document:
          Version: '2012-10-17'
          Statement:
          - Effect: Allow
            Action: s3:GetObject
            Resource: arn:aws:s3:::photos/*
        created_at: '2026-01-31T09:30:00Z'
    IamRole:
      type: object
      description: An IAM user or role, which can have tags and a permissions boundary.
      properties:
        id:
          type: integer
          readOnly: true
        tenant:
          type: string
        name:
          type: string
          maxLength: 64
        path:
          type: string
          default: /
          description: Part of the ARN.
          maxLength: 512
        policies:
          type: array
          items:
            type: string
          readOnly: true
        inline_policies:
          type: object
          additionalProperties:
            type: object
            additionalProperties: {}
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
        description:
          type: string
          default: ''
          maxLength: 1000
        trust_policy:
          type: object
          additionalProperties: {}
          description: Who may assume the role.
        max_session_seconds:
          type: integer
          maximum: 43200
          minimum: 3600
          default: 3600
        tags:
          type: object
          additionalProperties:
            type: string
        permissions_boundary:
          type: string
          nullable: true
          description: 'A policy: what it does not allow, no other one allows.'
      required:
      - created_at
      - id
      - inline_policies
      - name
      - policies
      - tenant
      - trust_policy
      example:
        id: 7
        tenant: acme
        name: backup
        path: /
        policies:
        - aws/AmazonS3ReadOnlyAccess
        inline_policies:
          read-photos:
            Version: '2012-10-17'
            Statement:
            - Effect: Allow
              Action: s3:GetObject
              Resource: arn:aws:s3:::photos/*
        created_at: '2026-01-31T09:30:00Z'
        description: ''
        trust_policy:
          Version: '2012-10-17'
          Statement:
          - Effect: Allow
            Principal:
              AWS: arn:aws:iam::acme:user/web
            Action: sts:AssumeRole
        max_session_seconds: 3600
        tags: {}
        permissions_boundary: null
    IamRoleChange:
      type: object
      description: An IAM user or role, which can have tags and a permissions boundary.
      properties:
        id:
          type: integer
          readOnly: true
        tenant:
          type: string
          readOnly: true
        name:
          type: string
          readOnly: true
        path:
          type: string
          readOnly: true
        policies:
          type: array
          items:
            type: string
          readOnly: true
        inline_policies:
          type: object
          additionalProperties:
            type: object
            additionalProperties: {}
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
        description:
          type: string
          default: ''
          maxLength: 1000
        trust_policy:
          type: object
          additionalProperties: {}
          description: Who may assume the role.
        max_session_seconds:
          type: integer
          maximum: 43200
          minimum: 3600
          default: 3600
        tags:
          type: object
          additionalProperties:
            type: string
        permissions_boundary:
          type: string
          nullable: true
          description: 'A policy: what it does not allow, no other one allows.'
      required:
      - created_at
      - id
      - inline_policies
      - name
      - path
      - policies
      - tenant
      - trust_policy
      example:
        id: 7
        tenant: acme
        name: backup
        path: /
        policies:
        - aws/AmazonS3ReadOnlyAccess
        inline_policies:
          read-photos:
            Version: '2012-10-17'
            Statement:
            - Effect: Allow
              Action: s3:GetObject
              Resource: arn:aws:s3:::photos/*
        created_at: '2026-01-31T09:30:00Z'
        description: ''
        trust_policy:
          Version: '2012-10-17'
          Statement:
          - Effect: Allow
            Principal:
              AWS: arn:aws:iam::acme:user/web
            Action: sts:AssumeRole
        max_session_seconds: 3600
        tags: {}
        permissions_boundary: null
    IamRoleRequest:
      type: object
      description: An IAM user or role, which can have tags and a permissions boundary.
      properties:
        tenant:
          type: string
          minLength: 1
        name:
          type: string
          minLength: 1
          maxLength: 64
        path:
          type: string
          minLength: 1
          default: /
          description: Part of the ARN.
          maxLength: 512
        description:
          type: string
          default: ''
          maxLength: 1000
        trust_policy:
          type: object
          additionalProperties: {}
          description: Who may assume the role.
        max_session_seconds:
          type: integer
          maximum: 43200
          minimum: 3600
          default: 3600
        tags:
          type: object
          additionalProperties:
            type: string
        permissions_boundary:
          type: string
          nullable: true
          minLength: 1
          description: 'A policy: what it does not allow, no other one allows.'
      required:
      - name
      - tenant
      - trust_policy
      example:
        tenant: acme
        name: backup
        path: /
        description: ''
        trust_policy:
          Version: '2012-10-17'
          Statement:
          - Effect: Allow
            Principal:
              AWS: arn:aws:iam::acme:user/web
            Action: sts:AssumeRole
        max_session_seconds: 3600
        tags: {}
        permissions_boundary: null
    IamUser:
      type: object
      description: An IAM user or role, which can have tags and a permissions boundary.
      properties:
        id:
          type: integer
          readOnly: true
        tenant:
          type: string
        name:
          type: string
          maxLength: 64
        path:
          type: string
          default: /
          description: Part of the ARN.
          maxLength: 512
        policies:
          type: array
          items:
            type: string
          readOnly: true
        inline_policies:
          type: object
          additionalProperties:
            type: object
            additionalProperties: {}
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
        tags:
          type: object
          additionalProperties:
            type: string
        permissions_boundary:
          type: string
          nullable: true
          description: 'A policy: what it does not allow, no other one allows.'
        groups:
          type: array
          items:
            type: string
          readOnly: true
      required:
      - created_at
      - groups
      - id
      - inline_policies
      - name
      - policies
      - tenant
      example:
        id: 7
        tenant: acme
        name: web
        path: /
        policies:
        - aws/AmazonS3ReadOnlyAccess
        inline_policies:
          read-photos:
            Version: '2012-10-17'
            Statement:
            - Effect: Allow
              Action: s3:GetObject
              Resource: arn:aws:s3:::photos/*
        created_at: '2026-01-31T09:30:00Z'
        tags: {}
        permissions_boundary: null
        groups:
        - developers
    IamUserChange:
      type: object
      description: An IAM user or role, which can have tags and a permissions boundary.
      properties:
        id:
          type: integer
          readOnly: true
        tenant:
          type: string
          readOnly: true
        name:
          type: string
          maxLength: 64
        path:
          type: string
          default: /
          description: Part of the ARN.
          maxLength: 512
        policies:
          type: array
          items:
            type: string
          readOnly: true
        inline_policies:
          type: object
          additionalProperties:
            type: object
            additionalProperties: {}
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
        tags:
          type: object
          additionalProperties:
            type: string
        permissions_boundary:
          type: string
          nullable: true
          description: 'A policy: what it does not allow, no other one allows.'
        groups:
          type: array
          items:
            type: string
          readOnly: true
      required:
      - created_at
      - groups
      - id
      - inline_policies
      - name
      - policies
      - tenant
      example:
        id: 7
        tenant: acme
        name: web
        path: /
        policies:
        - aws/AmazonS3ReadOnlyAccess
        inline_policies:
          read-photos:
            Version: '2012-10-17'
            Statement:
            - Effect: Allow
              Action: s3:GetObject
              Resource: arn:aws:s3:::photos/*
        created_at: '2026-01-31T09:30:00Z'
        tags: {}
        permissions_boundary: null
        groups:
        - developers
    IamUserRequest:
      type: object
      description: An IAM user or role, which can have tags and a permissions boundary.
      properties:
        tenant:
          type: string
          minLength: 1
        name:
          type: string
          minLength: 1
          maxLength: 64
        path:
          type: string
          minLength: 1
          default: /
          description: Part of the ARN.
          maxLength: 512
        tags:
          type: object
          additionalProperties:
            type: string
        permissions_boundary:
          type: string
          nullable: true
          minLength: 1
          description: 'A policy: what it does not allow, no other one allows.'
      required:
      - name
      - tenant
      example:
        tenant: acme
        name: web
        path: /
        tags: {}
        permissions_boundary: null
    InlinePolicyNameRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        name:
          type: string
          minLength: 1
          maxLength: 128
      required:
      - name
      example:
        name: read-photos
    InlinePolicyRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        name:
          type: string
          minLength: 1
          maxLength: 128
        document:
          type: object
          additionalProperties: {}
      required:
      - document
      - name
      example:
        name: read-photos
        document:
          Version: '2012-10-17'
          Statement:
          - Effect: Allow
            Action: s3:GetObject
            Resource: arn:aws:s3:::photos/*
    IssuedCredential:
      type: object
      description: A credential with its secret, which is shown only once.
      properties:
        app_id:
          type: integer
        client_id:
          type: string
          description: Also the S3 access key.
        client_secret:
          type: string
          description: Also the S3 secret key.
      required:
      - app_id
      - client_id
      - client_secret
      example:
        app_id: 7
        client_id: app_5f0c1d2e3a4b5c6d7e8f9a0b1c2d3e4f
        client_secret: shown only here
    IssuedToken:
      type: object
      description: A new token. Its secret is returned only once.
      properties:
        id:
          type: integer
          readOnly: true
        name:
          type: string
          description: Unique among the user's tokens.
          maxLength: 63
        scope:
          $ref: '#/components/schemas/TokenScopeEnum'
        created_at:
          type: string
          format: date-time
          readOnly: true
        expires_at:
          type: string
          format: date-time
          readOnly: true
          nullable: true
          description: Null if it predates 0.5.
        last_used_at:
          type: string
          format: date-time
          readOnly: true
          nullable: true
        username:
          type: string
          readOnly: true
        token:
          type: string
          readOnly: true
      required:
      - created_at
      - expires_at
      - id
      - last_used_at
      - name
      - scope
      - token
      - username
      example:
        id: 7
        name: ''
        scope: read
        created_at: '2026-01-31T09:30:00Z'
        expires_at: null
        last_used_at: null
        username: ada
        token: 9944b09199c62bcf9418ad846dd0e4bbdfc6ee4b
    IssuedWebhook:
      type: object
      description: A webhook with its secret, which is shown only once.
      properties:
        id:
          type: integer
        secret:
          type: string
          description: Key of the signature in X-Anvil-Signature.
      required:
      - id
      - secret
      example:
        id: 7
        secret: shown only here
    KindRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        kind:
          type: string
          minLength: 1
          maxLength: 255
      required:
      - kind
      example:
        kind: RepairBlob
    Lease:
      type: object
      properties:
        name:
          type: string
        held:
          type: boolean
          readOnly: true
        holder:
          type: string
        token:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
        expires:
          type: string
          format: date-time
        cursor:
          nullable: true
      required:
      - expires
      - held
      - holder
      - name
      - token
      example:
        name: lifecycle
        held: false
        holder: 6f1b7c9e52d84a0b9c3d1e7f8a2b4c6d
        token: 0
        expires: '2026-01-31T09:30:00Z'
        cursor: null
    LevelEnum:
      enum:
      - debug
      - info
      - warning
      - error
      - critical
      type: string
      description: |-
        * `debug` - debug
        * `info` - info
        * `warning` - warning
        * `error` - error
        * `critical` - critical
    ListedObject:
      type: object
      properties:
        key:
          type: string
        size:
          type: integer
        modified:
          type: string
          format: date-time
        etag:
          type: string
        storage_class:
          type: string
      required:
      - etag
      - key
      - modified
      - size
      - storage_class
      example:
        key: 2026/cat.jpg
        size: 183204
        modified: '2026-01-31T09:30:00Z'
        etag: 5d41402abc4b2a76b9719d911017c592
        storage_class: STANDARD
    LogLine:
      type: object
      properties:
        id:
          type: integer
          readOnly: true
        at:
          type: string
          format: date-time
        node:
          type: string
        process:
          type: string
        level:
          allOf:
          - $ref: '#/components/schemas/LevelEnum'
          readOnly: true
        message:
          type: string
        fields: {}
      required:
      - at
      - fields
      - id
      - level
      - message
      - node
      - process
      example:
        id: 7
        at: '2026-01-31T09:30:00Z'
        node: 6f1b7c9e52d84a0b9c3d1e7f8a2b4c6d
        process: ''
        level: debug
        message: ''
        fields:
          nmae:
          - Unknown field; choose from name.
    LostStore:
      type: object
      properties:
        number:
          type: integer
        node:
          type: string
          description: The host name.
        node_id:
          type: string
        path:
          type: string
          nullable: true
          description: 'null: its node has not reported it.'
        reason:
          type: string
          description: One of missing, empty, foreign, damaged, read_only, io_error,
            hanging, detached, node_down, unseen.
        detail:
          type: string
        advice:
          type: string
      required:
      - advice
      - detail
      - node
      - node_id
      - number
      - path
      - reason
      example:
        number: 0
        node: 6f1b7c9e52d84a0b9c3d1e7f8a2b4c6d
        node_id: 6f1b7c9e52d84a0b9c3d1e7f8a2b4c6d
        path: null
        reason: ''
        detail: The request has invalid fields.
        advice: ''
    MemberRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        user:
          type: string
          minLength: 1
          description: Its name within the tenant.
          maxLength: 64
      required:
      - user
      example:
        user: web
    MethodEnum:
      enum:
      - GET
      - PUT
      - DELETE
      type: string
      description: |-
        * `GET` - GET
        * `PUT` - PUT
        * `DELETE` - DELETE
    Metric:
      type: object
      properties:
        name:
          type: string
        type:
          type: string
          description: counter, gauge or histogram.
        help:
          type: string
        samples:
          type: array
          items:
            $ref: '#/components/schemas/Sample'
      required:
      - help
      - name
      - samples
      - type
      example:
        name: ''
        type: urn:anvil:problem:invalid-request
        help: ''
        samples:
        - name: ''
          labels: {}
          value: null
    Node:
      type: object
      properties:
        id:
          type: integer
          readOnly: true
        node_id:
          type: string
          readOnly: true
        region:
          type: string
          readOnly: true
        cell:
          type: string
          readOnly: true
          nullable: true
        hostname:
          type: string
          maxLength: 255
        api_address:
          type: string
          maxLength: 255
        version:
          type: string
          maxLength: 64
        state:
          allOf:
          - $ref: '#/components/schemas/NodeStateEnum'
          readOnly: true
        started_at:
          type: string
          format: date-time
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
      required:
      - cell
      - created_at
      - id
      - node_id
      - region
      - started_at
      - state
      example:
        id: 7
        node_id: 6f1b7c9e52d84a0b9c3d1e7f8a2b4c6d
        region: us-east-1
        cell: rack-1
        hostname: node-1
        api_address: http://10.0.0.7:50051
        version: 0.1.0
        state: active
        started_at: '2026-01-31T09:30:00Z'
        created_at: '2026-01-31T09:30:00Z'
    NodeStateEnum:
      enum:
      - active
      - draining
      - removed
      type: string
      description: |-
        * `active` - Active
        * `draining` - Draining
        * `removed` - Removed
    Notice:
      type: object
      properties:
        code:
          type: string
          description: A stable name, such as `no-index`.
        message:
          type: string
      required:
      - code
      - message
      example:
        code: ''
        message: ''
    Onboarding:
      type: object
      description: A new tenant. The secret key and the password are returned only
        once.
      properties:
        tenant:
          type: string
          maxLength: 63
        admin_username:
          type: string
          nullable: true
          description: Also create a `TenantAdmin` with this name.
          maxLength: 150
        bucket_limit:
          type: integer
          default: 10000
        quota_bytes:
          type: integer
          nullable: true
        quota_objects:
          type: integer
          nullable: true
        client_id:
          type: string
          readOnly: true
          description: The S3 access key of the tenant's app `root`.
        client_secret:
          type: string
          readOnly: true
          description: Its S3 secret key.
        admin_password:
          type: string
          readOnly: true
          nullable: true
      required:
      - admin_password
      - client_id
      - client_secret
      - tenant
      example:
        tenant: acme
        admin_username: null
        bucket_limit: 100
        quota_bytes: 1099511627776
        quota_objects: null
        client_id: app_5f0c1d2e3a4b5c6d7e8f9a0b1c2d3e4f
        client_secret: shown only here
        admin_password: null
    OnboardingRequest:
      type: object
      description: A new tenant. The secret key and the password are returned only
        once.
      properties:
        tenant:
          type: string
          minLength: 1
          maxLength: 63
        admin_username:
          type: string
          nullable: true
          minLength: 1
          description: Also create a `TenantAdmin` with this name.
          maxLength: 150
        bucket_limit:
          type: integer
          default: 10000
        quota_bytes:
          type: integer
          nullable: true
        quota_objects:
          type: integer
          nullable: true
      required:
      - tenant
      example:
        tenant: acme
        admin_username: null
        bucket_limit: 100
        quota_bytes: 1099511627776
        quota_objects: null
    PaginatedAccessList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/Access'
    PaginatedAppList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/App'
    PaginatedAuditEntryList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/AuditEntry'
    PaginatedBucketList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/Bucket'
    PaginatedCellList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/Cell'
    PaginatedCredentialList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/Credential'
    PaginatedEncryptionKeyList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/EncryptionKey'
    PaginatedGrantList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/Grant'
    PaginatedIamGroupList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/IamGroup'
    PaginatedIamPolicyList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/IamPolicy'
    PaginatedIamRoleList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/IamRole'
    PaginatedIamUserList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/IamUser'
    PaginatedLeaseList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/Lease'
    PaginatedLogLineList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/LogLine'
    PaginatedNodeList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/Node'
    PaginatedRegionList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/Region'
    PaginatedRemoteList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/Remote'
    PaginatedRestTokenList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/RestToken'
    PaginatedStoreList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/Store'
    PaginatedTaskList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/Task'
    PaginatedTenantList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/Tenant'
    PaginatedTierList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/Tier'
    PaginatedUserList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/User'
    PaginatedWebhookList:
      type: object
      required:
      - results
      properties:
        next:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cD00ODY%3D"
        previous:
          type: string
          nullable: true
          format: uri
          example: http://api.example.org/accounts/?cursor=cj0xJnA9NDg3
        results:
          type: array
          items:
            $ref: '#/components/schemas/Webhook'
    Pass:
      type: object
      description: 'A scan of a store: `state` is never, running, waiting (interrupted)
        or done.'
      properties:
        name:
          type: string
        state:
          type: string
        requested:
          type: boolean
        began:
          type: string
          format: date-time
          nullable: true
        ended:
          type: string
          format: date-time
          nullable: true
          description: Of the last complete scan.
        share:
          type: number
          format: double
          nullable: true
          description: Progress of the current scan, 0 to 1.
        seconds_left:
          type: number
          format: double
          nullable: true
        found:
          type: object
          additionalProperties:
            type: integer
      required:
      - began
      - ended
      - found
      - name
      - requested
      - seconds_left
      - share
      - state
      example:
        name: ''
        state: ''
        requested: false
        began: null
        ended: null
        share: null
        seconds_left: null
        found: {}
    PasswordRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        password:
          type: string
          minLength: 1
          maxLength: 1000
      required:
      - password
      example:
        password: correct-horse-battery
    PatchedAppChangeRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        enabled:
          type: boolean
      example:
        enabled: true
    PatchedBucketChangeRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        public_read:
          type: boolean
        relations:
          type: boolean
        quota_bytes:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
        quota_objects:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
        profile:
          type: string
          maxLength: 5
        compression:
          $ref: '#/components/schemas/CompressionEnum'
      example:
        public_read: true
        quota_bytes: 1099511627776
    PatchedCredentialRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        app:
          oneOf:
          - type: integer
          - type: string
          description: Its number, or `TENANT/NAME`.
        enabled:
          type: boolean
      example:
        enabled: false
    PatchedEncryptionKeyChangeRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        enabled:
          type: boolean
      example:
        enabled: true
    PatchedIamGroupChangeRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        name:
          type: string
          minLength: 1
          maxLength: 128
        path:
          type: string
          minLength: 1
          default: /
          description: Part of the ARN.
          maxLength: 512
      example:
        name: engineers
    PatchedIamPolicyChangeRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        document:
          type: object
          additionalProperties: {}
          description: A changed one is saved as a new version, which is in force
            from then on.
        version:
          type: integer
          maximum: 2147483647
          minimum: 1
          description: 'The one in force: to go back to it.'
        tags:
          type: object
          additionalProperties:
            type: string
      example:
        document:
          Version: '2012-10-17'
          Statement:
          - Effect: Allow
            Action: s3:GetObject
            Resource: arn:aws:s3:::photos/*
    PatchedIamRoleChangeRequest:
      type: object
      description: An IAM user or role, which can have tags and a permissions boundary.
      properties:
        description:
          type: string
          default: ''
          maxLength: 1000
        trust_policy:
          type: object
          additionalProperties: {}
          description: Who may assume the role.
        max_session_seconds:
          type: integer
          maximum: 43200
          minimum: 3600
          default: 3600
        tags:
          type: object
          additionalProperties:
            type: string
        permissions_boundary:
          type: string
          nullable: true
          minLength: 1
          description: 'A policy: what it does not allow, no other one allows.'
      example:
        max_session_seconds: 7200
    PatchedIamUserChangeRequest:
      type: object
      description: An IAM user or role, which can have tags and a permissions boundary.
      properties:
        name:
          type: string
          minLength: 1
          maxLength: 64
        path:
          type: string
          minLength: 1
          default: /
          description: Part of the ARN.
          maxLength: 512
        tags:
          type: object
          additionalProperties:
            type: string
        permissions_boundary:
          type: string
          nullable: true
          minLength: 1
          description: 'A policy: what it does not allow, no other one allows.'
      example:
        permissions_boundary: acme/read-photos
    PatchedRemoteChangeRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        name:
          type: string
          minLength: 1
          maxLength: 63
        url:
          type: string
          minLength: 1
          maxLength: 2000
        region:
          type: string
          minLength: 1
          maxLength: 63
        access_key:
          type: string
          minLength: 1
          maxLength: 256
        secret_key:
          type: string
          writeOnly: true
          minLength: 1
          description: Kept encrypted, never shown.
          maxLength: 256
        paused:
          type: boolean
          description: Nothing is sent, and replication waits.
      example:
        access_key: AKIAIOSFODNN7EXAMPLE
        secret_key: never shown again
    PatchedStoreRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        fixed_weight:
          type: number
          format: double
          nullable: true
        read_only:
          type: boolean
        fixed_type:
          oneOf:
          - $ref: '#/components/schemas/FixedTypeEnum'
          - $ref: '#/components/schemas/BlankEnum'
      example:
        read_only: true
    PatchedTenantChangeRequest:
      type: object
      description: The editable fields of a tenant; its name cannot change.
      properties:
        enabled:
          type: boolean
        bucket_limit:
          type: integer
        email:
          oneOf:
          - type: string
            format: email
          - type: string
            maxLength: 0
        regions:
          type: array
          items:
            type: string
            minLength: 1
            maxLength: 63
          nullable: true
          description: The only regions in which the tenant may keep data, or null
            for all.
        quota_bytes:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
        quota_objects:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
        requests_per_second:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
        request_burst:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
        parallel_requests:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
        upload_bytes_per_second:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
        download_bytes_per_second:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
      example:
        quota_bytes: 1099511627776
        requests_per_second: 500
    PatchedTierChangeRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        url:
          type: string
          minLength: 1
          maxLength: 2048
        region:
          type: string
          minLength: 1
          maxLength: 63
        bucket:
          type: string
          minLength: 1
          maxLength: 255
        prefix:
          type: string
          maxLength: 512
        remote_class:
          type: string
          maxLength: 63
        access_key:
          type: string
          minLength: 1
          maxLength: 256
        secret_key:
          type: string
          writeOnly: true
          minLength: 1
          description: Kept encrypted, never shown.
          maxLength: 256
        paused:
          type: boolean
          description: Uploads and deletions wait.
      example:
        paused: true
    PatchedUserChangeRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        email:
          title: Email address
          oneOf:
          - type: string
            format: email
            maxLength: 254
          - type: string
            maxLength: 0
        role:
          $ref: '#/components/schemas/RoleEnum'
        tenant:
          type: string
          minLength: 1
          nullable: true
          description: Of a `TenantAdmin` or `Member`.
        is_active:
          type: boolean
          title: Active
          description: Designates whether this user should be treated as active. Unselect
            this instead of deleting accounts.
      example:
        role: ReadOnlyViewer
    PatchedWebhookChangeRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        url:
          type: string
          minLength: 1
          maxLength: 2000
        enabled:
          type: boolean
        paused:
          type: boolean
          description: Nothing is sent, and events are queued.
        credential:
          type: string
          writeOnly: true
          description: The bearer token, or the broker's password. It is stored encrypted.
            An empty string removes it.
      example:
        url: https://events.example.com/new
    Pause:
      type: object
      properties:
        paused:
          type: boolean
        since:
          type: string
          format: date-time
          nullable: true
        by:
          type: string
          nullable: true
        reason:
          type: string
          nullable: true
          description: From the header X-Anvil-Reason.
      required:
      - by
      - paused
      - reason
      - since
      example:
        paused: false
        since: null
        by: null
        reason: null
    PersonalDbKey:
      type: object
      properties:
        name:
          type: string
        public_key:
          type: string
          readOnly: true
          description: Ed25519, in base64.
        created:
          type: string
          format: date-time
        revoked:
          type: string
          format: date-time
          nullable: true
      required:
      - created
      - name
      - public_key
      example:
        name: ''
        public_key: ''
        created: '2026-01-31T09:30:00Z'
        revoked: null
    PolicyNameRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        policy:
          type: string
          minLength: 1
          description: '`TENANT/NAME`; AWS''s own are `aws/NAME`.'
          maxLength: 200
      required:
      - policy
      example:
        policy: aws/AmazonS3ReadOnlyAccess
    PresignRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        key:
          type: string
          minLength: 1
          maxLength: 1024
        method:
          allOf:
          - $ref: '#/components/schemas/MethodEnum'
          default: GET
        expires_seconds:
          type: integer
          maximum: 604800
          minimum: 1
          default: 3600
        identity:
          type: string
          minLength: 1
          default: ''
          description: '`app:NAME` or `role:NAME` of the bucket''s tenant, whose permissions
            count, or `administrator`, who has every grant. The default is the tenant''s
            app `root` if it has a key, and otherwise `administrator`.'
      required:
      - key
      example:
        key: 2026/cat.jpg
        method: GET
        expires_seconds: 0
        identity: app:web
    Presigned:
      type: object
      properties:
        url:
          type: string
          description: For anybody who has it, until it expires.
        method:
          type: string
        expires:
          type: string
          format: date-time
      required:
      - expires
      - method
      - url
      example:
        url: https://events.example.com/anvil
        method: ''
        expires: '2026-01-31T09:30:00Z'
    Problem:
      type: object
      description: An error (RFC 9457).
      required:
      - type
      - title
      - status
      - detail
      - request_id
      properties:
        type:
          type: string
          description: Stable, for programs to compare.
        title:
          type: string
        status:
          type: integer
        detail:
          type: string
          description: What was wrong, and what to do.
        request_id:
          type: string
          description: As in the node's logs and the audit trail.
        fields:
          description: 'For invalid requests: the messages of each field.'
      example:
        type: urn:anvil:problem:invalid-request
        title: Invalid request
        status: 400
        detail: The request has invalid fields.
        request_id: 5F0C1D2E3A4B5C6D
        fields:
          nmae:
          - Unknown field; choose from name.
    Protection:
      type: object
      properties:
        machines:
          type: integer
          description: The machines that may fail now without data loss.
        more_drives:
          type: integer
          description: The drives that may fail in addition to those machines.
        drives:
          type: integer
          description: The physical drives that may fail instead, on any machines.
        summary:
          type: string
        shards:
          $ref: '#/components/schemas/Survival'
        metadata:
          allOf:
          - $ref: '#/components/schemas/Survival'
          nullable: true
          description: 'null: Anvil does not run the database.'
      required:
      - drives
      - machines
      - metadata
      - more_drives
      - shards
      - summary
      example:
        machines: 0
        more_drives: 0
        drives: 0
        summary: ''
        shards:
          machines: 0
          more_drives: 0
          drives: 0
        metadata:
          machines: 0
          more_drives: 0
          drives: 0
    QueueLine:
      type: object
      properties:
        kind:
          type: string
        priority:
          type: integer
          description: 'For RepairBlob: how many more shards the blobs can lose.'
        pending:
          type: integer
        running:
          type: integer
        failing:
          type: integer
          description: 'Of the pending: they failed before.'
        dead:
          type: integer
          description: Failed permanently (dead letters); retried when requeued.
        oldest_seconds:
          type: number
          format: double
          nullable: true
      required:
      - dead
      - failing
      - kind
      - oldest_seconds
      - pending
      - priority
      - running
      example:
        kind: ''
        priority: 0
        pending: 0
        running: 0
        failing: 0
        dead: 0
        oldest_seconds: null
    RecipientTypeEnum:
      enum:
      - user
      - new-user
      - app
      - group
      - invitation
      type: string
      description: |-
        * `user` - user
        * `new-user` - new-user
        * `app` - app
        * `group` - group
        * `invitation` - invitation
    Redundancy:
      type: object
      description: The number of objects with reduced redundancy. Each part of a large
        object counts separately.
      properties:
        degraded:
          type: integer
          description: 'Degraded (under-replicated): shards are lost or on unreachable
            stores.'
        no_redundancy:
          type: integer
          description: 'Of these: no redundancy left; one more lost shard makes them
            unreadable.'
        unreadable:
          type: integer
          description: 'Of these: unreadable, because too few shards are reachable
            now.'
        exact:
          type: boolean
          description: 'false: stores were just lost and the objects are being counted.
            Meanwhile, unreadable is a lower bound and the other counts are upper
            bounds.'
      required:
      - degraded
      - exact
      - no_redundancy
      - unreadable
      example:
        degraded: 0
        no_redundancy: 0
        unreadable: 0
        exact: false
    Region:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        name:
          type: string
          maxLength: 63
        state:
          type: string
          readOnly: true
          description: up, degraded (drives are lost), silent (not seen for three
            minutes) or no_nodes.
        last_seen_at:
          type: string
          format: date-time
          readOnly: true
          nullable: true
        nodes:
          type: integer
          readOnly: true
        stores:
          type: integer
          readOnly: true
        lost_stores:
          type: integer
          readOnly: true
        buckets:
          type: integer
          readOnly: true
        capacity_bytes:
          type: integer
          readOnly: true
          description: Of the active stores that are not lost.
        free_bytes:
          type: integer
          readOnly: true
        versions:
          type: array
          items:
            type: string
          readOnly: true
        endpoints:
          type: array
          items:
            type: string
          readOnly: true
        former_names:
          type: array
          items:
            type: string
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
        id:
          type: integer
          readOnly: true
      required:
      - buckets
      - capacity_bytes
      - created_at
      - endpoints
      - former_names
      - free_bytes
      - id
      - last_seen_at
      - lost_stores
      - name
      - nodes
      - state
      - stores
      - versions
      example:
        name: eu-west-1
        state: up
        last_seen_at: null
        nodes: 0
        stores: 0
        lost_stores: 0
        buckets: 0
        capacity_bytes: 4000787030016
        free_bytes: 3100000000000
        versions:
        - 0.5.0
        endpoints:
        - http://10.0.0.7:50051
        former_names:
        - ''
        created_at: '2026-01-31T09:30:00Z'
        id: 7
    RegionLossRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        buckets:
          type: integer
          minimum: 0
          description: The number of the region's buckets, as a confirmation that
            they go with it.
      required:
      - buckets
      example:
        buckets: 0
    RegionRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        name:
          type: string
          minLength: 1
          maxLength: 63
      required:
      - name
      example:
        name: eu-west-1
    RegionStatus:
      type: object
      properties:
        name:
          type: string
          maxLength: 63
        state:
          type: string
          readOnly: true
          description: up, degraded (drives are lost), silent (not seen for three
            minutes) or no_nodes.
        last_seen_at:
          type: string
          format: date-time
          readOnly: true
          nullable: true
        nodes:
          type: integer
          readOnly: true
        stores:
          type: integer
          readOnly: true
        lost_stores:
          type: integer
          readOnly: true
        buckets:
          type: integer
          readOnly: true
        capacity_bytes:
          type: integer
          readOnly: true
          description: Of the active stores that are not lost.
        free_bytes:
          type: integer
          readOnly: true
        versions:
          type: array
          items:
            type: string
          readOnly: true
        endpoints:
          type: array
          items:
            type: string
          readOnly: true
        former_names:
          type: array
          items:
            type: string
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
      required:
      - buckets
      - capacity_bytes
      - created_at
      - endpoints
      - former_names
      - free_bytes
      - last_seen_at
      - lost_stores
      - name
      - nodes
      - state
      - stores
      - versions
      example:
        name: eu-west-1
        state: up
        last_seen_at: null
        nodes: 0
        stores: 0
        lost_stores: 0
        buckets: 0
        capacity_bytes: 4000787030016
        free_bytes: 3100000000000
        versions:
        - 0.5.0
        endpoints:
        - http://10.0.0.7:50051
        former_names:
        - ''
        created_at: '2026-01-31T09:30:00Z'
    Remote:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        tenant:
          type: string
        name:
          type: string
          maxLength: 63
        url:
          type: string
          maxLength: 2000
        region:
          type: string
          default: us-east-1
          maxLength: 63
        access_key:
          type: string
          maxLength: 256
        paused:
          type: boolean
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
        health:
          allOf:
          - $ref: '#/components/schemas/DestinationHealth'
          readOnly: true
      required:
      - access_key
      - created_at
      - health
      - id
      - name
      - paused
      - tenant
      - url
      example:
        id: 7
        tenant: acme
        name: offsite
        url: https://s3.example.com
        region: us-east-1
        access_key: AKIAIOSFODNN7EXAMPLE
        paused: false
        created_at: '2026-01-31T09:30:00Z'
        health:
          state: ''
          last_error: ''
          last_error_at: null
    RemoteChange:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        tenant:
          type: string
          readOnly: true
        name:
          type: string
          maxLength: 63
        url:
          type: string
          maxLength: 2000
        region:
          type: string
          maxLength: 63
        access_key:
          type: string
          maxLength: 256
        paused:
          type: boolean
          description: Nothing is sent, and replication waits.
        created_at:
          type: string
          format: date-time
          readOnly: true
        health:
          allOf:
          - $ref: '#/components/schemas/DestinationHealth'
          readOnly: true
      required:
      - access_key
      - created_at
      - health
      - id
      - name
      - region
      - tenant
      - url
      example:
        id: 7
        tenant: acme
        name: offsite
        url: https://s3.example.com
        region: us-east-1
        access_key: AKIAIOSFODNN7EXAMPLE
        paused: false
        created_at: '2026-01-31T09:30:00Z'
        health:
          state: ''
          last_error: ''
          last_error_at: null
    RemoteRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        tenant:
          type: string
          minLength: 1
        name:
          type: string
          minLength: 1
          maxLength: 63
        url:
          type: string
          minLength: 1
          maxLength: 2000
        region:
          type: string
          minLength: 1
          default: us-east-1
          maxLength: 63
        access_key:
          type: string
          minLength: 1
          maxLength: 256
        secret_key:
          type: string
          writeOnly: true
          minLength: 1
          description: Kept encrypted, never shown.
          maxLength: 256
      required:
      - access_key
      - name
      - secret_key
      - tenant
      - url
      example:
        tenant: acme
        name: offsite
        url: https://s3.example.com
        region: us-east-1
        access_key: AKIAIOSFODNN7EXAMPLE
        secret_key: never shown again
    RemovalRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        force:
          type: boolean
          default: false
          description: Even if too few stores or nodes are left for the shards.
      example:
        force: false
    RepairRunAnswer:
      type: object
      properties:
        requested:
          type: array
          items:
            type: string
        under_way:
          type: array
          items:
            type: string
          description: Scans already running; they were not requested again.
      required:
      - requested
      - under_way
      example:
        requested:
        - ''
        under_way:
        - ''
    RepairRunRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        stores:
          type: array
          items:
            type: integer
            minimum: 0
          description: Store numbers; all stores where it is empty.
          maxItems: 10000
        remove_orphans:
          type: boolean
          default: false
          description: Even if they are suspiciously many.
      example:
        stores:
        - 0
        - 1
    RepairStatus:
      type: object
      properties:
        summary:
          $ref: '#/components/schemas/Summary'
        stores:
          type: array
          items:
            $ref: '#/components/schemas/StoreRepair'
        losses:
          $ref: '#/components/schemas/Pass'
        queue:
          type: array
          items:
            $ref: '#/components/schemas/QueueLine'
        failing:
          type: array
          items:
            $ref: '#/components/schemas/FailingTask'
        concerns:
          type: array
          items:
            $ref: '#/components/schemas/Concern'
      required:
      - concerns
      - failing
      - losses
      - queue
      - stores
      - summary
      example:
        summary:
          known_short: false
          repairs_waiting: 0
          degraded: 0
          without_spare: 0
          unreadable: 0
          shards_out_of_reach: 0
          repairs_per_second: null
          seconds_left: null
          loss_sweep: ''
          losses_looked_for: null
          rebalance: ''
          rebalance_share: null
          rebalance_seconds_left: null
          coded_anew: 0
          needs_a_person: 0
        stores:
        - 0
        - 1
        losses:
          name: ''
          state: ''
          requested: false
          began: null
          ended: null
          share: null
          seconds_left: null
          found: {}
        queue:
        - kind: ''
          priority: 0
          pending: 0
          running: 0
          failing: 0
          dead: 0
          oldest_seconds: null
        failing:
        - id: 7
          kind: ''
          key: 2026/cat.jpg
          attempts: 0
          dead: false
          due: '2026-01-31T09:30:00Z'
          error: ''
        concerns:
        - text: ''
          advice: ''
    RequeuedTasks:
      type: object
      properties:
        requeued:
          type: integer
      required:
      - requeued
      example:
        requeued: 0
    RestToken:
      type: object
      description: A REST token, without its secret.
      properties:
        id:
          type: integer
          readOnly: true
        name:
          type: string
          description: Unique among the user's tokens.
          maxLength: 63
        scope:
          $ref: '#/components/schemas/TokenScopeEnum'
        created_at:
          type: string
          format: date-time
          readOnly: true
        expires_at:
          type: string
          format: date-time
          readOnly: true
          nullable: true
          description: Null if it predates 0.5.
        last_used_at:
          type: string
          format: date-time
          readOnly: true
          nullable: true
        username:
          type: string
          readOnly: true
      required:
      - created_at
      - expires_at
      - id
      - last_used_at
      - name
      - scope
      - username
      example:
        id: 7
        name: ''
        scope: read
        created_at: '2026-01-31T09:30:00Z'
        expires_at: null
        last_used_at: null
        username: ada
    RestTokenRequest:
      type: object
      description: A REST token, without its secret.
      properties:
        name:
          type: string
          minLength: 1
          description: Unique among the user's tokens.
          maxLength: 63
        scope:
          $ref: '#/components/schemas/TokenScopeEnum'
        expires_seconds:
          type: integer
          writeOnly: true
          description: 'The lifetime: 90 days by default, and 365 days at most.'
      required:
      - name
      - scope
      example:
        name: ''
        scope: read
        expires_seconds: 0
    RoleEnum:
      enum:
      - SuperAdmin
      - ReadOnlyViewer
      - Onboarder
      - TenantAdmin
      - Member
      type: string
      description: |-
        * `SuperAdmin` - Super admin
        * `ReadOnlyViewer` - Read-only viewer
        * `Onboarder` - Onboarder
        * `TenantAdmin` - Tenant admin
        * `Member` - Member
    Room:
      type: object
      properties:
        capacity_bytes:
          type: integer
        free_bytes:
          type: integer
      required:
      - capacity_bytes
      - free_bytes
      example:
        capacity_bytes: 4000787030016
        free_bytes: 3100000000000
    Sample:
      type: object
      properties:
        name:
          type: string
          description: With `_bucket`, `_sum` and `_count` for histograms.
        labels:
          type: object
          additionalProperties:
            type: string
        value:
          type: number
          format: double
          nullable: true
          description: 'Null: not a number, or infinite.'
      required:
      - labels
      - name
      - value
      example:
        name: ''
        labels: {}
        value: null
    SearchAnswer:
      type: object
      properties:
        hits:
          type: array
          items:
            $ref: '#/components/schemas/Hit'
        next_token:
          type: string
          nullable: true
          description: 'Null: there are no more.'
        incomplete:
          type: boolean
          description: The page is not full, and there may be more hits.
        facets:
          allOf:
          - $ref: '#/components/schemas/Facets'
          description: Of all pages, on the first one.
        names_only:
          type: boolean
          description: The text was searched in names, not in contents.
        word_forms:
          type: array
          items:
            type: string
          description: Words of the snippets that match by their stem.
        notices:
          type: array
          items:
            $ref: '#/components/schemas/Notice'
          description: What the search did not cover, and what to do.
      required:
      - hits
      - incomplete
      - next_token
      example:
        hits:
        - key: 2026/cat.jpg
          size: 183204
          modified: '2026-01-31T09:30:00Z'
          etag: 5d41402abc4b2a76b9719d911017c592
          content_type: image/jpeg
          storage_class: STANDARD
          metadata: {}
          tags: {}
          snippet: ''
          partial: ''
        next_token: null
        incomplete: false
        facets:
          values: {}
          counted: 0
          complete: false
        names_only: false
        word_forms:
        - ''
        notices:
        - code: ''
          message: ''
    SearchRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        bucket:
          type: string
          minLength: 1
          maxLength: 63
        identity:
          type: string
          minLength: 1
          description: '`app:NAME` or `role:NAME` of the bucket''s tenant, whose permissions
            count, or `administrator`, who has every grant. The default is the tenant''s
            app `root` if it has a key, and otherwise `administrator`.'
        prefix:
          type: string
          default: ''
        text:
          type: string
          description: Words in names and, with a text index, in contents.
        names_only:
          type: boolean
          description: Search names, even if there is a text index.
        names_while_building:
          type: boolean
          description: Search names instead of failing while the text index is built
            for the first time.
        any_word:
          type: boolean
          description: 'One of the words is enough: for questions in whole sentences.'
        semantic:
          type: boolean
          description: Also documents that mean the same in other words. Needs `EMBEDDINGS_URL`
            or `EMBEDDINGS_FOLDER`.
        fresh:
          type: boolean
          description: Wait until the text index has all that was written before.
        after:
          type: string
          minLength: 1
          description: Or until it has the write whose reply had this `x-anvil-change`.
        suffix:
          type: string
        filter:
          description: 'As `{"team": "blue", "size": {"$gte": 1024}}`.'
        order_by:
          type: string
          description: A field of the bucket's index, instead of the key.
        descending:
          type: boolean
        facets:
          type: array
          items:
            type: string
            minLength: 1
          description: Fields whose values are counted, as `["team"]`.
        near:
          description: 'Also objects whose vectors are near: `{"index": "VECTOR-BUCKET/INDEX",
            "vector": [0.1, 0.2]}`.'
        limit:
          type: integer
          maximum: 1000
          minimum: 1
          description: Of hits; 100 if left out.
        token:
          type: string
          minLength: 1
          description: The `next_token` of the page before.
      required:
      - bucket
      example:
        bucket: photos
        prefix: 2026/
        filter:
          size:
            $gte: 1024
        limit: 10
    SecretResetRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        client_secret:
          type: string
          writeOnly: true
          minLength: 1
          description: The secret key to use, of 8 to 256 characters. It is generated
            if omitted.
      example:
        client_secret: replace with your own secret
    Statistics:
      type: object
      properties:
        starts:
          type: string
          format: date-time
        requests:
          type: integer
        client_errors:
          type: integer
          description: Status 4xx and 501.
        server_errors:
          type: integer
          description: Status 5xx except 501, and replies that broke off.
        p50_seconds:
          type: number
          format: double
          nullable: true
          description: 'From the first to the last byte, within 20 %; null: no requests.'
        p99_seconds:
          type: number
          format: double
          nullable: true
        received_bytes:
          type: integer
        sent_bytes:
          type: integer
        stored_bytes:
          type: integer
          nullable: true
          description: 'Of all objects; null: not known, like the next.'
        stored_versions:
          type: integer
          nullable: true
        used_bytes:
          type: integer
          nullable: true
          description: Of drives; of a region or node only.
        capacity_bytes:
          type: integer
          nullable: true
      required:
      - capacity_bytes
      - client_errors
      - p50_seconds
      - p99_seconds
      - received_bytes
      - requests
      - sent_bytes
      - server_errors
      - starts
      - stored_bytes
      - stored_versions
      - used_bytes
      example:
        starts: '2026-01-31T09:30:00Z'
        requests: 0
        client_errors: 0
        server_errors: 0
        p50_seconds: null
        p99_seconds: null
        received_bytes: 0
        sent_bytes: 0
        stored_bytes: null
        stored_versions: null
        used_bytes: null
        capacity_bytes: 4000787030016
    Store:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        store_id:
          type: string
          readOnly: true
        number:
          type: integer
          readOnly: true
        region:
          type: string
          readOnly: true
        node:
          type: string
          readOnly: true
        weight:
          type: number
          format: double
          readOnly: true
        fixed_weight:
          type: number
          format: double
          nullable: true
        capacity_bytes:
          type: integer
          readOnly: true
        read_only:
          type: boolean
        state:
          allOf:
          - $ref: '#/components/schemas/StoreStateEnum'
          readOnly: true
        last_seen_at:
          type: string
          format: date-time
          readOnly: true
          nullable: true
        created_at:
          type: string
          format: date-time
          readOnly: true
        path:
          type: string
          nullable: true
          readOnly: true
          description: 'Its storage path; null: its node has not reported it.'
        health:
          type: string
          nullable: true
          readOnly: true
          description: 'ok, or why the store is lost: missing, empty, foreign, damaged,
            read_only, io_error, hanging, detached, node_down, unseen; null: it was
            removed.'
        problem:
          type: string
          nullable: true
          readOnly: true
          description: 'Of a lost store: what is wrong and what to do.'
        database:
          type: string
          nullable: true
          readOnly: true
          description: 'What it holds of the embedded database: primary, current mirror,
            building mirror or behind mirror.'
        read_latency_seconds:
          type: number
          format: double
          readOnly: true
          nullable: true
        utilization:
          type: number
          format: double
          readOnly: true
          nullable: true
        io_errors:
          type: integer
          readOnly: true
          nullable: true
        is_slow:
          type: boolean
          readOnly: true
        drive_type:
          type: string
          readOnly: true
          description: '`fixed_type` if set, or else the detected type.'
        fixed_type:
          oneOf:
          - $ref: '#/components/schemas/FixedTypeEnum'
          - $ref: '#/components/schemas/BlankEnum'
      required:
      - capacity_bytes
      - created_at
      - database
      - drive_type
      - health
      - id
      - io_errors
      - is_slow
      - last_seen_at
      - node
      - number
      - path
      - problem
      - read_latency_seconds
      - region
      - state
      - store_id
      - utilization
      - weight
      example:
        id: 7
        store_id: 0d9e8f7a6b5c4d3e2f1a0b9c8d7e6f5a
        number: 0
        region: us-east-1
        node: 6f1b7c9e52d84a0b9c3d1e7f8a2b4c6d
        weight: 0.0
        fixed_weight: null
        capacity_bytes: 4000787030016
        read_only: false
        state: active
        last_seen_at: null
        created_at: '2026-01-31T09:30:00Z'
        path: /data/d1
        health: ok
        problem: null
        database: primary
        read_latency_seconds: null
        utilization: null
        io_errors: null
        is_slow: false
        drive_type: ssd
        fixed_type: {}
    StoreRepair:
      type: object
      properties:
        number:
          type: integer
        node:
          type: string
        path:
          type: string
          nullable: true
          description: 'null: its node has not reported it.'
        state:
          type: string
          description: 'active, leaving, or away: lost, and its shards cannot be read.'
        read_only:
          type: boolean
        last_seen:
          type: string
          format: date-time
          nullable: true
        capacity_bytes:
          type: integer
        free_bytes:
          type: integer
          nullable: true
        missing:
          type: integer
          description: Missing shards that still await repair.
        corrupt:
          type: integer
          description: Corrupt shards that still await repair.
        found_missing:
          type: integer
          description: Shards that the last scans of the store did not find; repaired
            since, unless repairs are waiting.
        found_corrupt:
          type: integer
        orphans_held:
          type: integer
          description: Orphan files kept until an operator decides.
        scrub_pass:
          $ref: '#/components/schemas/Pass'
        orphan_pass:
          $ref: '#/components/schemas/Pass'
      required:
      - capacity_bytes
      - corrupt
      - found_corrupt
      - found_missing
      - free_bytes
      - last_seen
      - missing
      - node
      - number
      - orphan_pass
      - orphans_held
      - path
      - read_only
      - scrub_pass
      - state
      example:
        number: 0
        node: 6f1b7c9e52d84a0b9c3d1e7f8a2b4c6d
        path: /data/d1
        state: ''
        read_only: false
        last_seen: null
        capacity_bytes: 4000787030016
        free_bytes: 3100000000000
        missing: 0
        corrupt: 0
        found_missing: 0
        found_corrupt: 0
        orphans_held: 0
        scrub_pass:
          name: ''
          state: ''
          requested: false
          began: null
          ended: null
          share: null
          seconds_left: null
          found: {}
        orphan_pass:
          name: ''
          state: ''
          requested: false
          began: null
          ended: null
          share: null
          seconds_left: null
          found: {}
    StoreStateEnum:
      enum:
      - active
      - leaving
      - removed
      type: string
      description: |-
        * `active` - active
        * `leaving` - leaving
        * `removed` - removed
    Striping:
      type: object
      properties:
        profile:
          type: string
          nullable: true
          description: The profile of new objects while all stores work.
        tolerated_machines:
          type: integer
          description: The machines whose loss shards should survive.
        tolerated_drives:
          type: integer
          description: The drives whose loss they should survive in addition.
        is_default:
          type: boolean
        usable_bytes:
          type: integer
          description: The object data that fits on the empty drives.
        stranded_bytes:
          type: integer
          description: The raw space that the profile cannot use.
        objects_by_profile:
          type: object
          additionalProperties:
            type: integer
        notices:
          type: array
          items:
            type: string
      required:
      - is_default
      - notices
      - objects_by_profile
      - profile
      - stranded_bytes
      - tolerated_drives
      - tolerated_machines
      - usable_bytes
      example:
        profile: 4+2
        tolerated_machines: 0
        tolerated_drives: 0
        is_default: false
        usable_bytes: 0
        stranded_bytes: 0
        objects_by_profile: {}
        notices:
        - ''
    Summary:
      type: object
      properties:
        known_short:
          type: boolean
          description: As of the last scans; `anvil verify` checks the drives.
        repairs_waiting:
          type: integer
        degraded:
          type: integer
          description: Objects and parts that lack at least one shard.
        without_spare:
          type: integer
          description: 'No redundancy left: one more lost shard makes them unreadable.'
        unreadable:
          type: integer
          description: 'Unreadable: too few of their shards are left or reachable.'
        shards_out_of_reach:
          type: integer
        repairs_per_second:
          type: number
          format: double
          nullable: true
        seconds_left:
          type: number
          format: double
          nullable: true
        loss_sweep:
          type: string
        losses_looked_for:
          type: string
          format: date-time
          nullable: true
        rebalance:
          type: string
          description: Moves shards to added stores and re-encodes objects.
        rebalance_share:
          type: number
          format: double
          nullable: true
          description: Of the shards scanned.
        rebalance_seconds_left:
          type: number
          format: double
          nullable: true
        coded_anew:
          type: integer
          description: Objects and parts re-encoded with a better profile, by the
            current or last rebalancing.
        needs_a_person:
          type: integer
      required:
      - coded_anew
      - degraded
      - known_short
      - loss_sweep
      - losses_looked_for
      - needs_a_person
      - rebalance
      - rebalance_seconds_left
      - rebalance_share
      - repairs_per_second
      - repairs_waiting
      - seconds_left
      - shards_out_of_reach
      - unreadable
      - without_spare
      example:
        known_short: false
        repairs_waiting: 0
        degraded: 0
        without_spare: 0
        unreadable: 0
        shards_out_of_reach: 0
        repairs_per_second: null
        seconds_left: null
        loss_sweep: ''
        losses_looked_for: null
        rebalance: ''
        rebalance_share: null
        rebalance_seconds_left: null
        coded_anew: 0
        needs_a_person: 0
    Survival:
      type: object
      properties:
        machines:
          type: integer
          description: The machines that may fail now without data loss.
        more_drives:
          type: integer
          description: The drives that may fail in addition to those machines.
        drives:
          type: integer
          description: The physical drives that may fail instead, on any machines.
      required:
      - drives
      - machines
      - more_drives
      example:
        machines: 0
        more_drives: 0
        drives: 0
    Task:
      type: object
      properties:
        id:
          type: integer
          readOnly: true
        kind:
          type: string
        key:
          type: string
          nullable: true
        state:
          allOf:
          - $ref: '#/components/schemas/TaskStateEnum'
          description: 'dead: failed permanently, needs an operator. waiting: failed
            or postponed, retried when due.'
          readOnly: true
        priority:
          type: integer
          maximum: 32767
          minimum: -32768
        attempts:
          type: integer
          maximum: 2147483647
          minimum: -2147483648
        created:
          type: string
          format: date-time
        due:
          type: string
          format: date-time
        holder:
          type: string
          nullable: true
        payload: {}
        last_error:
          type: string
          nullable: true
      required:
      - attempts
      - created
      - due
      - id
      - kind
      - payload
      - priority
      - state
      example:
        id: 7
        kind: RepairBlob
        key: blob:42
        state: pending
        priority: 0
        attempts: 0
        created: '2026-01-31T09:30:00Z'
        due: '2026-01-31T09:30:00Z'
        holder: 6f1b7c9e52d84a0b9c3d1e7f8a2b4c6d
        payload: {}
        last_error: ''
    TaskStateEnum:
      enum:
      - pending
      - running
      - waiting
      - dead
      type: string
    Tenant:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        name:
          type: string
          maxLength: 63
        enabled:
          type: boolean
          readOnly: true
        bucket_limit:
          type: integer
          default: 10000
        email:
          oneOf:
          - type: string
            format: email
            default: ''
          - type: string
            maxLength: 0
        regions:
          type: array
          items:
            type: string
            maxLength: 63
          nullable: true
          description: The only regions in which the tenant may keep data, or null
            for all.
        quota_bytes:
          type: integer
          readOnly: true
          nullable: true
        quota_objects:
          type: integer
          readOnly: true
          nullable: true
        requests_per_second:
          type: integer
          readOnly: true
          nullable: true
        request_burst:
          type: integer
          readOnly: true
          nullable: true
        parallel_requests:
          type: integer
          readOnly: true
          nullable: true
        upload_bytes_per_second:
          type: integer
          readOnly: true
          nullable: true
        download_bytes_per_second:
          type: integer
          readOnly: true
          nullable: true
        created_at:
          type: string
          format: date-time
          readOnly: true
      required:
      - created_at
      - download_bytes_per_second
      - enabled
      - id
      - name
      - parallel_requests
      - quota_bytes
      - quota_objects
      - request_burst
      - requests_per_second
      - upload_bytes_per_second
      example:
        id: 7
        name: acme
        enabled: true
        bucket_limit: 100
        email: ops@example.com
        regions:
        - ''
        quota_bytes: 1099511627776
        quota_objects: null
        requests_per_second: null
        request_burst: null
        parallel_requests: null
        upload_bytes_per_second: null
        download_bytes_per_second: null
        created_at: '2026-01-31T09:30:00Z'
    TenantChange:
      type: object
      description: The editable fields of a tenant; its name cannot change.
      properties:
        id:
          type: integer
          readOnly: true
        name:
          type: string
          readOnly: true
        enabled:
          type: boolean
        bucket_limit:
          type: integer
        email:
          oneOf:
          - type: string
            format: email
          - type: string
            maxLength: 0
        regions:
          type: array
          items:
            type: string
            maxLength: 63
          nullable: true
          description: The only regions in which the tenant may keep data, or null
            for all.
        quota_bytes:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
        quota_objects:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
        requests_per_second:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
        request_burst:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
        parallel_requests:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
        upload_bytes_per_second:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
        download_bytes_per_second:
          type: integer
          maximum: 9223372036854775807
          minimum: -9223372036854775808
          format: int64
          nullable: true
        created_at:
          type: string
          format: date-time
          readOnly: true
      required:
      - created_at
      - id
      - name
      example:
        id: 7
        name: acme
        enabled: true
        bucket_limit: 100
        email: ops@example.com
        regions:
        - ''
        quota_bytes: 1099511627776
        quota_objects: null
        requests_per_second: null
        request_burst: null
        parallel_requests: null
        upload_bytes_per_second: null
        download_bytes_per_second: null
        created_at: '2026-01-31T09:30:00Z'
    TenantRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        name:
          type: string
          minLength: 1
          maxLength: 63
        bucket_limit:
          type: integer
          default: 10000
        email:
          oneOf:
          - type: string
            format: email
            default: ''
          - type: string
            maxLength: 0
        regions:
          type: array
          items:
            type: string
            minLength: 1
            maxLength: 63
          nullable: true
          description: The only regions in which the tenant may keep data, or null
            for all.
      required:
      - name
      example:
        name: acme
        bucket_limit: 100
        email: ops@example.com
        regions:
        - ''
    Tier:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        name:
          type: string
          description: The storage class that the tier holds.
          maxLength: 63
        url:
          type: string
          maxLength: 2048
        region:
          type: string
          maxLength: 63
        bucket:
          type: string
          maxLength: 255
        prefix:
          type: string
          maxLength: 512
        remote_class:
          type: string
          maxLength: 63
        access_key:
          type: string
          maxLength: 256
        paused:
          type: boolean
          readOnly: true
        problem:
          type: string
          readOnly: true
        usage:
          allOf:
          - $ref: '#/components/schemas/TierUsage'
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
        health:
          allOf:
          - $ref: '#/components/schemas/DestinationHealth'
          readOnly: true
      required:
      - access_key
      - bucket
      - created_at
      - health
      - name
      - paused
      - problem
      - url
      - usage
      example:
        name: COLD
        url: https://s3.example.com
        region: us-east-1
        bucket: archive
        prefix: anvil/
        remote_class: ''
        access_key: AKIAIOSFODNN7EXAMPLE
        paused: false
        problem: ''
        usage:
          versions: 0
          blobs: 0
          bytes: 0
          deleting: 0
          missing: 0
        created_at: '2026-01-31T09:30:00Z'
        health:
          state: ''
          last_error: ''
          last_error_at: null
    TierChange:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        name:
          type: string
          readOnly: true
        url:
          type: string
          maxLength: 2048
        region:
          type: string
          maxLength: 63
        bucket:
          type: string
          maxLength: 255
        prefix:
          type: string
          maxLength: 512
        remote_class:
          type: string
          maxLength: 63
        access_key:
          type: string
          maxLength: 256
        paused:
          type: boolean
          description: Uploads and deletions wait.
        problem:
          type: string
          readOnly: true
        usage:
          allOf:
          - $ref: '#/components/schemas/TierUsage'
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
        health:
          allOf:
          - $ref: '#/components/schemas/DestinationHealth'
          readOnly: true
      required:
      - access_key
      - bucket
      - created_at
      - health
      - name
      - problem
      - url
      - usage
      example:
        name: COLD
        url: https://s3.example.com
        region: us-east-1
        bucket: archive
        prefix: anvil/
        remote_class: ''
        access_key: AKIAIOSFODNN7EXAMPLE
        paused: false
        problem: ''
        usage:
          versions: 0
          blobs: 0
          bytes: 0
          deleting: 0
          missing: 0
        created_at: '2026-01-31T09:30:00Z'
        health:
          state: ''
          last_error: ''
          last_error_at: null
    TierRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        name:
          type: string
          minLength: 1
          description: The storage class that the tier holds.
          maxLength: 63
        url:
          type: string
          minLength: 1
          maxLength: 2048
        region:
          type: string
          minLength: 1
          maxLength: 63
        bucket:
          type: string
          minLength: 1
          maxLength: 255
        prefix:
          type: string
          maxLength: 512
        remote_class:
          type: string
          maxLength: 63
        access_key:
          type: string
          minLength: 1
          maxLength: 256
        secret_key:
          type: string
          writeOnly: true
          minLength: 1
          description: Kept encrypted, never shown.
          maxLength: 256
      required:
      - access_key
      - bucket
      - name
      - secret_key
      - url
      example:
        name: COLD
        url: https://s3.example.com
        region: us-east-1
        bucket: archive
        prefix: anvil/
        remote_class: ''
        access_key: AKIAIOSFODNN7EXAMPLE
        secret_key: never shown again
    TierUsage:
      type: object
      properties:
        versions:
          type: integer
        blobs:
          type: integer
          description: Objects, parts and packs.
        bytes:
          type: integer
        deleting:
          type: integer
          description: Blobs that await deletion.
        missing:
          type: integer
          description: Blobs that the last scrub did not find.
      required:
      - blobs
      - bytes
      - deleting
      - missing
      - versions
      example:
        versions: 0
        blobs: 0
        bytes: 0
        deleting: 0
        missing: 0
    TokenScopeEnum:
      enum:
      - read
      - onboard
      - admin
      type: string
      description: |-
        * `read` - Read: what a read-only viewer may do
        * `onboard` - Onboard: only create new tenants
        * `admin` - Admin: everything that you may do
    UnusualStores:
      type: object
      description: The stores that are full, unavailable, being removed or read-only,
        identified by store number.
      properties:
        full:
          type: array
          items:
            type: integer
        away:
          type: array
          items:
            type: integer
        leaving:
          type: array
          items:
            type: integer
        read_only:
          type: array
          items:
            type: integer
      required:
      - away
      - full
      - leaving
      - read_only
      example:
        full: []
        away: []
        leaving: []
        read_only: []
    Usage:
      type: object
      properties:
        from:
          type: string
          format: date
        to:
          type: string
          format: date
        complete:
          type: boolean
          description: True once every region has reported the last day.
        warnings:
          type: array
          items:
            type: string
        results:
          type: array
          items:
            $ref: '#/components/schemas/UsageLine'
      required:
      - complete
      - from
      - results
      - to
      - warnings
      example:
        from: ''
        to: ''
        complete: false
        warnings:
        - ''
        results:
        - day: ''
          region: us-east-1
          tenant: acme
          tenant_id: 0
          bucket: photos
          byte_hours: 0
          byte_hours_by_class: {}
          read_requests: 0
          write_requests: 0
          list_requests: 0
          delete_requests: 0
          other_requests: 0
          failed_requests: 0
          received_bytes: 0
          sent_bytes: 0
    UsageLine:
      type: object
      properties:
        day:
          type: string
          format: date
        region:
          type: string
        tenant:
          type: string
        tenant_id:
          type: integer
          description: Differs if a name was used again.
        bucket:
          type: string
          description: Empty for vectors, and for requests without a bucket.
        byte_hours:
          type: integer
        byte_hours_by_class:
          type: object
          additionalProperties:
            type: integer
        read_requests:
          type: integer
        write_requests:
          type: integer
        list_requests:
          type: integer
        delete_requests:
          type: integer
        other_requests:
          type: integer
        failed_requests:
          type: integer
        received_bytes:
          type: integer
        sent_bytes:
          type: integer
      required:
      - byte_hours
      - byte_hours_by_class
      - delete_requests
      - failed_requests
      - list_requests
      - other_requests
      - read_requests
      - received_bytes
      - sent_bytes
      - write_requests
      example:
        day: ''
        region: us-east-1
        tenant: acme
        tenant_id: 0
        bucket: photos
        byte_hours: 0
        byte_hours_by_class: {}
        read_requests: 0
        write_requests: 0
        list_requests: 0
        delete_requests: 0
        other_requests: 0
        failed_requests: 0
        received_bytes: 0
        sent_bytes: 0
    User:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        username:
          type: string
          maxLength: 150
        email:
          oneOf:
          - type: string
            format: email
            default: ''
          - type: string
            maxLength: 0
        role:
          $ref: '#/components/schemas/RoleEnum'
        tenant:
          type: string
          nullable: true
          description: Of a `TenantAdmin` or `Member`.
        is_active:
          type: boolean
          readOnly: true
          title: Active
          description: Designates whether this user should be treated as active. Unselect
            this instead of deleting accounts.
        last_login:
          type: string
          format: date-time
          readOnly: true
          nullable: true
        date_joined:
          type: string
          format: date-time
          readOnly: true
        second_factor:
          type: boolean
          readOnly: true
        issuer:
          type: string
          readOnly: true
        app:
          type: integer
          readOnly: true
          nullable: true
      required:
      - app
      - date_joined
      - id
      - is_active
      - issuer
      - last_login
      - role
      - second_factor
      - username
      example:
        id: 7
        username: ada
        email: ops@example.com
        role: SuperAdmin
        tenant: null
        is_active: true
        last_login: null
        date_joined: '2026-01-31T09:30:00Z'
        second_factor: false
        issuer: ''
        app: 7
    UserChange:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        username:
          type: string
          readOnly: true
          description: Required. 150 characters or fewer. Letters, digits and @/./+/-/_
            only.
        email:
          title: Email address
          oneOf:
          - type: string
            format: email
            maxLength: 254
          - type: string
            maxLength: 0
        role:
          $ref: '#/components/schemas/RoleEnum'
        tenant:
          type: string
          nullable: true
          description: Of a `TenantAdmin` or `Member`.
        is_active:
          type: boolean
          title: Active
          description: Designates whether this user should be treated as active. Unselect
            this instead of deleting accounts.
        last_login:
          type: string
          format: date-time
          readOnly: true
          nullable: true
        date_joined:
          type: string
          format: date-time
          readOnly: true
        second_factor:
          type: boolean
          readOnly: true
        issuer:
          type: string
          readOnly: true
        app:
          type: integer
          readOnly: true
          nullable: true
      required:
      - app
      - date_joined
      - id
      - issuer
      - last_login
      - second_factor
      - username
      example:
        id: 7
        username: ada
        email: ops@example.com
        role: SuperAdmin
        tenant: null
        is_active: true
        last_login: null
        date_joined: '2026-01-31T09:30:00Z'
        second_factor: false
        issuer: ''
        app: 7
    UserRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        username:
          type: string
          minLength: 1
          maxLength: 150
        email:
          oneOf:
          - type: string
            format: email
            default: ''
          - type: string
            maxLength: 0
        role:
          $ref: '#/components/schemas/RoleEnum'
        tenant:
          type: string
          minLength: 1
          nullable: true
          description: Of a `TenantAdmin` or `Member`.
        password:
          type: string
          writeOnly: true
          minLength: 1
          maxLength: 1000
      required:
      - password
      - role
      - username
      example:
        username: ada
        email: ops@example.com
        role: SuperAdmin
        tenant: null
        password: correct-horse-battery
    VersionNumberRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        version:
          type: integer
          maximum: 2147483647
          minimum: 1
      required:
      - version
      example:
        version: 0
    Webhook:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        tenant:
          type: string
        name:
          type: string
          maxLength: 63
        url:
          type: string
          maxLength: 2000
        enabled:
          type: boolean
          readOnly: true
        paused:
          type: boolean
          readOnly: true
        created_at:
          type: string
          format: date-time
          readOnly: true
        has_credential:
          type: boolean
          readOnly: true
        minio_arn:
          type: string
          readOnly: true
        health:
          allOf:
          - $ref: '#/components/schemas/DestinationHealth'
          readOnly: true
      required:
      - created_at
      - enabled
      - has_credential
      - health
      - id
      - minio_arn
      - name
      - paused
      - tenant
      - url
      example:
        id: 7
        tenant: acme
        name: thumbnails
        url: https://events.example.com/anvil
        enabled: true
        paused: false
        created_at: '2026-01-31T09:30:00Z'
        has_credential: false
        minio_arn: arn:minio:sqs::thumbnails:webhook
        health:
          state: ''
          last_error: ''
          last_error_at: null
    WebhookChange:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        id:
          type: integer
          readOnly: true
        tenant:
          type: string
          readOnly: true
        name:
          type: string
          readOnly: true
        url:
          type: string
          maxLength: 2000
        enabled:
          type: boolean
        paused:
          type: boolean
          description: Nothing is sent, and events are queued.
        created_at:
          type: string
          format: date-time
          readOnly: true
        has_credential:
          type: boolean
          readOnly: true
        minio_arn:
          type: string
          readOnly: true
        health:
          allOf:
          - $ref: '#/components/schemas/DestinationHealth'
          readOnly: true
      required:
      - created_at
      - has_credential
      - health
      - id
      - minio_arn
      - name
      - tenant
      example:
        id: 7
        tenant: acme
        name: thumbnails
        url: https://events.example.com/anvil
        enabled: true
        paused: false
        created_at: '2026-01-31T09:30:00Z'
        has_credential: false
        minio_arn: arn:minio:sqs::thumbnails:webhook
        health:
          state: ''
          last_error: ''
          last_error_at: null
    WebhookRequest:
      type: object
      description: Unknown fields and changes of fixed settings are rejected. A response
        can be sent back as a request.
      properties:
        tenant:
          type: string
          minLength: 1
        name:
          type: string
          minLength: 1
          maxLength: 63
        url:
          type: string
          minLength: 1
          maxLength: 2000
        credential:
          type: string
          writeOnly: true
          description: The bearer token, or the broker's password. It is stored encrypted.
            An empty string removes it.
      required:
      - name
      - tenant
      - url
      example:
        tenant: acme
        name: thumbnails
        url: https://events.example.com/anvil
        credential: never shown
  securitySchemes:
    cookieAuth:
      type: apiKey
      in: cookie
      name: anvil_session
    tokenAuth:
      type: apiKey
      in: header
      name: Authorization
      description: Token-based authentication with required prefix "Token"
  responses:
    BadRequest:
      description: 'A field or parameter is unknown, missing or wrong: `fields` names
        it.'
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
    Unauthorized:
      description: No token, or one that is not valid any more.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
    Forbidden:
      description: The user's role or the token's scope does not allow it.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
    NotFound:
      description: Something that the request names does not exist.
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
    Conflict:
      description: 'The state of the resource does not allow it: `detail` says what
        to do first.'
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
    Problem:
      description: Any other error, as an overload (503).
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
