---
- name: Install the controller of names
  mesosctl_chapters:
    inventory: "{{ mesos_names_inventory }}"
    chapters: [lost_hosts, hosts_file, firewall, balancers, tools, mesos_package, extra_packages, identity]
    step_timeout: "{{ mesos_names_step_timeout }}"

- name: Run the resolver and the VIPs
  ansible.builtin.include_role:
    name: common
    tasks_from: service
  vars:
    common_inventory: "{{ mesos_names_inventory }}"
    common_step_timeout: "{{ mesos_names_step_timeout }}"
    common_chapters: [names_service]
    common_stage: names
    common_start: true
