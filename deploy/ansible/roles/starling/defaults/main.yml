# starling_version has no default: an upgrade must be asked for.

# The folder with the packages of that release, on the machine that runs Ansible.
starling_release_folder: "{{ playbook_dir }}/../../build/dist"
# The host that invites the others. They must reach its port 7381.
starling_first_host: "{{ groups['starling'] | first }}"
starling_name: "{{ inventory_hostname }}"
# How long the members may take to become equal.
starling_equal_within: 5m
