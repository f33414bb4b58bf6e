- ansible.builtin.import_tasks: facts.yml

- when: not starling_installed.stdout.startswith('installed ')
  block:
    - ansible.builtin.import_tasks: copy.yml
    - ansible.builtin.import_tasks: package.yml

- name: Create the configuration
  ansible.builtin.command:
    argv: [starling, init, --name, "{{ starling_name }}"]
    creates: /etc/starling/starling.toml
