- name: Install Starling and join all hosts into one cluster
  hosts: starling
  become: true
  gather_facts: false
  roles: [starling]
