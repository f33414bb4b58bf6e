# The verbs of tools/dev. Most run inside the environment that way.sh has chosen.

verb_help() {
  cat <<'TEXT'
Usage: tools/dev [--preset asan|tsan] COMMAND [ARGUMENTS]
  up                        build, start five members and a satellite, show how they converge, and leave them running;
                            uses containers if Docker Compose is available, otherwise plain processes
                            (STARLING_CLUSTER=namespaces always uses processes)
  up --assurance            demonstrate voting, anchors, audit evidence and undo on five nodes
  down                      remove the demo cluster and its data
  image                     build the runtime image, starling:dev
  package                   build a Debian package for this machine's architecture, and print its path
  release [--packages LIST] build the release files for amd64 and arm64 in build/dist; pass the
                            build-packages.txt of an earlier build to reproduce it exactly
  test quick                run tidy, the unit tests for changed directories, and 20 simulations
  test                      run tests of every kind on the build of "up" (16 minutes on two cores, the first time)
  test all                  also run the sanitizers and the slow tests, as required for a merge
  soak [PART...]            run the long tests with new seeds and print a summary
                            (--minutes N, --seed N, --list)
  test unit [DIR...]        run the unit tests of all or some directories in src/, with sanitizers
  test e2e NAME [OPTION...] run one end-to-end test, such as: test e2e kill --kills 100
  test suite NAME [OPTION...]
                            run one suite (contract, golden, model, mutants, property, sim) with doctest options
  test upgrade [STORY...]   build the previous release, and upgrade a cluster from it (upgraded, forgotten, fast-first,
                            fast-last, satellites, conversion); STARLING_PREVIOUS_BIN selects its published programs instead
  test manifests            check deploy/kubernetes against the Kubernetes schemas from PyPI
  test clients              run libraries, job queues and servers that use Redis, from PyPI and Debian
  test valkey [UNIT...]     run Valkey's tests, such as pubsub, against a node
  test kubernetes [SCENARIO...]
                            test the Helm chart on a local cluster, or on yours with --context NAME
                            --image NAME:TAG (--list, --small, --keep); --previous adds an upgrade from the previous release
  test release [PART...]    test the release files on clean hosts: install, image, arm64, fleet, satellites,
                            previous, compose; STARLING_PREVIOUS_DIST selects the previous release's published files
  build [TARGET...]         build all programs, or some targets
  shell [-- COMMAND...]     build, then run a shell or a command with starlingd and starling on PATH
  run -- COMMAND...         run a command in the same way, without building first
  sim --seed N [--runs N]   replay one simulation, or N with consecutive seeds, reporting only failures
                            (--faults ordinary|accident|overlapping, --star, --steady, --pairs,
                            --metered, --nodes N, --seconds S, --verbose)
  sim --scene NAME --nodes N
                            simulate a large cluster, and measure it; "sim --help" lists the scenes
  chaos [PLAN]              inject planned faults into a cluster, then check what its clients saw
                            (--list, --minutes N, --seed S, --nodes N, --rate OPS, --json,
                            --field compose|namespaces; for month: --satellites, --accidents)
  fuzz [NAME...]            run all fuzzers, or some, and print their line coverage (--minutes N for each, --list)
  bench                     run the published benchmarks and update benchmarks.md and the README
  bench NAME...             run the benchmarks with these names or prefixes, or "all"
  bench peers [OPTION...]   compare with NATS, Valkey and etcd; without options, update comparison.md (--help)
  bench against COMMIT      compare throughput and instructions per command with another commit;
                            exits with 1 if this build is slower (--peers, --sessions)
  tidy                      check the source rules and list the longest functions and files
  tidy --deep [DIR...]      run clang-tidy's bugprone checks on all or some directories in src/
  format                    format all sources
  manual                    generate the reference pages of the manual from the tables in the code
  manual --serve [PORT]     serve the manual as a searchable site at http://127.0.0.1:8000/
  clean [--all]             remove build output (--all also removes the toolchain and caches)
  help                      show this text
Build output goes to build/, which git ignores. --preset selects a sanitizer build for these commands:
build, shell, run, sim, chaos, test e2e, test suite, test clients and test valkey.
TEXT
}

