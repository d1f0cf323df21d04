"""Creates and stores the certificates and passwords of a cluster whose inventory says `secure: true`.

They are generated on the control machine. Together they are called the cluster's "vault".

- `certificates` creates the certificate authority (CA), the hosts' certificates and Marathon's keystores.
- `vault` stores, completes and rotates the vault, and `vault_merge` merges two copies of it.
- `held` adopts the certificates that are already installed on hosts.
- `secured` derives the cluster's TLS and authentication settings from the vault.
- `users` stores the list of the cluster's users.
"""
