---
# For your own tasks that change the service's configuration. The role restarts it after its own changes.
- name: Restart the master
  ansible.builtin.include_tasks: "{{ role_path }}/../common/tasks/restart.yml"
  vars:
    common_inventory: "{{ mesos_master_inventory }}"
    common_step_timeout: "{{ mesos_master_step_timeout }}"
    common_chapters: [mesos_master_service]
    common_stage: masters
    common_start: true
