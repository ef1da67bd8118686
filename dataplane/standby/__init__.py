"""Keeps a bucket's standby equal to the bucket, and merges what only a returning region has.

A standby has the bucket's ID, and its versions keep their blobs' IDs and ciphertext. It therefore needs no principal
and no customer key, which is why it is not built on the rules of `dataplane.replication`.

Triggers queue the name of each changed item in the transaction that changes it. The other region *pulls* the present
states of those items in rounds, so a repeated or late round does no harm, and the side that outlives the other knows
how far it has got. The same rounds run backwards for a region that returns after a failover.

Both sides record each round. If they disagree, one has been restored. Nothing is then deleted on its word: a restored
standby is compared with the bucket, and a restored bucket gets the standby's versions back.

`control.services.standbys` decides the roles.
"""
