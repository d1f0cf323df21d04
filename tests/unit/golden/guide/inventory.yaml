# The guide's cluster: three masters with ZooKeeper and Marathon, two agents, all behind a proxy that asks for a password.
name: guide
hosts:
  m1: {address: 10.0.0.1, roles: [zookeeper, master, marathon], zookeeper_id: 1, host_keys: [ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIKAPK4Jq4k0n7v9d3qWq4Hn9yVt3cZ0mQ6Sx1Yb5uT2e]}
  m2: {address: 10.0.0.2, roles: [zookeeper, master, marathon], zookeeper_id: 2}
  m3: {address: 10.0.0.3, roles: [zookeeper, master, marathon], zookeeper_id: 3}
  a1: {address: 10.0.0.4, roles: [slave]}
  a2: {address: 10.0.0.5, roles: [slave]}
proxy:
  http: http://web-proxy.corp.example:8080/
  https: http://web-proxy.corp.example:8080/
  ftp: http://web-proxy.corp.example:8080/
  username: ann
  password: env:GOLDEN_PASSWORD
  no_proxy:
    domains: [corp.example]
    cidrs: [10.0.0.0/8, 16.0.0.0/8, 192.168.20.0/24]
selinux: disabled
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
docker: {live_restore: null}
mesos: {quick_detection: null}
marathon: {secrets: false, flags: {mesos_role: null, mesos_authentication_principal: null, enable_features: null}}
