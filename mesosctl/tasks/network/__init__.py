"""How the hosts find each other.

`addresses` decides at which address each host is reached, and `hosts_file` writes the names that DNS does not know.
`lost_hosts` keeps replaced hosts away if they return.
"""
