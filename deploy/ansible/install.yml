- name: Install Starling, and make all hosts members of one cluster
  hosts: starling
  become: true
  gather_facts: false
  roles: [starling]
