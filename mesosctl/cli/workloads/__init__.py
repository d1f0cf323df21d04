"""The commands for the secrets and persistent volumes of apps, and `mesosctl api` for raw requests to the cluster."""
