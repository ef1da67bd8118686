"""Records a region's usage by day, bucket and storage class.

Workers append batches of request counts. A steward adds them to the region's ledger, together with the changes of the
stored bytes, and `control.usage.publication` copies the changed rows to the global database. The rows hold totals, so
copying one again changes nothing, and a region catches up after a cut or a restore of the global database.
"""
