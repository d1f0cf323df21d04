"""Works out what a host's plain iptables or nftables rules do with a new TCP connection.

`iptables` and `nftables` parse those programs' listings into the tables of `rules`, which evaluates them. `ports` tries
the cluster's connections on them.
"""