verb_run() {
  [ "${1:-}" != -- ] || shift
  [ $# -gt 0 ] || give_up "\"run\" needs a command: tools/dev run -- COMMAND..."
  PATH=$bin:$PATH exec "$@"
}

# locked PRESET COMMAND...: runs it under a lock, because two builds in one folder would disturb each other.
locked() {
  lock=$top/build/run/build-$1.lock
  shift
  flock --nonblock "$lock" true || say "waiting for another build to finish"
  GLIBC_TUNABLES=glibc.malloc.hugetlb=1 flock "$lock" "$@" # With huge pages, clang takes 8 % less time.
}

configure() { # configure PRESET
  [ "$1" != tsan ] ||
    need_rocksdb "with TSan" "$top/build/tsan/librocksdb.a" "-O1 -g1 -fsanitize=thread" CC=clang CXX=clang++ || return
  # Ninja reconfigures when a CMake file changes, but it does not watch the presets.
  cmp -s "$top/CMakePresets.json" "$top/build/$1/presets.json" ||
    (cd "$top" && slowly "configuring $1" "$top/build/log/configure-$1.log" \
      locked "$1" cmake --preset "$1" && cp CMakePresets.json "build/$1/presets.json")
}

# need_rocksdb WHAT ARCHIVE FLAGS [NAME=VALUE...]: compiles RocksDB in this environment, unless ARCHIVE exists.
need_rocksdb() {
  what=$1 archive=$2 flags=$3
  shift 3
  [ ! -e "$archive" ] || return 0
  need_packages liblz4-dev # This also gets the package lists, from which the script learns where sources are.
  slowly "compiling RocksDB $what" "$top/build/log/rocksdb.log" locked rocksdb \
    env APT_OPTIONS="${STARLING_APT_OPTIONS:-}" "$@" sh "$toolchain/rocksdb" "$archive" "$flags"
}

# Switches build/release from Debian's RocksDB and -O1 to the release build and -O2, until the next "clean".
step_release_rocksdb() {
  rocksdb=$top/build/rocksdb/$(dpkg-query -W librocksdb-dev | cat - "$toolchain/rocksdb" | sha256sum | cut -c 1-12).a
  need_rocksdb "(once, about 3 minutes on two cores)" "$rocksdb" -O2 || return
  (cd "$top" && slowly "configuring release" "$top/build/log/configure-release.log" \
    locked release cmake --preset release -DSTARLING_ROCKSDB="$rocksdb")
}

verb_build() {
  configure "$chosen"
  [ $# -gt 0 ] || set -- all
  (cd "$top" && locked "$chosen" cmake --build --preset "$chosen" --target "$@")
}

# build_stage WHAT PRESET TARGET...: builds with the output in a log; see slowly.
build_stage() {
  what=$1 preset=$2
  shift 2
  configure "$preset" || return
  (cd "$top" && slowly "$what" "$top/build/log/build-$preset.log" \
    locked "$preset" cmake --build --preset "$preset" --target "$@")
}

verb_package() {
  step_release_rocksdb
  build_stage "building daemon and client" release starlingd starling
  need_packages patchelf
  python3 "$top/tools/release/pack.py" "$top/build/release" "$top/build/package"
}

# need_packages NAME...: installs what only some verbs need, if this is a Debian of our own.
need_packages() {
  [ "$STARLING_INSIDE" != native ] && [ $# -gt 0 ] || return 0
  # shellcheck disable=SC2086  # A list of words.
  {
    apt-get ${STARLING_APT_OPTIONS:-} -q update &&
      DEBIAN_FRONTEND=noninteractive apt-get ${STARLING_APT_OPTIONS:-} -q -y install --no-install-recommends "$@"
  } > "$top/build/log/packages.log" 2>&1 || say "could not install $*: see build/log/packages.log"
}

verb_shell() {
  build_stage "building" "$chosen" starlingd starling
  [ "${1:-}" != -- ] || shift
  [ $# -gt 0 ] || set -- bash
  verb_run "$@"
}

# isolated COMMAND...: runs it in a network of its own, so that a test can cut connections without harm.
# Commands that work with containers stay in this network, because they must reach the containers.
isolated() {
  if [ -n "${STARLING_PROJECT:-}" ]; then "$@"; else python3 "$top/tools/harness/isolate.py" -- "$@"; fi
}

# watched COMMAND...: runs it with the programs of the chosen preset. Fails if a sanitizer reports anything, also in a
# process whose end no test looks at.
watched() (
  [ "$chosen" != release ] || { "$@"; exit; }
  reports=$(mktemp -d "$top/build/log/$chosen-XXXXXX")
  chmod 777 "$reports" # Some tests run the daemon as another user.
  export STARLING_BIN="$bin" STARLING_SANITIZED=1 LLVM_PROFILE_FILE=/dev/null ASAN_OPTIONS="log_path=$reports/report" \
    UBSAN_OPTIONS="log_path=$reports/report:print_stacktrace=1" TSAN_OPTIONS="log_path=$reports/report"
  "$@" && status=0 || status=$?
  ! rmdir "$reports" 2> /dev/null || exit "$status"
  cat "$reports"/* | head -n 60
  echo "a sanitizer reported an error; see ${reports#"$top"/}"
  exit 1
)

fetch() { # Downloads the files of the demonstration now, because it later runs without a network.
  [ ! -e "$top/tools/demo/demo.py" ] || python3 "$top/tools/demo/demo.py" fetch
}

step_prepare_up() {
  together step_prepare_image fetch || return
  if grep -qx 'STARLING_ROCKSDB:FILEPATH=' "$top/build/release/CMakeCache.txt"; then
    say "to save several minutes, this build is less optimised and uses Debian's RocksDB, so it is slower than a release;"
    say "tools/dev bench, image, package and release make a fully optimised build instead"
  fi
}

step_prepare_image() {
  build_stage "building daemon and client" release starlingd starling || return
  mkdir -p "$image_context/bin"
  for program in starlingd starling; do
    strip -o "$image_context/bin/$program" "$top/build/release/bin/$program" && chmod 755 "$image_context/bin/$program" || return
  done
}

step_show_up() {
  cd "$top" || exit
  PATH=$top/build/release/bin:$PATH python3 tools/demo/demo.py "$1"
}

manual_port=8000

verb_manual() {
  case ${1:-} in
    "")
      build_stage "building daemon and client" release starlingd starling
      isolated python3 -B "$top/tools/manual/reference.py"
      ;;
    --serve) serve_manual "${2:-$manual_port}" ;;
    *) give_up "unknown option '$1'; run tools/dev manual, or tools/dev manual --serve [PORT]" ;;
  esac
}

has_mkdocs() { python3 -c 'import material, mkdocs' 2> /dev/null; }

serve_manual() { # serve_manual PORT
  has_mkdocs || [ "$STARLING_INSIDE" = native ] || { say "installing MkDocs" && need_packages mkdocs mkdocs-material; }
  has_mkdocs || give_up "MkDocs or its theme is missing; run: apt-get install mkdocs mkdocs-material"
  # The engine forwards the host's loopback port to the container's network interface, not to its loopback.
  if [ "$STARLING_INSIDE" = container ]; then address=0.0.0.0; else address=127.0.0.1; fi
  say "the manual will be at http://127.0.0.1:$1/ in a few seconds; press Ctrl-C to stop"
  exec python3 -B -m mkdocs serve --quiet --config-file "$top/tools/manual/mkdocs.yml" --dev-addr "$address:$1"
}

verb_sim() {
  build_stage "building the simulator" "$chosen" starling_sim
  watched "$bin/starling_sim" "$@"
}

# Prints where the nodes of "chaos" run: as the options say, else in containers if an engine and compose are
# available, else in network namespaces. Prints nothing if the options need no nodes.
field_of_chaos() {
  case " $* " in
    *" --list "* | *" --help "* | *" -h "* | *" --check"*) ;;
    *" --field compose "* | *" --field=compose "*) echo compose ;;
    *" --field"* | *" month "*) echo namespaces ;; # That plan needs routers.
    *) if [ "$chosen" = release ] && [ -z "$(why_no_compose)" ]; then echo compose; else echo namespaces; fi ;;
  esac
}

verb_chaos() {
  [ -z "$(field_of_chaos "$@")" ] || build_stage "building" "$chosen" starlingd starling starlingd_next
  run_chaos "$@"
}

run_chaos() {
  cd "$top" || exit
  PYTHONDONTWRITEBYTECODE=1
  export PYTHONDONTWRITEBYTECODE
  [ "$chosen" = release ] || set -- "$@" --sanitized
  case " $* " in # Containers have their own networks, which are reachable from here.
    *" --field compose "* | *" --field=compose "*) python3 tests/chaos/chaos.py "$@" ;;
    *) watched isolated python3 tests/chaos/chaos.py "$@" ;;
  esac
}

verb_fuzz() {
  case " $* " in
    *" --list "* | *" --help "* | *" -h "*) ;;
    *) build_stage "building the fuzzers" asan fuzzers ;;
  esac
  python3 -B "$top/tests/fuzz/fuzz.py" "$@"
}

is_wanted() { # is_wanted NAME WANTED...: "all" matches every name.
  name=$1
  shift
  for wanted; do
    [ "$wanted" != all ] || return 0
    case $name in "$wanted" | "$wanted"_*) return 0 ;; esac
  done
  return 1
}

# build_commit COMMIT [CMAKE_OPTION...]: builds the daemon and the client of another commit, and sets $other_bin.
build_commit() {
  other=$top/build/against/$1
  other_bin=$other/build/release/bin
  [ -d "$other" ] || git worktree add --force --detach "$other" "$1" > /dev/null || return
  shift
  (cd "$other" && cmake --preset release --no-warn-unused-cli "$@" > /dev/null &&
    cmake --build --preset release --target starlingd starling)
}

bench_against() {
  cd "$top" || exit
  commit=$(git rev-parse --verify --quiet --short "${1:-}^{commit}") ||
    give_up "there is no commit '${1:-}'; run: tools/dev bench against COMMIT"
  shift
  step_release_rocksdb
  verb_build starlingd starling
  # Commits before 0.4 ignore STARLING_ROCKSDB, and look here.
  [ "$STARLING_INSIDE" = native ] || install -D -p "$rocksdb" /opt/rocksdb/librocksdb.a
  build_commit "$commit" -DSTARLING_ROCKSDB="$rocksdb" || exit
  if [ "${1:-}" = --sessions ]; then
    shift
    isolated python3 tools/bench/sessions.py "$other_bin" "$@"
    return
  fi
  need_packages valgrind
  isolated python3 tools/bench/against.py "$other_bin" "$@"
}

bench_peers() {
  verb_build starlingd starling starling_bench_load || return
  need_packages_of "$top/tools/bench/peers.py"
  isolated python3 "$top/tools/bench/peers.py" "$@"
}

verb_bench() {
  if [ "${1:-}" = against ]; then
    shift
    bench_against "$@"
    return
  fi
  step_release_rocksdb
  case "$*" in "peers -"*) shift && bench_peers "$@"; return ;; esac
  if [ $# = 0 ]; then
    build_stage "building" release starlingd starling starling_sim starling_bench_reconcile
    need_packages_of "$top/tools/manual/benchmarks.py"
    exec python3 -B "$top/tools/manual/benchmarks.py"
  fi
  targets=
  for source in "$top"/tools/bench/*_bench.cc; do
    name=$(basename "$source" _bench.cc)
    ! is_wanted "$name" "$@" || targets="$targets starling_bench_$name"
  done
  # shellcheck disable=SC2086  # A list of words.
  verb_build starlingd starling $targets
  cd "$top" || exit
  ran=
  failed=
  for program in build/release/bin/starling_bench_* tools/bench/*.py; do
    name=$(basename "$program" .py)
    name=${name#starling_bench_}
    case $name in against | sessions) continue ;; esac # These need another build.
    [ "$name" != load ] || continue                     # It needs a server.
    [ -e "$program" ] && is_wanted "$name" "$@" || continue
    ran=yes
    say "bench $name"
    case $name in write_path | satellites) need_packages valgrind ;; esac
    [ "$name" != line ] || { need_packages_of "$program"; fetch; }
    case $program in
      */peers.py) bench_peers || failed="$failed $name" ;;
      *.py) isolated python3 "$program" || failed="$failed $name" ;;
      *) "$program" || failed="$failed $name" ;;
    esac
  done
  [ -n "$ran" ] || give_up "unknown benchmark '$*'; see tools/bench/"
  [ -z "$failed" ] || { say "these benchmarks failed or missed a target:$failed"; exit 1; }
}

verb_tidy() {
  cd "$top" || exit
  case ${1:-} in
    "") python3 tools/tidy/tidy.py --look ;;
    --deep)
      shift
      build_stage "compiling the schema" release starling_schema
      need_packages clang-tidy
      command -v clang-tidy > /dev/null || give_up "tidy --deep needs clang-tidy; run: apt-get install clang-tidy"
      python3 tools/tidy/deep.py "$@"
      ;;
    *) give_up "unknown option '$1'; run tools/dev tidy, or tools/dev tidy --deep [DIR...]" ;;
  esac
}

verb_format() {
  cd "$top" || exit
  find src tests tools \( -name '*.cc' -o -name '*.h' \) -exec clang-format -i {} +
}
