# The verbs of tools/dev. Most run inside the environment that way.sh has chosen.

verb_help() {
  cat <<'TEXT'
tools/dev VERB [ARGUMENTS]
  up                        build, start five nodes, show how they converge, and leave them running;
                            in containers if an engine and compose are available, else as processes
                            (STARLING_CLUSTER=namespaces: always as processes)
  down                      remove the cluster of "up" and its data
  image                     build the runtime image, starling:dev
  package                   build a Debian package for this machine's architecture, and print its path
  release [--packages LIST] make all files of a release, for amd64 and arm64, in build/dist; with the list
                            build-packages.txt of an earlier one: the same bytes again
  test                      build and run all tests: 35 to 55 minutes on two cores
  test unit [FOLDER...]     run the unit tests of all or some folders of src/, with sanitizers
  test clients              run libraries that applications use with Redis, which it gets from PyPI
  test valkey [UNIT...]     run tests of Valkey, such as pubsub, against a node and against redis-server
  test release [PART...]    try the files of "release" on fresh hosts: install, image, arm64, fleet
  build [TARGET...]         build the release preset, or some targets of it
  shell [-- COMMAND...]     build, then run a shell or a command with starlingd and starling on PATH
  run -- COMMAND...         run a command in the same way, without building first
  sim --seed N [--runs N]   replay one simulation, or N with consecutive seeds, reporting only failures
                            (--nodes N, --seconds S, --verbose)
  sim --scene NAME --nodes N
                            simulate a large cluster, and measure it; "sim --help" lists the scenes
  chaos [PLAN]              inject planned faults into a cluster, then check what its clients saw
                            (--list, --minutes N, --seed S, --nodes N, --rate OPS, --json,
                            --field compose|namespaces)
  soak power [--workloads N] [--cuts N|all] [--seed N]
                            simulate power loss: run N workloads (200) on a store, cut the power at
                            every step or at --cuts steps in total, and check what survives; takes
                            about half an hour
  soak crash [--kills N] [--seed N]
                            kill nodes under load, restart them, and compare their data
  soak memory [COMMAND...]  every command of the command table, or these, with the largest keys and
                            values, from 1 and from 100 clients: the peak of resident memory
  bench [NAME...]           build and run all benchmarks, or those with these names or first words
  bench against COMMIT      compare this build with that of another commit: throughput, and instructions
                            for each command; exit code 1 if it is slower
  tidy                      check the rules for sources, and list the longest functions and files
  tidy --deep [FOLDER...]   run clang-tidy's bugprone checks on all or some folders of src/
  format                    format all sources
  manual                    generate the reference pages of the manual from the tables in the code
  clean [--all]             remove build products (--all: also the toolchain and caches)
  help                      show this text
Builds happen in build/, which git ignores.
TEXT
}

