# Provides a Debian 13 to build on: an image that is here already, a pulled one, or one made here from packages.

# Prints the package mirror of the host, so that images made here use the same one.
debian_mirror() { # Prints nothing if that mirror does not serve Debian 13.
  command -v apt-get > /dev/null 2>&1 || return 0
  apt-get indextargets --format '$(ORIGIN)|$(LABEL)|$(SITE)' 'Created-By: Packages' 2> /dev/null |
    sed -n 's/^Debian|Debian|\(https\{0,1\}:.*\)$/\1/p' | head -n 1
}

apt_proxy() {
  command -v apt-config > /dev/null 2>&1 || return 0
  apt-config shell proxy Acquire::http::Proxy 2> /dev/null | sed -n "s/^proxy='\(http.*\)'$/\1/p"
}

apt_options() { # Prints the host's options for frozen package sources, which images made here need, too.
  command -v apt-config > /dev/null 2>&1 || return 0
  for name in Acquire::Check-Valid-Until Acquire::Check-Date; do
    value=$(apt-config shell value "$name" 2> /dev/null | sed -n "s/^value='\(.*\)'$/\1/p")
    case $value in false | 0 | no) printf -- '-o %s=false ' "$name" ;; esac
  done
}

need_debootstrap() {
  PATH=$PATH:/usr/sbin:/sbin
  [ -e /usr/share/debootstrap/scripts/trixie ] && return 0
  [ "$(id -u)" = 0 ] || return 1
  command -v apt-get > /dev/null 2>&1 || return 1
  # shellcheck disable=SC2046  # A list of words.
  slowly "installing debootstrap" "$top/build/log/debootstrap-install.log" sh -c '
    DEBIAN_FRONTEND=noninteractive; export DEBIAN_FRONTEND
    apt-get "$@" -y install debootstrap || { apt-get "$@" update && apt-get "$@" -y install debootstrap; }
  ' apt $(apt_options)
  [ -e /usr/share/debootstrap/scripts/trixie ] && touch "$top/build/installed-debootstrap"
}

# make_tree DIR [SUITE]: makes a minimal Debian in DIR, by default 13. Needs root.
make_tree() {
  keys=/usr/share/keyrings/debian-archive-keyring.gpg
  proxy=${http_proxy:-$(apt_proxy)}
  slowly "creating a Debian base system (about half a minute)" "$top/build/log/debootstrap.log" \
    env ${proxy:+"http_proxy=$proxy"} debootstrap --variant=minbase \
    $([ ! -e "$keys" ] || echo --keyring="$keys") "${2:-trixie}" "$1" \
    "${MIRROR:-$(debian_mirror | grep . || echo http://deb.debian.org/debian)}" &&
    rm -rf "$1"/var/cache/apt/archives/*.deb "$1"/var/lib/apt/lists/* "$1"/usr/share/doc/*
}

has_image() { docker image inspect "$1" > /dev/null 2>&1; }

# Prints the name of the image to build on.
base_image() {
  image=${BASE:-debian:trixie-slim}
  for name in "$image" starling/base:trixie; do
    has_image "$name" && { echo "$name"; return; }
  done
  if slowly "pulling $image" "$top/build/log/pull.log" sh -c 'timeout 120 docker pull -q "$1" || echo no' pull "$image" &&
    has_image "$image"; then
    docker tag "$image" starling/pulled # tools/dev clean --all removes it again.
    echo "$image"
    return
  fi
  need_debootstrap && [ "$(id -u)" = 0 ] ||
    give_up "no base image is available because $image could not be pulled" \
      "load it (docker load), or run once as root with debootstrap installed (apt-get install debootstrap)"
  import_tree trixie
}

# import_tree SUITE: makes an image of a minimal Debian, and prints its name.
import_tree() {
  tree=$(mktemp -d) && chmod 755 "$tree" && make_tree "$tree" "$1" &&
    tar -C "$tree" -c . | docker import -c 'CMD ["bash"]' - "starling/base:$1" > /dev/null &&
    echo "starling/base:$1"
  made=$?
  rm -rf --one-file-system "$tree"
  return $made
}
