# An inventory with every key and its default. Leave out what you do not change.
# `mesosctl init HOST...` writes a short one for your hosts, `mesosctl validate` checks one,
# `mesosctl schema` prints its JSON Schema for editors.
# Secrets are references: env:NAME (a variable of the environment) or file:PATH (a file only you can read).

# Name of the cluster. Default: a unique one, which the first `bootstrap` writes into the file.
# For instance: demo
name: demo

# Edition of the defaults for production. Default: 1 with lists of hosts, none with `hosts`. (1-1)
# For instance: 1
defaults: null

# Passwords and TLS for all services, made by mesosctl; `mesosctl secure` turns them on in a running
# cluster. (moving, or true or false)
secure: false

# Restrictions that could affect existing apps, scripts or dashboards; `mesosctl check` lists those
# that are off.
hardening:
  # Which of mesos.authentication.credentials are administrators; the others only register and run
  # tasks.
  # For instance: [alice]
  admin_credentials: null
  # Only Mesos and Marathon can create top-level znodes in a secured cluster.
  protect_zookeeper_root: false
  # The masters' SSH key can only start and stop masters and agents.
  restrict_node_key: false
  # The account, created on the agents, of commands and pods that set no `user`; without one, root.
  # For instance: mesos-task
  task_user: null
  # Each top-level group of apps gets an account of its own, TASK_USER-GROUP.
  group_users: false
  # Prometheus and the node exporters of a secured cluster need TLS and a login.
  protect_monitoring: false

# How to reach the hosts and become root on them. A host's own `ssh` wins, key by key.
ssh:
  # Login name.
  user: root
  # Port of sshd. (1-65535)
  port: 22
  # Where this machine reaches a host, if not at its `address`: a public address, a forwarded port or
  # an alias.
  # For instance: 203.0.113.10:2201
  address: null
  # Private key file; without one the SSH agent, the cluster's own key and the user's default keys are
  # tried.
  # For instance: ~/.ssh/id_ed25519
  key: null
  # Passphrase of the private key. (env:NAME or file:PATH)
  # For instance: env:SSH_PASSPHRASE
  passphrase: null
  # Login password, used when no key is accepted. (env:NAME or file:PATH)
  # For instance: env:SSH_PASSWORD
  password: null
  # Bastion to go through, or a comma-separated chain; host keys are verified there too.
  # For instance: ops@bastion.example.com:22
  jump: null
  # Become root with sudo; needed when the user is not root.
  sudo: false
  # Password for sudo, if it asks for one. (env:NAME or file:PATH)
  # For instance: env:SUDO_PASSWORD
  sudo_password: null
  # OpenSSH client configuration to use; by default ~/.ssh/config, if it exists.
  # For instance: ssh_config
  config: null
  # Seconds until a host counts as unreachable. (1-600)
  connect_timeout: 10

# The hosts by name, each with its roles.
# For instance: {node1: {roles: [master]}}
hosts:
  node1:
    # The address at which other hosts reach it. Default: the host's name.
    address: 192.0.2.11
    # What the host does. (zookeeper, master, agent, marathon, monitoring, ingress)
    roles: [zookeeper, master, marathon]
    # Overrides of the top-level `ssh` settings for this host.
    # For instance: {port: 2222}
    ssh: null
    # Pinned SSH host keys. Default: those that `mesosctl hosts trust` stored.
    host_keys: []
    # ZooKeeper's persistent id (myid) of the host; never change or reuse one. (1-255)
    # For instance: 1
    zookeeper_id: 1
    # Its zone, which the constraint `@zone` refers to.
    # For instance: fra-1
    zone: null
    # Its region, which the constraint `@region` refers to.
    # For instance: fra
    region: null
    # Agent attributes, in addition to `mesos.agent.attributes`.
    # For instance: {rack: r1}
    attributes: {}
    # Agent resources, in addition to `mesos.agent.resources`.
    # For instance: {mem: 4096}
    resources: {}
    # Flags of its agent, in addition to `mesos.agent.flags`.
    # For instance: {gc_delay: 2days}
    flags: {}
    # In place of `mesos.agent.work_dir`.
    # For instance: /srv/mesos
    work_dir: null
    # In place of `mesos.agent.containerizers`. (docker, mesos)
    # For instance: [mesos]
    containerizers: null
    # In place of `mesos.agent.disks`.
    # For instance: [{path: /mnt/db, type: mount}, {path: /srv/volumes, type: path, size: 200GB}]
    disks: null
  node2:
    address: 192.0.2.12
    roles: [zookeeper, master, marathon]
    zookeeper_id: 2
  node3:
    address: 192.0.2.13
    roles: [zookeeper, master, marathon]
    zookeeper_id: 3
  node4:
    address: 192.0.2.14
    roles: [agent]
  node5:
    address: 192.0.2.15
    roles: [agent]