verb_run() {
  [ "${1:-}" != -- ] || shift
  [ $# -gt 0 ] || give_up "\"run\" needs a command: tools/dev run -- COMMAND..."
  PATH=$top/build/release/bin:$PATH exec "$@"
}

# locked PRESET COMMAND...: runs it under a lock, because two builds in one folder would disturb each other.
locked() {
  lock=$top/build/run/build-$1.lock
  shift
  flock --nonblock "$lock" true || say "waiting for another build to end"
  flock "$lock" "$@"
}

configure() { # configure PRESET
  [ -f "$top/build/$1/build.ninja" ] ||
    (cd "$top" && slowly "configuring $1" "$top/build/log/configure-$1.log" \
      locked "$1" cmake --preset "$1")
}

verb_build() {
  configure release
  [ $# -gt 0 ] || set -- all
  (cd "$top" && locked release cmake --build --preset release --target "$@")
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
  build_stage "building daemon and client" release starlingd starling
  need_packages patchelf
  python3 "$top/tools/release/pack.py" "$top/build/release" "$top/build/package"
}

# need_packages NAME...: installs what only some verbs need, if this is a Debian of our own.
need_packages() {
  [ "$STARLING_INSIDE" != native ] || return 0
  # shellcheck disable=SC2086  # A list of words.
  {
    apt-get ${STARLING_APT_OPTIONS:-} -q update &&
      DEBIAN_FRONTEND=noninteractive apt-get ${STARLING_APT_OPTIONS:-} -q -y install --no-install-recommends "$@"
  } > "$top/build/log/packages.log" 2>&1 || say "could not install $*: see build/log/packages.log"
}

verb_shell() {
  build_stage "building" release starlingd starling
  [ "${1:-}" != -- ] || shift
  [ $# -gt 0 ] || set -- bash
  verb_run "$@"
}

# isolated COMMAND...: runs it in a network of its own, so that a test can cut connections without harm.
# Commands that work with containers stay in this network, because they must reach the containers.
isolated() {
  if [ -n "${STARLING_PROJECT:-}" ]; then "$@"; else python3 "$top/tools/harness/isolate.py" -- "$@"; fi
}

verb_test() {
  cd "$top" || exit
  case ${1:-all} in
    all) ;;
    unit)
      shift
      test_units "$@"
      return
      ;;
    clients)
      test_clients
      return
      ;;
    valkey)
      shift
      test_valkey "$@"
      return
      ;;
    *) give_up "unknown test '$1'; type tools/dev test, or add one of: unit, clients, valkey, release" ;;
  esac
  rm -f build/log/test-*.log build/log/failed
  if test_all; then
    tell_stages
    echo "tests: $(cat build/log/test-*.log | awk '/ 0 tests failed out of/ { passed += $NF } END { print passed }') passed, 0 failed"
  else
    tell_stages
    cat build/log/failed >&2
    say "test failed in: $(sed -n 's/^FAILED //p' build/log/failed | tr '\n' ';' | sed 's/;$//; s/;/, /g')"
    return 1
  fi
}

# A browser and Prometheus are large, and only a few tests need them. In a container they are installed while the
# compiler works. Where they are missing, these tests are skipped.
test_packages="chromium-headless-shell nftables patchelf prometheus python3-django-redis python3-yaml"

test_all() {
  slowly "rules for sources" "$top/build/log/tidy.log" python3 tools/tidy/tidy.py || return
  # shellcheck disable=SC2086  # A list of words.
  need_packages $test_packages &
  adding=$!
  build_stage "release build" release all benchmarks || return
  fetch
  wait "$adding"
  # Tests of real nodes mostly wait. So the unit tests are compiled and run beside them, at the lowest priority.
  nice -n 19 "$top/tools/dev" step test_sanitized &
  sanitized=$!
  test_stage "tests of the release build" release -LE 'unit|alone' && passed=yes || passed=
  wait "$sanitized" && [ -n "$passed" ] && test_stage "tests that measure" release -L alone
}

step_test_sanitized() {
  build_stage "sanitizer build" debug unit_tests && test_stage "unit tests with sanitizers" debug -L unit
}

