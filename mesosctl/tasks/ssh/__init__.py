"""Sets up SSH access to the cluster's hosts, as in the chapter "SSH" of the install guide.

`policy` decides whether the cluster has operator keys. `keys` decides who may log in to a host, and `authorized_keys`
writes that down. `client` configures how Mesos' start scripts on the masters log in to the other hosts. `accounts`
removes revoked keys from every account. mesosctl's own connections are in `mesosctl/transport`.
"""
