"""The operations that set up the cluster which the inventory describes, start and stop it, and remove it again."""
