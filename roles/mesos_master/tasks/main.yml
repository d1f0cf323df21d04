---
- name: Install and configure the master
  mesosctl_chapters:
    inventory: "{{ mesos_master_inventory }}"
    chapters: [lost_hosts, hosts_file, firewall, limits, needrestart, tools, mesos_package, extra_packages, identity, new_roles, mesos, mesos_service]
    step_timeout: "{{ mesos_master_step_timeout }}"

- name: Run the master, and restart one at a time
  ansible.builtin.include_role:
    name: common
    tasks_from: service
  vars:
    common_inventory: "{{ mesos_master_inventory }}"
    common_step_timeout: "{{ mesos_master_step_timeout }}"
    common_chapters: [mesos_master_service]
    common_stage: masters
    common_start: "{{ mesos_master_state == 'started' }}"

- name: Set the limits and weights of frameworks
  mesosctl_chapters:
    inventory: "{{ mesos_master_inventory }}"
    chapters: [quotas]
    step_timeout: "{{ mesos_master_step_timeout }}"
