---
- name: Create
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Make the lab's hosts
      ansible.builtin.command:
        argv: [mesosctl, lab, up, --name, "{{ scenario_lab }}", --hosts, "{{ scenario_hosts | default(1) }}", --inventory, "{{ inventory }}"]
        creates: "{{ inventory }}"
      vars:
        inventory: "{{ lookup('ansible.builtin.env', 'MESOSCTL_INVENTORY') }}"

    - name: Give the hosts a further role
      ansible.builtin.replace:
        path: "{{ lookup('ansible.builtin.env', 'MESOSCTL_INVENTORY') }}"
        regexp: 'roles: \[(?!{{ scenario_role }})'
        replace: "roles: [{{ scenario_role }}, "
      when: scenario_role is defined

    - name: Declare a proxy
      ansible.builtin.blockinfile:
        path: "{{ lookup('ansible.builtin.env', 'MESOSCTL_INVENTORY') }}"
        block: |
          proxy:
            http: http://127.0.0.9:3128
            https: http://127.0.0.9:3128
            tools: {packages: false}
