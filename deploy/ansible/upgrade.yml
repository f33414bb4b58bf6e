- name: Upgrade one host after another, and stop at the first one that is not well
  hosts: starling
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role:
        name: starling
        tasks_from: upgrade
