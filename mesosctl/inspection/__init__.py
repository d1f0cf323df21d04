"""Looks at a cluster and changes nothing: `check`, `status`, `doctor`, `logs` and the proxy tests."""
