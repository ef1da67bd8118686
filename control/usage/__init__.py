"""The usage of all regions, as the global database holds it: for invoices, and for quotas that span regions."""
