# What is seldom: credentials for ZooKeeper, a tarball, the guide's ports, other prefixes, sudo, a port of sshd, flags,
# Docker's own repository behind a proxy that it is reached without.
name: odd
ssh: {user: deploy, sudo: true, port: 2222}
hosts:
  z1:
    address: 10.1.0.1
    roles: [zookeeper, master]
    zookeeper_id: 7
    host_keys: [ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIKAPK4Jq4k0n7v9d3qWq4Hn9yVt3cZ0mQ6Sx1Yb5uT2e]
  w1: {address: 10.1.0.2, roles: [agent, marathon], attributes: {rack: r1}, resources: {ports: "[31000-32000]"}}
proxy:
  https: http://10.9.9.9:3128/
  no_proxy: {hosts: [localhost, 127.0.0.1, mirror.example], nodes: false, cidrs: [10.1.0.0/20]}
  tools: {sudo: false, maven: false}
  users: [root, deploy]
selinux: enforcing
docker: {source: docker, repository: "https://mirror.example/docker/", live_restore: null}
java: {package: none}
zookeeper:
  tarball: {location: "https://mirror.example/apache-zookeeper-3.8.4-bin.tar.gz", sha256: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855}
  peer_port: 2333
  election_port: 3222
  data_log_dir: /srv/zookeeper-log
  user: zk
  admin_port: 8081
  commands: [ruok]
  credentials: {username: mesos, password: env:GOLDEN_ZK}
  settings: {snapCount: "50000"}
mesos:
  prefix: /opt/mesos
  quick_detection: null
  cluster: an odd 'name'
  master: {flags: {hostname: mesos.example, agent_ping_timeout: 15secs}}
  agent: {containerizers: [mesos], attributes: {rack: none, zone: a}, resources: {cpus: 4}, flags: {executor_registration_timeout: 5mins}}
marathon:
  home: /opt/marathon
  port: 8088
  secrets: false
  flags: {task_launch_timeout: 300000, disable_ha: "", mesos_role: null, mesos_authentication_principal: null, enable_features: null}
# The defaults are turned off.
secure: false
hardening:
  admin_credentials: null
  protect_zookeeper_root: false
  restrict_node_key: false
  task_user: null
  group_users: false
  protect_monitoring: false
  no_new_privileges: null
  private_directories: null
  private_images: null
firewall: unmanaged
task_ports: {private: null}
volume_retention: null
tasks:
  enforce_mem: null
  log_size: null
  image_retention: null
  process_limit: null
  check_ports: null
  enforce_cpus: null
  limit_swap: null
  pull_latest: null
  volume_grace_period: null
  reserve_server_memory: null
names: {enabled: false}
