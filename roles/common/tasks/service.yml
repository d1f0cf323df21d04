---
# Restarts a service in the order of `mesosctl bootstrap`: members of a quorum one after the other, the leader last; other
# services on one host first, then in batches. meta/argument_specs.yml describes the variables (entry point `service`).
# Whoever includes this has chosen it by its own tags.
- name: Get the state of the service
  mesosctl_chapters:
    inventory: "{{ common_inventory }}"
    chapters: "{{ common_chapters }}"
    shared: "{{ common_shared | default(omit) }}"
    start: "{{ common_start | default(false) }}"
    look: true
  tags: [always]

- name: Decide in which order the hosts restart it
  mesosctl_turns:
    inventory: "{{ common_inventory }}"
    stage: "{{ common_stage }}"
  run_once: true
  register: common_order
  tags: [always]

- name: Restart the service host by host
  ansible.builtin.include_tasks: turn.yml
  loop: "{{ common_order.turns }}"
  loop_control:
    loop_var: common_turn
    label: "{{ common_turn.hosts | join(', ') }}"
  tags: [always]
