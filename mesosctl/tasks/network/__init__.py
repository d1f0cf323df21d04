"""How the hosts find each other.

    addresses   decides at which address the other hosts reach each host
    ssh_ports   finds the port on which each host's sshd listens
    hosts_file  writes the names that DNS does not know into /etc/hosts
    lost_hosts  keeps replaced hosts away if they return

The first two are steps of `mesosctl.inventory.resolve.resolve_cluster`. The other two are components.
"""
