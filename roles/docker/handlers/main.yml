---
# For your own tasks that change the service's configuration. The role restarts it after its own changes.
# Without live-restore, this ends the host's containers.
- name: Restart Docker
  ansible.builtin.include_tasks: "{{ role_path }}/../common/tasks/restart.yml"
  vars:
    common_inventory: "{{ docker_inventory }}"
    common_step_timeout: "{{ docker_step_timeout }}"
    # This component has the engine's restart, and `common_shared` selects nothing else of it.
    common_chapters: [proxy]
    common_stage: prepare
    common_shared: true
