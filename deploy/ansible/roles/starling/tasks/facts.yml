- name: Get the installed version
  ansible.builtin.command: dpkg-query --show --showformat '${db:Status-Status} ${Version}' starling
  register: starling_installed
  changed_when: false
  failed_when: starling_installed.rc | default(2) > 1  # 1: the package is not installed.
  check_mode: false
