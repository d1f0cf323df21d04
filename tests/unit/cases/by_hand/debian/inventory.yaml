# The inventory of a cluster that was set up by hand, read from its hosts by `mesosctl init --from`.
# What is not here has its default; `mesosctl schema` has all keys. See what mesosctl would change with `mesosctl plan`.

# Name of the cluster. Default: a unique one, which the first `bootstrap` writes into the file.
name: mesos

# Passwords and TLS for all services, made by mesosctl; `mesosctl secure` turns them on in a running
# cluster. Until it has finished, it sets this key to `moving`: passwords and TLS are then accepted,
# but not required.
secure: false

# Restrictions for tasks, users and the masters' SSH key; `mesosctl check` lists those that are off.
hardening:
  admin_credentials: null
  task_user: null

# How to reach the hosts and become root on them. A host's own `ssh` wins, key by key.
ssh:
  user: root

# The hosts by name, each with its roles.
hosts:
  z1:
    address: 192.0.2.11
    roles: [zookeeper, agent]
    zookeeper_id: 1
    attributes:
      rack: r1
  # Not read: its roles are what the other hosts say.
  z2:
    address: 192.0.2.12
    roles: [zookeeper, master]
    zookeeper_id: 2
  # Not read: its roles are what the other hosts say.
  node1:
    address: 192.0.2.13
    roles: [zookeeper]
    zookeeper_id: 3

# The SELinux mode that mesosctl sets on the hosts. Without this key, a host on which SELinux is
# disabled stays that way.
selinux: unmanaged

# `managed` opens the cluster's ports where firewalld or ufw is active, but never enables them. It
# also allows the rules for `task_ports.private`.
firewall: unmanaged

# Who may connect to the ports that the agents offer to tasks.
task_ports:
  private: null

# Write those names of the hosts that DNS lacks into /etc/hosts.
hosts_file: false

# The ZooKeeper ensemble: the hosts with the role zookeeper.
zookeeper:
  autopurge:
    interval: 1

# Source of Mesos: bundled with mesosctl, clusterd, preinstalled, or your own build or packages.
distribution: preinstalled

# Masters and agents.
mesos:
  prefix: /usr
  agent:
    work_dir: /srv/mesos
    containerizers: [mesos]
    flags:
      switch_user: "false"

# Marathon: the hosts with the role marathon.
marathon:
  flags:
    mesos_role: []
    mesos_authentication_principal: []
    enable_features: []

# What the hosts have, and this inventory does not say:
# - 192.0.2.12: there must be more masters, so it is assumed to be one: correct that if it is not
# - z1: server.3=192.0.2.13:2888:3888:observer: mesosctl has neither observers nor groups of servers
