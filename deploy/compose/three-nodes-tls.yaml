# Adds HTTPS to three-nodes.yaml. TLS_DIRECTORY names a folder on the host that user 10001 can read.
x-tls: &tls
  environment:
    TLS_DIRECTORY: /etc/anvil/tls
    PUBLIC_API_ADDR: ${PUBLIC_API_ADDR:?}
  volumes:
    - {type: bind, source: "${TLS_DIRECTORY:?}", target: /etc/anvil/tls, read_only: true}

services:
  anvil1: *tls
  anvil2: *tls
  anvil3: *tls