# Settings of single hosts, and of named sets of hosts, that differ from `mesos.agent`.
# For instance: {databases: {hosts: [a1, a2], zone: fra-1}, a3: {work_dir: /srv/mesos}}
host_settings: {}

# Roles that are left out with a note, instead of refused, where a host or the distribution cannot
# have them. (ingress)
# For instance: [ingress]
optional_roles: []

# The HTTP proxy. (one address for http and https)
proxy:
  # Proxy for http.
  # For instance: http://proxy.example.com:8080/
  http: null
  # Proxy for https.
  # For instance: http://proxy.example.com:8080/
  https: null
  # Proxy for ftp.
  # For instance: http://proxy.example.com:8080/
  ftp: null
  # User name at the proxy.
  # For instance: alice
  username: null
  # Password at the proxy. (env:NAME or file:PATH)
  # For instance: env:PROXY_PASSWORD
  password: null
  # Authority of a proxy that intercepts TLS; the hosts trust it.
  # For instance: proxy-ca.pem
  ca: null
  # What is reached directly, translated into what each tool can express. (the value of the variable,
  # such as localhost,.corp.example.com,10.0.0.0/8)
  no_proxy:
    # Exact names and addresses.
    hosts: [localhost, 127.0.0.1]
    # Domains with all names below them.
    # For instance: [corp.example.com]
    domains: []
    # Networks.
    # For instance: [10.0.0.0/8]
    cidrs: []
    # Add the name and address of every host of the cluster.
    nodes: true
  # Tools whose proxy is set. Switching one off restores its previous settings.
  tools:
    # The environment of login shells, /etc/profile.d/proxy.sh.
    profile: true
    # wgetrc, of the system and of `users`.
    wget: true
    # The Docker engine.
    docker: true
    # Maven's settings.xml.
    maven: true
    # git's http.proxy and core.gitProxy.
    git: true
    # apt, dnf or yum.
    packages: true
    # Keep the proxy's variables through sudo.
    sudo: true
  # Users whose own files (~/.wgetrc, ~/.m2/settings.xml) are written.
  users: [root]

# SELinux mode. (enforcing, permissive, disabled, unmanaged)
selinux: permissive

# `managed` opens the cluster's ports where firewalld or ufw is active. It never enables a firewall.
# (managed, unmanaged)
firewall: unmanaged

# Write the names of all hosts into /etc/hosts.
hosts_file: true

# IP addresses of permanently lost hosts. The other hosts ignore them, so they cannot rejoin.
# For instance: [10.0.0.13]
lost_hosts: []

# Other names under which browsers reach the bundled programs, with their port unless it is 80 or 443.
# For instance: [marathon.example.com, "tools.example.com:8443"]
browser_hosts: []

# How long agents keep a destroyed persistent volume in their trash, for `mesosctl volume restore`.
# For instance: 7days
volume_retention: null

# Keeps tasks from exhausting the memory and disks of the bundled agents.
tasks:
  # Kill a task that uses more than its `mem`, as Docker always does.
  # For instance: true
  enforce_mem: null
  # Rotate each log of a task at this size. 0B: never.
  # For instance: 10MB
  log_size: null
  # Number of files to keep per log, including the current one. (1-1000)
  log_files: 5
  # Remove Docker images that an agent pulled, once unused for this long, unless an app needs them.
  # 0secs: never.
  # For instance: 7days
  image_retention: null

