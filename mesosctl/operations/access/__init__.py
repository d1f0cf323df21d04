"""The operations that control who may log in to hosts and services: SSH keys, certificates, passwords and users."""
