"""Sets up the ingress, an HAProxy that makes Marathon's apps reachable under host names and service ports.

`service` installs and starts it, `acme` configures automatic certificates, and `component` describes it to commands
such as `mesosctl status` and `doctor`.
"""