# DNS names such as web-shop.marathon.mesos, and VIPs, for the tasks on every agent.
names:
  # Run unbound and HAProxy on every agent.
  enabled: false
  # Addresses for the resolver and the VIPs. They never leave a host, and hide others in this network.
  network: "198.19.240.0/20"
  # Directory of the last names, which are served until Marathon answers.
  data_dir: /var/lib/mesos-names

# Limits of the services.
limits:
  # Open files; on Docker 29 and later also of the bundled runtime's containers. (1-1000000000)
  nofile: 65536
  # Processes. (1-1000000000)
  nproc: 32768

# Clocks.
time:
  # Seconds that a host's clock may differ from the median of all. (0.1-3600)
  max_skew: 2

# The Docker engine of the agents.
docker:
  # Source of the engine. auto: the OS on Debian, Docker's repository on RHEL. none: you install it.
  # (auto, os, docker, none)
  source: auto
  # Docker's repository, or a mirror of it.
  repository: https://download.docker.com
  # Channel of the repository.
  channel: stable
  # Address of the repository's signing key. Default: the key under `repository`.
  # For instance: https://mirror.example.com/docker/gpg
  gpg_key: null
  # Logins with which agents pull images, by registry; Docker Hub is docker.io. Needs the bundled
  # runtime.
  # For instance: {registry.example.com: {username: deploy, password: env:REGISTRY_PASSWORD}}
  logins: {}
  # Registries that are asked for the images of Docker Hub first.
  # For instance: [https://mirror.example.com:5000]
  mirrors: []
  # For a registry or mirror with a private certificate authority, the file with that authority.
  # For instance: {registry.example.com: registry-ca.pem}
  authorities: {}

# Java for ZooKeeper and Marathon.
java:
  # OS package. auto: the OS' headless default. none: you install Java yourself.
  package: auto

# The ZooKeeper ensemble: the hosts with the role zookeeper.
zookeeper:
  # Install from this Apache ZooKeeper release. Default: the OS package, or a pinned release.
  tarball: null
  # tarball:
  #   # Path (relative to this file) or http(s) address.
  #   location: release.tar.gz
  #   # Checksum of the tarball.
  #   sha256: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855
  # Apache's archive or a mirror of it, for systems without a ZooKeeper package.
  mirror: https://archive.apache.org/dist/zookeeper
  # Port for clients. (1-65535)
  client_port: 2181
  # Port on which followers reach the leader; the Mesos guide uses 2333. (1-65535)
  peer_port: 2888
  # Port of the leader election; the Mesos guide uses 3222. (1-65535)
  election_port: 3888
  # Directory of snapshots and myid.
  data_dir: /var/lib/zookeeper
  # Directory of the transaction log. Default: `data_dir`.
  # For instance: /srv/zookeeper-log
  data_log_dir: null
  # Directory of the server's log.
  log_dir: /var/log/zookeeper
  # System user that runs it.
  user: zookeeper
  # Java heap in megabytes. (64-1048576)
  heap: 512
  # Length of a tick in milliseconds. (100-60000)
  tick_time: 2000
  # Ticks that a follower may take to connect and sync. (1-1000)
  init_limit: 10
  # Ticks that a follower may lag behind. (1-1000)
  sync_limit: 5
  # Connections from one address. 0: unlimited. (0-100000)
  max_client_connections: 60
  # Port of the admin server. Default: off. (1-65535)
  # For instance: 8081
  admin_port: null
  # Four-letter commands that are enabled.
  commands: [srvr, ruok, mntr]
  # Removal of old snapshots.
  autopurge:
    # Hours between purges; 0 switches purging off. (0-8760)
    interval: 24
    # Snapshots kept. (3-1000)
    retain: 3
  # Credentials of ZooKeeper's digest scheme, for Mesos and Marathon.
  credentials: null
  # credentials:
  #   # User name, without `@`, `/` or `:`.
  #   username: mesos
  #   # Password, without `@`, `/` or `:`. (env:NAME or file:PATH)
  #   password: env:ZK_PASSWORD
  # With `secure: true`, encrypt the connections to and among the servers.
  tls: true
  # Further lines of zoo.cfg.
  # For instance: {snapCount: 50000}
  settings: {}

