---
# For your own tasks that change the service's configuration. The role restarts it after its own changes.
- name: Restart the agent
  ansible.builtin.include_tasks: "{{ role_path }}/../common/tasks/restart.yml"
  vars:
    common_inventory: "{{ mesos_agent_inventory }}"
    common_step_timeout: "{{ mesos_agent_step_timeout }}"
    common_chapters: [mesos_agent_service]
    common_stage: agents
    common_start: true
