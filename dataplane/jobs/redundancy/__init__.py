"""Jobs that maintain redundancy through repair, re-encoding and rebalancing."""
