"""How the hosts of a cluster find each other.

    addresses   decides at which address the other hosts reach each host
    ssh_ports   finds the port on which each host's sshd listens
    hosts_file  writes the names that DNS does not know into /etc/hosts
    lost_hosts  blocks replaced hosts, in case they come back

The first two are steps of `mesosctl.inventory.resolve.resolve_cluster`, and only compute values. The other two are
components: they return the files and services that each host must have.
"""
