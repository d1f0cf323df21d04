---
# For your own tasks that change the service's configuration. The role restarts it after its own changes.
- name: Restart Marathon
  ansible.builtin.include_tasks: "{{ role_path }}/../common/tasks/restart.yml"
  vars:
    common_inventory: "{{ marathon_inventory }}"
    common_step_timeout: "{{ marathon_step_timeout }}"
    common_chapters: [marathon_service]
    common_stage: marathons
    common_start: true
