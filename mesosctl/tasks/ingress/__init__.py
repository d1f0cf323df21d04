"""The ingress, which serves apps under host names and service ports through HAProxy.

`service` installs and starts it, `acme` adds certificates, and `component` describes it to `status` and `doctor`.
"""
