- name: Detect the architecture
  ansible.builtin.command: dpkg --print-architecture
  register: starling_architecture
  changed_when: false
  check_mode: false

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ starling_release_folder }}/starling_{{ starling_version }}_{{ starling_architecture.stdout }}.deb"
    dest: /var/cache/starling.deb
    mode: "0644"
