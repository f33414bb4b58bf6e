# tools/dev release: makes all files of a release in build/dist. See tools/release/README.md.

verb_release() {
  pinned=/dev/null
  if [ $# -gt 0 ]; then
    [ $# = 2 ] && [ "$1" = --packages ] || give_up "usage: tools/dev release [--packages LIST]"
    grep -qs '^amd64 ' "$2" && grep -qs '^arm64 ' "$2" || give_up "$2 is not a build-packages.txt file from a release"
    pinned=$2
  fi
  pinned=$(cat "$pinned") # It may lie in the folder that is emptied below.
  engine_answers || give_up "releases are built in containers; start Docker and check that \"docker version\" works"
  [ -z "$(git -C "$top" status --porcelain)" ] || say "uncommitted changes will not be included in the release"
  architectures="amd64 arm64" # That of this machine first.
  [ "$(docker version --format '{{.Server.Arch}}')" != arm64 ] || architectures="arm64 amd64"
  make_release HEAD "$top/build/dist" "$architectures" "$pinned"
  tell_stages
  say "release $version is in $out; to test it, run: tools/dev test release"
}

# make_release COMMIT FOLDER ARCHITECTURES [PINNED_PACKAGES]: replaces FOLDER with the files of a release. The builder image,
# the packaging scripts and the sources are all those of COMMIT.
make_release() {
  commit=$1 out=$2 architectures=$3 pinned=${4:-}
  work=$top/build/dist-work
  rm -rf "$out" "$work/sources" "$work/manuals"
  mkdir -p "$out" "$work/sources" "$work/manuals"
  git -C "$top" -c tar.umask=022 archive "$commit" | tar -x -C "$work/sources"
  write_release_notes
  base=$(base_image) || exit
  for architecture in $architectures; do
    make_builder
    build_release
  done
  (cd "$out" && sums=$(sha256sum -- *) && echo "$sums" | LC_ALL=C sort -k 2 > SHA256SUMS && du -h --apparent-size -- *)
}

write_release_notes() {
  version=$(sed -n 's/^project(.* VERSION \(.*\))$/\1/p' "$work/sources/CMakeLists.txt")
  changes=$(awk -v version="$version" '/^## / { is_it = $2 == version; next } is_it' "$work/sources/CHANGELOG.md")
  [ -n "$changes" ] || give_up "CHANGELOG.md has no section \"## $version\""
  {
    printf '# Starling %s\n%s\n\n' "$version" "$changes"
    sed "s/VERSION/$version/g; s/COMMIT/$(git -C "$top" rev-parse "$commit")/" "$work/sources/tools/release/notes.md"
  } > "$out/RELEASE-NOTES.md"
}

make_builder() {
  builder=starling/builder:$architecture
  rm -rf "$work/builder"
  cp -r "$work/sources/tools/release" "$work/builder"
  cp "$work/sources/deploy/toolchain/rocksdb" "$work/builder"
  echo "$pinned" | sed -n "s/^$architecture //p" > "$work/builder/pinned"
  slowly "$architecture: installing packages and building RocksDB" "$top/build/log/builder-$architecture.log" \
    docker build --force-rm -t "$builder" --build-arg BASE="$base" --build-arg ARCHITECTURE="$architecture" --build-arg DAY="$(date +%F)" \
    --build-arg MIRROR="${MIRROR:-$(debian_mirror)}" --build-arg APT_OPTIONS="$(apt_options)" \
    --build-arg http_proxy="${http_proxy:-$(apt_proxy)}" "$work/builder"
  docker run --rm "$builder" sed "s/^/$architecture /" /release/pinned >> "$out/build-packages.txt"
}

build_release() {
  rm -rf "${work:?}/$architecture"
  mkdir "$work/$architecture"
  slowly "$architecture: building and packaging Starling" "$top/build/log/release-$architecture.log" \
    docker run --rm --init --network none -e OWNER="$(id -u):$(id -g)" -e SOURCE_DATE_EPOCH="$(git -C "$top" log -1 --format=%ct "$commit")" \
    -v "$work/sources:/starling:ro" -v "$work/$architecture:/build" -v "$work/manuals:/manuals" -v "$out:/out" \
    "$builder" sh /starling/tools/release/build
}

# Puts the previous release into build/dist-previous: its amd64 package and image, and its deploy/ansible and deploy/helm.
# STARLING_PREVIOUS_DIST names a folder with the published files. Without it, they are built once.
provide_previous_release() {
  previous=$top/build/dist-previous
  git -C "$top" cat-file -e "$previous_release^{commit}" ||
    give_up "this checkout lacks commit $previous_release, the previous release; run: git fetch --unshallow"
  if [ -n "${STARLING_PREVIOUS_DIST:-}" ]; then
    set -- "$STARLING_PREVIOUS_DIST"/starling_*_amd64.deb "$STARLING_PREVIOUS_DIST"/starling_*_amd64.image.tar.gz
    [ $# = 2 ] && [ -e "$1" ] && [ -e "$2" ] ||
      give_up "STARLING_PREVIOUS_DIST must name a folder with the amd64 package and image of exactly one release"
    [ "$(cd "$STARLING_PREVIOUS_DIST" && pwd -P)" != "$previous" ] ||
      give_up "this test empties build/dist-previous; keep the published files in another folder"
    rm -rf "$previous"
    mkdir -p "$previous"
    cp "$@" "$previous"
  elif [ ! -e "$previous/built-from-$previous_release" ]; then
    say "building the previous release"
    make_release "$previous_release" "$previous" amd64
    touch "$previous/built-from-$previous_release"
  fi
  git -C "$top" archive "$previous_release" deploy/ansible deploy/helm | tar -x -C "$previous"
}

# Tries the files in build/dist on hosts that have never seen a compiler.
test_release() {
  [ -e "$top/build/dist/SHA256SUMS" ] || give_up "there is no release in build/dist; run: tools/dev release"
  need_debootstrap && [ "$(id -u)" = 0 ] || give_up "this test creates Debian root file systems; run it as root, with debootstrap installed"
  for suite in bookworm trixie; do
    has_image "starling/base:$suite" || import_tree "$suite" > /dev/null
  done
  case ${*:-all} in all | *previous*) provide_previous_release ;; esac
  case ${*:-all} in
    all | *fleet* | *satellites*)
      choose_way
      enter "$top/tools/dev" step next_package
      ;;
  esac
  python3 -B "$top/tests/release/try_release.py" "$@"
}

# Packs starlingd_next, to which the test upgrades the release.
step_next_package() {
  build_stage "building the next release" release starling starlingd_next
  next=$top/build/release/bin/next
  need_packages patchelf
  rm -rf "$top/build/package-next"
  python3 "$top/tools/release/pack.py" "$top/build/release" "$top/build/package-next" --programs "$next" \
    --version "$("$next/starlingd" --version | cut -d ' ' -f 2)" > /dev/null
}
