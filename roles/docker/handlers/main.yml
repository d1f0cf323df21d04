---
# For your own tasks that change the service's configuration. The role restarts it after its own changes.
# Without live-restore, this ends the host's containers.
- name: Restart Docker
  ansible.builtin.include_tasks: "{{ role_path }}/../common/tasks/restart.yml"
  vars:
    common_inventory: "{{ docker_inventory }}"
    common_step_timeout: "{{ docker_step_timeout }}"
    common_chapters: [docker_repository, docker]
    common_stage: packages
    common_shared: true