test_units() { # test_units [FOLDER...]: folders of src/, or "cli" for the command line client.
  if [ $# -eq 0 ]; then
    build_stage "building" debug unit_tests
    ctest --preset debug -L unit -E guards -j "${JOBS:-$(nproc)}" --output-on-failure
    return
  fi
  for folder; do
    [ -d "tests/unit/$folder" ] || give_up "no unit tests for '$folder'; these folders have some: $(ls -d tests/unit/*/ | xargs -n 1 basename | tr '\n' ' ')"
  done
  build_stage "building" debug $(printf 'starling_%s_test ' "$@")
  for folder; do "build/debug/bin/starling_${folder}_test"; done
}

test_clients() {
  build_stage "building daemon and client" release starlingd starling || return
  libraries=$top/build/clients
  wanted=tests/e2e/clients/requirements.txt
  if ! cmp -s "$wanted" "$libraries/installed"; then
    slowly "installing libraries from PyPI" "$top/build/log/clients.log" install_libraries || return
    cp "$wanted" "$libraries/installed"
  fi
  isolated "$libraries/bin/python" tests/e2e/clients/libraries.py
}

test_valkey() {
  build_stage "building daemon and client" release starlingd starling || return
  need_packages tcl
  [ -d build/valkey/tests ] || slowly "getting the source of Valkey" "$top/build/log/valkey.log" get_valkey || return
  isolated python3 tests/e2e/clients/valkey_suite.py build/valkey "$@"
}

get_valkey() {
  mkdir -p build/valkey/lists/partial && cd build/valkey || return
  apt-get indextargets --format 'deb-src $(REPO_URI) $(RELEASE) $(COMPONENT)' 'Created-By: Packages' | sort -u > sources.list
  # shellcheck disable=SC2086  # A list of words.
  set -- ${STARLING_APT_OPTIONS:-} -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=/dev/null \
    -o Dir::State::Lists="$PWD/lists"
  apt-get "$@" update && apt-get "$@" source --tar-only --download-only valkey && tar -x --strip-components=1 -f valkey_*.orig.tar.*
}

install_libraries() {
  need_packages python3-venv
  [ ! -e "$certificates" ] || export PIP_CERT="$certificates"
  python3 -m venv --clear "$libraries" && "$libraries/bin/pip" install -r "$wanted"
}

# Runs more tests at a time than there are processors, because those of real nodes mostly wait. programs.cmake sets
# how much of the machine each test uses.
test_stage() { # test_stage WHAT PRESET CTEST_OPTION...
  what=$1 preset=$2
  shift 2
  log=$top/build/log/test-$(printf %s "$what" | tr ' ' -).log
  slowly "$what" "$log" isolated ctest --preset "$preset" "$@" -j "${JOBS:-$(($(nproc) * 4))}" || return
  sed -n '/did not run/,/^$/p' "$log" >&2 # Show which tests were skipped.
}

fetch() { # Downloads the files of the demonstration now, because it later runs without a network.
  [ ! -e "$top/tools/demo/demo.py" ] || python3 "$top/tools/demo/demo.py" fetch
}

step_prepare_up() {
  build_stage "building daemon and client" release starlingd starling
  fetch
}

step_prepare_image() { build_stage "building daemon and client" release starlingd starling; }

step_show_up() {
  cd "$top" || exit
  PATH=$top/build/release/bin:$PATH python3 tools/demo/demo.py up
}

verb_manual() {
  build_stage "building daemon and client" release starlingd starling
  isolated python3 -B "$top/tools/manual/reference.py"
}

verb_sim() {
  verb_build starling_sim
  "$top/build/release/bin/starling_sim" "$@"
}

# Prints where the nodes of "chaos" run: as the options say, else in containers if an engine and compose are
# available, else in network namespaces. Prints nothing if the options need no nodes.
field_of_chaos() {
  case " $* " in
    *" --list "* | *" --help "* | *" -h "* | *" --check"*) ;;
    *" --field compose "* | *" --field=compose "*) echo compose ;;
    *" --field"*) echo namespaces ;;
    *) if [ -z "$(why_no_compose)" ]; then echo compose; else echo namespaces; fi ;;
  esac
}

verb_chaos() {
  [ -z "$(field_of_chaos "$@")" ] || build_stage "building" release starlingd starling starlingd_next
  cd "$top" || exit
  PYTHONDONTWRITEBYTECODE=1
  export PYTHONDONTWRITEBYTECODE
  case " $* " in # Containers have their own networks, which are reachable from here.
    *" --field compose "* | *" --field=compose "*) python3 tests/chaos/chaos.py "$@" ;;
    *) isolated python3 tests/chaos/chaos.py "$@" ;;
  esac
}