# Source of Mesos: bundled with mesosctl, clusterd, preinstalled, or your own build or packages.
# (bundled, preinstalled, clusterd, or a mapping with name or tarball or packages)
# For instance: {tarball: mesos-1.11.0-el9.tar.gz, sha256: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855}
distribution: bundled

# A bundle from `mesosctl bundle create`, for hosts without internet. All commands use it.
# For instance: fleet.tar
bundle: null

# Masters and agents.
mesos:
  # Where Mesos is installed.
  prefix: /usr/local
  # Name that the master shows. Default: the cluster's name.
  cluster: null
  # Directory of the logs.
  log_dir: /var/log/mesos
  # Path of the masters in ZooKeeper.
  zk_path: /mesos
  # Masters that must agree: more than half of them. auto: the smallest such number. (auto, or 1-127)
  quorum: auto
  # The program of the masters, mesos-master.
  master:
    # Port of the masters. (1-65535)
    port: 5050
    # Directory of the replicated log.
    work_dir: /var/lib/mesos
    # Further flags of mesos-master, without dashes.
    # For instance: {agent_ping_timeout: 15secs}
    flags: {}
  # The program of the agents, mesos-agent.
  agent:
    # Port of the agents. (1-65535)
    port: 5051
    # Directory of sandboxes and checkpoints; must survive a reboot.
    work_dir: /var/lib/mesos/agent
    # Containerizers, in order of preference. (docker, mesos)
    containerizers: [docker, mesos]
    # Attributes of all agents.
    # For instance: {rack: r1}
    attributes: {}
    # Resources of all agents in Mesos' notation; anything not given is detected.
    # For instance: {cpus: 4, mem: 8192, ports: "[31000-32000]"}
    resources: {}
    # Further flags of mesos-agent, without dashes.
    # For instance: {executor_registration_timeout: 5mins}
    flags: {}
    # Further disks for persistent volumes.
    # For instance: [{path: /mnt/db, type: mount}, {path: /srv/volumes, type: path, size: 200GB}]
    disks: []
  # Who must authenticate with Mesos. Without this, anyone may do anything.
  authentication: null
  # authentication:
  #   # Secrets by principal: of operators, frameworks, agents.
  #   credentials: {operator: env:OPERATOR_SECRET, agent: env:AGENT_SECRET, marathon: env:MARATHON_SECRET}
  #   # The principal with which agents authenticate. Default: they need none.
  #   agents: null
  #   # The principal that Marathon registers with.
  #   marathon: null
  #   # Frameworks need a credential.
  #   frameworks: true
  #   # What people and tools need a credential for: changes, or all requests. (none, changes, all)
  #   operators: changes
  #   # File with Mesos' access control lists, as JSON.
  #   # For instance: acls.json
  #   acls: null
  # TLS for masters and agents, which then refuse plain HTTP.
  tls: null
  # tls:
  #   # Certificate of a host, as PEM.
  #   certificate: "tls/{host}.pem"
  #   # Its private key, as PEM, without a passphrase.
  #   key: "tls/{host}.key"
  #   # CA certificates for verifying servers. Without them, servers are not verified.
  #   # For instance: tls/ca.pem
  #   ca: null

# Marathon: the hosts with the role marathon.
marathon:
  # Where Marathon is installed.
  home: /usr/local/marathon
  # Port of the web interface and the API. (1-65535)
  port: 8080
  # Path of Marathon's state in ZooKeeper.
  zk_path: /marathon
  # libmesos.so, which Apache's Marathon loads. Default: the one under `mesos.prefix`.
  # For instance: /usr/lib64/libmesos.so
  native_library: null
  # Store the secrets of apps (`mesosctl secret`). Needs the bundled runtime.
  secrets: false
  # Further flags of Marathon, without dashes; an empty value makes a switch, a secret is env:NAME or
  # file:PATH.
  # For instance: {task_launch_timeout: 300000}
  flags: {}

