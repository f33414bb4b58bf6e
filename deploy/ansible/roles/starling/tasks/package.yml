- name: Install the package (restarts a running node)
  ansible.builtin.apt:
    deb: /var/cache/starling.deb
