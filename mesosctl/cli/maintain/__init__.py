"""Commands that restart, drain, patch, upgrade and remove the hosts of a running cluster."""