# Prometheus on the hosts with the role monitoring, and what it reads on all hosts.
monitoring:
  # Port of Prometheus. (1-65535)
  port: 9090
  # Port of the node exporter on every host. (1-65535)
  node_port: 9100
  # Directory of the metrics.
  data_dir: /var/lib/mesos-prometheus
  # Days to keep metrics. (1-3650)
  retention: 15
  # Your own Alertmanagers, which receive the alerts.
  # For instance: [alerts.example.com:9093]
  alertmanagers: []
  # Where alerts are sent. With a receiver, the hosts with the role run Alertmanager.
  alerts:
    # URLs that receive each alert as a POST with Alertmanager's JSON. (an http or https URL, env:NAME
    # or file:PATH)
    # For instance: [env:ALERT_WEBHOOK]
    webhooks: []
    # Send alerts by mail.
    mail: null
    # mail:
    #   # The recipients.
    #   to: [ops@example.com]
    #   # The sender.
    #   from: alerts@example.com
    #   # The SMTP server.
    #   server: smtp.example.com:587
    #   # The login at the server.
    #   # For instance: alerts
    #   username: null
    #   # Its password. (env:NAME or file:PATH)
    #   # For instance: env:SMTP_PASSWORD
    #   password: null
    #   # Require TLS: STARTTLS, or on port 465 from the start.
    #   tls: true
    #   # File with the server's authority, if hosts do not trust it.
    #   # For instance: mail-ca.pem
    #   ca: null
    # Hours after which an alert that still fires is sent again. (1-96)
    repeat: 4
    # Port of Alertmanager. (1-65535)
    port: 9093
    # Port at which several Alertmanagers agree on who sends an alert. (1-65535)
    gossip_port: 9094
  # Install from this release of Prometheus. Default: the OS package.
  prometheus: null
  # prometheus:
  #   # Path (relative to this file) or http(s) address.
  #   location: release.tar.gz
  #   # Checksum of the tarball.
  #   sha256: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855
  # Install from this release of the node exporter. Default: the OS package.
  node_exporter: null
  # node_exporter:
  #   # Path (relative to this file) or http(s) address.
  #   location: release.tar.gz
  #   # Checksum of the tarball.
  #   sha256: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855
  # Install from this release of Alertmanager. Default: the OS package.
  alertmanager: null
  # alertmanager:
  #   # Path (relative to this file) or http(s) address.
  #   location: release.tar.gz
  #   # Checksum of the tarball.
  #   sha256: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855

# HAProxy on the hosts with the role ingress, which serves apps at their service ports and host names.
ingress:
  # Port of HTTP. (1-65535)
  http_port: 80
  # Port of HTTPS. (1-65535)
  https_port: 443
  # The ports at which apps may be served.
  service_ports: ["10000-19999"]
  # Values of HAPROXY_GROUP whose apps everybody may reach.
  groups: [external]
  # The clients that may reach apps without HAPROXY_GROUP, and those of the group internal.
  internal_networks: ["127.0.0.0/8", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "::1/128", "fc00::/7"]
  # Your certificates for HTTPS: each is PEM with the chain and its key. (env:NAME or file:PATH)
  # For instance: [file:shop.pem]
  certificates: []
  # Host names for which a secured cluster's own authority issues a certificate.
  # For instance: ["*.apps.example.com"]
  domains: []
  # Certificates for the host names of apps from Let's Encrypt or another ACME server, renewed by the
  # ingress hosts.
  acme: null
  # acme:
  #   # You agree to the server's terms of service. Must be true.
  #   accept_terms: true
  #   # The contact address of the accounts.
  #   # For instance: ops@example.com
  #   email: null
  #   # The server's directory.
  #   directory: https://acme-v02.api.letsencrypt.org/directory
  #   # The authority that verifies a private server's HTTPS.
  #   # For instance: acme-ca.pem
  #   ca: null
  #   # The only names to order certificates for; `*.` stands for every name below a domain. Default: all.
  #   # For instance: ["*.example.com"]
  #   domains: []
  # Directory of the last routes, and of the certificates from ACME.
  data_dir: /var/lib/mesos-ingress
  # Seconds that a client or a task may be silent during an HTTP request. (1-86400)
  timeout: 30
