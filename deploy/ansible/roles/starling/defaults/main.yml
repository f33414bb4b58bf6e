# starling_version has no default: an upgrade must be asked for.
# starling_token has none either: keep it in a vault.

# The folder with the packages of that release, on the machine that runs Ansible.
starling_release_folder: "{{ playbook_dir }}/../../build/dist"
# The hosts through which the others join. All hosts must resolve their names, and reach their port 7381.
starling_seed_hosts: "{{ groups['starling'][:3] }}"
starling_seeds: "{{ starling_seed_hosts | product([':7381']) | map('join') | list }}"
# The node names of the seeds. Set this too if you change starling_name.
starling_founders: "{{ starling_seed_hosts }}"
starling_name: "{{ inventory_hostname }}"
# How long the members may take to become equal.
starling_equal_within: 5m
