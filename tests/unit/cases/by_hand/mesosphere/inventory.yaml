# The inventory of a cluster that was set up by hand, read from its hosts by `mesosctl init --from`.
# What is not here has its default; `mesosctl schema` has all keys. See what mesosctl would change with `mesosctl plan`.

# Name of the cluster. Default: a unique one, which the first `bootstrap` writes into the file.
name: production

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
  m1:
    address: 192.0.2.11
    roles: [zookeeper, master, marathon]
    zookeeper_id: 1
  a1.example.com:
    address: 192.0.2.21
    roles: [agent]
    attributes:
      rack: r1
      zone: north
    resources:
      cpus: 8
      mem: 16384
      ports: "[10000-20000]"

# The HTTP proxy.
proxy:
  http: http://proxy.example.com:8080/
  username: ann
  password: env:PROXY_PASSWORD
  no_proxy:
    domains: [example.com, registry.example.com]
    cidrs: ["192.0.2.0/24"]
  tools:
    wget: false
    maven: false
    git: false
    sudo: false

# The SELinux mode that mesosctl sets on the hosts. Without this key, a host on which SELinux is
# disabled stays that way.
selinux: permissive

# `managed` opens the cluster's ports where firewalld or ufw is active, but never enables them. It
# also allows the rules for `task_ports.private`.
firewall: unmanaged

# Who may connect to the ports that the agents offer to tasks.
task_ports:
  private: null

# The ZooKeeper ensemble: the hosts with the role zookeeper.
zookeeper:
  heap: 1024
  max_client_connections: 200
  autopurge:
    interval: 0
  credentials:
    username: mesos
    password: env:ZK_PASSWORD
  settings:
    snapCount: 50000

# Source of Mesos: bundled with mesosctl, clusterd, preinstalled, or your own build or packages.
distribution: preinstalled

# Masters and agents.
mesos:
  prefix: /usr
  master:
    flags:
      agent_ping_timeout: "30secs"
      authenticate_agents: "false"
  agent:
    work_dir: /var/lib/mesos
    flags:
      executor_registration_timeout: "5mins"

# Marathon: the hosts with the role marathon.
marathon:
  flags:
    http_credentials: env:MARATHON_HTTP_CREDENTIALS
    disable_ha: ""
    task_launch_timeout: 600000
    mesos_role: []
    mesos_authentication_principal: []
    enable_features: []

# What the hosts have, and this inventory does not say:
# - m1: /etc/default/mesos:2: ULIMIT is left out, because it is not a flag of mesos-master
# - m1: packages uses the proxy http://proxy.example.com:3128/, the inventory has one for all tools and
#   hosts
# - a1.example.com: no proxy is set there for packages, profile: bootstrap will set it, as on other
#   hosts
# - m1: ZooKeeper listens on m1.example.com only; the inventory has no such setting for one host
# - zoo.cfg has a secret in ssl.keyStore.password: write it to a file, and name that with
#   ssl.keyStore.passwordPath
# - m1: ZooKeeper 3.4.14 runs from a release: bootstrap will install the OS package in its place, unless
#   zookeeper.tarball names that release
# - a1.example.com: mesos-agent has a secret in its flag executor_environment_variables: put it in a
#   file and refer to that
# - a1.example.com: mesos-agent has a secret in its flag http_credentials: put it in a file and refer to
#   that
# - Marathon has a secret in its flag reporter_datadog, which the inventory cannot refer to
# - m1: make /usr/local/marathon/bin/start a script that passes its arguments to Marathon: it is missing
