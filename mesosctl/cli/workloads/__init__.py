"""Commands for what apps use, and for any request to the cluster's APIs."""
