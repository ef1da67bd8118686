"""Process-level building blocks: clocks, budgets, rate limits, backoff, failpoints and sandboxes."""
