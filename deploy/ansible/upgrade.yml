- name: Upgrade one host at a time, stopping at the first failure
  hosts: starling
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role:
        name: starling
        tasks_from: upgrade

- name: Upgrade one satellite, and then a tenth of them at a time, stopping at the first failure
  hosts: starling_satellites
  become: true
  gather_facts: false
  serial: [1, 10%]
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role:
        name: starling
        tasks_from: upgrade_satellite

- name: Name the hosts that were skipped
  hosts: starling:starling_satellites
  gather_facts: false
  tasks:
    - name: Run this playbook again when these hosts are back
      ansible.builtin.debug:
        msg: "{{ inventory_hostname }} was skipped: {{ starling_skipped }}"
      when: starling_skipped != ''
