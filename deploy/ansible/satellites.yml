- name: Install Starling and enrol each host as a satellite
  hosts: starling_satellites
  become: true
  gather_facts: false
  tasks:
    - ansible.builtin.import_role:
        name: starling
        tasks_from: satellite