# Long versions of tests that tools/dev test runs briefly.
verb_soak() {
  kind=${1:-}
  [ $# -eq 0 ] || shift
  case $kind in
    power)
      verb_build starling_property_test
      workloads=200
      cuts=all
      seed=$(date +%s)
      while [ $# -gt 0 ]; do
        case $1 in
          --workloads) workloads=${2:-} ;;
          --cuts) cuts=${2:-} ;;
          --seed) seed=${2:-} ;;
          *) give_up "unknown option '$1'; soak power takes --workloads, --cuts and --seed" ;;
        esac
        [ $# -gt 1 ] || give_up "$1 needs a value"
        shift 2
      done
      say "seed $seed, workloads: $workloads, cuts: $cuts"
      STARLING_POWER_WORKLOADS=$workloads STARLING_POWER_CUTS=$cuts STARLING_POWER_SEED=$seed \
        exec "$top/build/release/bin/starling_property_test" --source-file='*/power_test.cc'
      ;;
    crash)
      verb_build starlingd starling
      isolated python3 "$top/tests/e2e/test_kill.py" "$@"
      ;;
    memory)
      verb_build starlingd starling
      for clients in 1 100; do
        say "$clients clients at a time"
        isolated python3 "$top/tests/e2e/test_memory_by_command.py" --all --clients "$clients" "$@"
      done
      ;;
    *) give_up "\"soak\" needs a kind: tools/dev soak power, soak crash, or soak memory" ;;
  esac
}

is_wanted() { # is_wanted NAME WANTED...: without WANTED, every name matches.
  name=$1
  shift
  [ $# -gt 0 ] || return 0
  for wanted; do
    case $name in "$wanted" | "$wanted"_*) return 0 ;; esac
  done
  return 1
}

bench_against() {
  cd "$top" || exit
  commit=$(git rev-parse --verify --quiet --short "${1:-}^{commit}") ||
    give_up "there is no commit '${1:-}'; type: tools/dev bench against COMMIT"
  shift
  other=$top/build/against/$commit
  [ -d "$other" ] || git worktree add --force --detach "$other" "$commit" > /dev/null || exit
  verb_build starlingd
  (cd "$other" && cmake --preset release > /dev/null && cmake --build --preset release --target starlingd) || exit
  need_packages valgrind
  isolated python3 tools/bench/against.py "$other/build/release/bin" "$@"
}

verb_bench() {
  if [ "${1:-}" = against ]; then
    shift
    bench_against "$@"
    return
  fi
  verb_build benchmarks starlingd starling
  cd "$top" || exit
  ran=
  failed=
  for program in build/release/bin/starling_bench_* tools/bench/*.py; do
    name=$(basename "$program" .py)
    name=${name#starling_bench_}
    [ "$name" != against ] && [ -e "$program" ] && is_wanted "$name" "$@" || continue
    ran=yes
    say "bench $name"
    case $program in
      *.py) isolated python3 "$program" || failed="$failed $name" ;;
      *) "$program" || failed="$failed $name" ;;
    esac
  done
  [ -n "$ran" ] || give_up "no benchmark is called $*; see tools/bench/"
  [ -z "$failed" ] || { say "missed a bar, or failed:$failed"; exit 1; }
}

verb_tidy() {
  cd "$top" || exit
  case ${1:-} in
    "") python3 tools/tidy/tidy.py --look ;;
    --deep)
      shift
      build_stage "compiling the schema" release starling_schema
      need_packages clang-tidy
      command -v clang-tidy > /dev/null || give_up "tidy --deep needs clang-tidy; type: apt-get install clang-tidy"
      python3 tools/tidy/deep.py "$@"
      ;;
    *) give_up "unknown option '$1'; type tools/dev tidy, or tools/dev tidy --deep [FOLDER...]" ;;
  esac
}

verb_format() {
  cd "$top" || exit
  find src tests tools \( -name '*.cc' -o -name '*.h' \) -exec clang-format -i {} +
}
