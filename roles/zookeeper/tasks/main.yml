---
- name: Install and configure ZooKeeper
  mesosctl_chapters:
    inventory: "{{ zookeeper_inventory }}"
    chapters: [lost_hosts, hosts_file, firewall, limits, needrestart, tools, java, zookeeper_package, extra_packages, identity, zookeeper]
    step_timeout: "{{ zookeeper_step_timeout }}"

- name: Run ZooKeeper, and restart one server at a time
  ansible.builtin.include_role:
    name: common
    tasks_from: service
  vars:
    common_inventory: "{{ zookeeper_inventory }}"
    common_step_timeout: "{{ zookeeper_step_timeout }}"
    common_chapters: [zookeeper_service]
    common_stage: zookeeper
