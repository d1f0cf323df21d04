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
  h1:
    address: 172.30.1.11
    roles: [zookeeper, master, marathon]
    zookeeper_id: 1
  h2:
    address: 172.30.1.12
    roles: [zookeeper, master, agent]
    zookeeper_id: 2
    attributes:
      rack: r2
  # Not read: its roles are what the other hosts say.
  node1:
    address: 172.30.1.13
    roles: [zookeeper, master, agent]
    zookeeper_id: 3

# The HTTP proxy.
proxy:
  http: http://192.0.2.1:3128/
  https: http://192.0.2.1:3128/
  no_proxy:
    cidrs: ["172.30.0.0/16"]
  tools:
    wget: false
    docker: false
    maven: false
    git: false
    packages: false
    sudo: false

# The SELinux mode that mesosctl sets on the hosts. Without this key, a host on which SELinux is
# disabled stays that way.
selinux: unmanaged

# `managed` opens the cluster's ports where firewalld or ufw is active, but never enables them. It
# also allows the rules for `task_ports.private`.
firewall: unmanaged

# Who may connect to the ports that the agents offer to tasks.
task_ports:
  private: null

# The ZooKeeper ensemble: the hosts with the role zookeeper.
zookeeper:
  peer_port: 2333
  election_port: 3222
  data_dir: /usr/local/zookeeper/data
  log_dir: /usr/local/zookeeper/logs
  heap: 200
  autopurge:
    interval: 0

# Source of Mesos: bundled with mesosctl, clusterd, preinstalled, or your own build or packages.
distribution: preinstalled

# Masters and agents.
mesos:
  agent:
    work_dir: /var/lib/mesos-agent
    containerizers: [mesos]

# Marathon: the hosts with the role marathon.
marathon:
  flags:
    mesos_role: []
    mesos_authentication_principal: []
    enable_features: []
