---
- name: Install the ingress' controller
  mesosctl_chapters:
    inventory: "{{ mesos_ingress_inventory }}"
    chapters: [lost_hosts, hosts_file, firewall, balancers, tools, mesos_package, extra_packages, identity]
    step_timeout: "{{ mesos_ingress_step_timeout }}"

- name: Run the ingress, and restart one at a time
  ansible.builtin.include_role:
    name: common
    tasks_from: service
  vars:
    common_inventory: "{{ mesos_ingress_inventory }}"
    common_step_timeout: "{{ mesos_ingress_step_timeout }}"
    common_chapters: [ingress_service]
    common_stage: ingress
    common_start: true
