"""Commands that control who may log in to a cluster."""
