# One machine without ZooKeeper: the agent is told the master's address.
name: single
hosts:
  only: {address: 192.0.2.7, roles: [master, agent]}
hosts_file: false
selinux: unmanaged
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
