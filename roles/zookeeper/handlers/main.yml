---
# For your own tasks that change the service's configuration. The role restarts it after its own changes.
- name: Restart ZooKeeper
  ansible.builtin.include_tasks: "{{ role_path }}/../common/tasks/restart.yml"
  vars:
    common_inventory: "{{ zookeeper_inventory }}"
    common_step_timeout: "{{ zookeeper_step_timeout }}"
    common_chapters: [zookeeper_service]
    common_stage: zookeeper
