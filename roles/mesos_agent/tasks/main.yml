---
- name: Install and configure the agent
  mesosctl_chapters:
    inventory: "{{ mesos_agent_inventory }}"
    chapters: [lost_hosts, hosts_file, firewall, limits, needrestart, tools, mesos_package, task_ports, extra_packages, identity, mesos, mesos_service]
    step_timeout: "{{ mesos_agent_step_timeout }}"

- name: Run the agent, and restart one first, then the others in batches
  ansible.builtin.include_role:
    name: common
    tasks_from: service
  vars:
    common_inventory: "{{ mesos_agent_inventory }}"
    common_step_timeout: "{{ mesos_agent_step_timeout }}"
    common_chapters: [mesos_agent_service, mesos_releases]
    common_stage: agents
    common_start: "{{ mesos_agent_state == 'started' }}"
