#cloud-config
# Installs Starling at the first boot of a host, and joins a cluster. Replace three things:
#   the URL of the package for the host's architecture
#   CHECKSUM     its line in SHA256SUMS
#   INVITATION   from a member: starling invite --uses 20 --valid 24h
# Programs of a host can often read its user data, so give the invitation no more uses and time than needed.
# Later releases come by deploy/ansible/upgrade.yml.
packages: [curl]
runcmd:
  - |
    set -e
    curl -fsSL --retry 10 --retry-all-errors -o /var/cache/starling.deb https://files.example/starling.deb
    echo 'CHECKSUM  /var/cache/starling.deb' | sha256sum -c
    apt-get install -y /var/cache/starling.deb
    # The inviting member may be out of reach for a while.
    for try in $(seq 60); do starling join 'INVITATION' && exit; sleep 10; done
    exit 1
