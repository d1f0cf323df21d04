---
- name: Install and configure Marathon
  mesosctl_chapters:
    inventory: "{{ marathon_inventory }}"
    chapters: [lost_hosts, hosts_file, firewall, limits, needrestart, tools, java, mesos_package, extra_packages, identity, marathon]
    step_timeout: "{{ marathon_step_timeout }}"

- name: Run Marathon, and restart one at a time
  ansible.builtin.include_role:
    name: common
    tasks_from: service
  vars:
    common_inventory: "{{ marathon_inventory }}"
    common_step_timeout: "{{ marathon_step_timeout }}"
    common_chapters: [marathon_service]
    common_stage: marathons
    common_start: "{{ marathon_state == 'started' }}"
