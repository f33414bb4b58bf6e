# The verb "test": its two levels, the quick check while editing, and single tests. See tests/README.md.

verb_test() {
  cd "$top" || exit
  export PYTHONDONTWRITEBYTECODE=1
  kind=$1
  shift
  case $kind in
    quick | unit | e2e | suite | upgrade | clients | manifests | valkey) "test_$kind" "$@" ;;
    *) give_up "unknown test '$kind'; run tools/dev test, or add one of:" \
      "  all, quick, unit, e2e, suite, upgrade, clients, manifests, valkey, kubernetes, release" ;;
  esac
}

# together FUNCTION...: runs them at the same time, each to its end. Fails if one of them does.
together() {
  started= outcome=0
  for function; do
    "$function" &
    started="$started $!"
  done
  # A shell lets its background jobs ignore Ctrl-C. So pass it on, to all processes that the terminal has sent it to.
  trap 'trap "" TERM; kill -TERM 0; exit 130' INT
  for one in $started; do wait "$one" || outcome=1; done
  trap - INT
  return "$outcome"
}

check_sources() { slowly "source checks" "$top/build/log/tidy.log" python3 "$top/tools/tidy/tidy.py"; }

# ---- quick

test_quick() {
  [ $# -eq 0 ] || give_up "\"test quick\" takes no arguments; to choose directories, run: tools/dev test unit DIR..."
  begin_stages
  folders=$(changed_folders)
  together quick_units quick_others || return
  tell_stages
  echo "passed: source checks, 20 simulations, unit tests (${folders:-none affected by the changes})"
}

# Prints the folders of tests/unit that uncommitted changes concern. If there are no such changes, the last commit counts.
changed_folders() {
  changed=$(git diff --name-only --no-renames HEAD && git ls-files --others --exclude-standard) ||
    give_up "git cannot tell what changed; run: tools/dev test unit DIR..."
  [ -n "$changed" ] || changed=$(git show --first-parent --name-only --no-renames --format=)
  for folder in $(ls tests/unit | grep -vF .); do
    case $folder in
      cli) sources=tools/starling ;;
      wire) sources='src/wire|schema' ;;
      *) sources=src/$folder ;;
    esac
    # Ports and test helpers have no tests of their own, so they concern all folders.
    ! echo "$changed" | grep -v '\.md$' | grep -qE "^($sources|tests/unit/$folder|src/ports|tests/support)/" || echo "$folder"
  done | xargs
}

# shellcheck disable=SC2086  # A list of words.
quick_units() { [ -z "$folders" ] || test_unit $folders; }

quick_others() {
  check_sources && build_stage "building the simulator" release starling_sim &&
    slowly "20 simulations" "$top/build/log/sim.log" build/release/bin/starling_sim --seed 1 --runs 20
}

# ---- the two levels

# These two run outside the build environment, because the chaos plan needs the container engine.
verb_test_basic() { run_levels first_level; }
verb_test_all() {
  [ $# -eq 0 ] || give_up "\"test all\" takes no arguments"
  run_levels first_level second_level
}

run_levels() { # run_levels FUNCTION...: stops at the first one that fails.
  cd "$top" || exit
  begin_stages
  rm -f build/log/test-*.log build/log/failed
  choose_way_with_runtime_image
  for level; do
    "$level" && continue
    tell_stages
    cat build/log/failed >&2
    say "test failed in: $(sed -n 's/^FAILED //p' build/log/failed | tr '\n' ';' | sed 's/;$//; s/;/, /g')"
    return 1
  done
  tell_stages
  echo "chaos: $(tail -n 1 build/log/test-chaos.log)"
  echo "tests: $(cat build/log/test-*.log | awk '/ 0 tests failed out of/ { passed += $NF } END { print passed }') passed, 0 failed"
}

e2e_programs="starlingd starling starlingd_next rot_value forge_documents"
# shellcheck disable=SC2086  # A list of words.
build_for_e2e() { build_stage "building daemon and client" "$chosen" $e2e_programs; }

# Tests of real nodes mostly wait, so other work runs beside them. Its priority is only a little lower than theirs,
# because it must not starve on a machine that is busy with other things.
in_background() { CMAKE_BUILD_PARALLEL_LEVEL="${JOBS:-$(nproc)}" nice -n 5 "$top/tools/dev" step "$1"; }

# The first level uses the build of "up", and adds only the tests to it.
first_level() { inside step prepare_tests && together basic_tests short_chaos; }

step_prepare_tests() { together check_sources build_for_e2e && step_prepare_image; }

basic_tests() { inside step basic_tests; }
step_basic_tests() { together basic_e2e basic_suites; }
basic_e2e() { test_stage "end-to-end tests" release -L e2e -LE slow; }
basic_suites() {
  in_background build_suites && test_stage "unit, property, model and simulator tests" release -LE 'e2e|slow'
}
step_build_suites() { build_stage "building the tests" release all unit_tests; }

# Unlike "tools/dev chaos", this builds nothing, so it need not wait for the lock that the build of the tests holds.
short_chaos() {
  field=$(field_of_chaos short) among=
  if [ "$field" = compose ]; then
    make_image || return
    among=_composed
  fi
  slowly "a short chaos plan" "$top/build/log/test-chaos.log" "enter$among" "$top/tools/dev" step short_chaos "$field"
}
step_short_chaos() { run_chaos short --field "$1"; }

second_level() { inside step slow_tests; }
step_slow_tests() { together slow_e2e sanitized_units slow_suites; }
slow_e2e() {
  need_packages_of tests/e2e/test_*.py
  fetch
  test_stage "slow end-to-end tests" release -L e2e -L slow
}
sanitized_units() { in_background build_units && test_unit; }
step_build_units() { build_stage "building with sanitizers" debug unit_tests; }
slow_suites() { in_background slow_suites; }
step_slow_suites() { test_stage "long simulations and model searches" release -L slow -LE e2e; }

# Runs more tests at a time than there are processors, because those of real nodes mostly wait. programs.cmake sets
# how much of the machine each test uses.
test_stage() { # test_stage WHAT PRESET CTEST_OPTION...
  what=$1 preset=$2
  shift 2
  log=$top/build/log/test-$(printf %s "$what" | tr -s ', ' -).log
  slowly "$what" "$log" isolated ctest --preset "$preset" "$@" -j $((${JOBS:-$(nproc)} * 8))
}

# ---- single tests

test_unit() { # test_unit [DIR...]: folders of src/, or "cli" for the command line client.
  targets= names=
  for folder; do
    [ -d "tests/unit/$folder" ] ||
      give_up "no unit tests for '$folder'; choose from: $(ls tests/unit | grep -vF . | xargs)"
    targets="$targets starling_${folder}_test" names="${names:+$names|}^unit.$folder(.[0-9])?\$"
  done
  export UBSAN_OPTIONS=print_stacktrace=1
  # shellcheck disable=SC2086  # A list of words.
  build_stage "building with sanitizers" debug ${targets:-unit_tests} &&
    test_stage "unit tests with sanitizers" debug -L unit -R "${names:-.}" && say "unit tests: $(grep 'tests failed out of' "$log")"
}

e2e_names() { ls "$top/tests/e2e" | sed -n 's/^test_\(.*\)\.py$/\1/p'; }

# A browser and Prometheus are large, so they are not in the toolchain. A test names such packages in its head.
# shellcheck disable=SC2046  # A list of words.
need_packages_of() { need_packages $(sed -n 's/^Packages: //p' "$@"); }

test_e2e() {
  program=tests/e2e/test_${1:-}.py
  [ -e "$program" ] || give_up "unknown end-to-end test '${1:-}'; choose from: $(e2e_names | xargs)"
  build_for_e2e
  need_packages_of "$program"
  [ "$1" != demonstration ] || fetch
  [ "$chosen" = release ] || export STARLING_UNTIMED=1
  shift
  watched isolated env PYTHONPATH="$top/tools/harness" python3 "$top/$program" "$@"
}

test_suite() {
  case ${1:-} in
    contract | golden | model | mutants | property | sim) program=starling_$1_test ;;
    *) give_up "unknown suite '${1:-}'; choose from: contract golden model mutants property sim" ;;
  esac
  shift
  build_stage "building" "$chosen" "$program"
  watched "$bin/$program" "$@"
}

previous_release=155d8f06 # 0.4.0

test_upgrade() {
  build_stage "building daemon and client" "$chosen" starlingd starling || return
  other_bin=${STARLING_PREVIOUS_BIN:-}
  if [ -z "$other_bin" ]; then
    git cat-file -e "$previous_release^{commit}" ||
      give_up "this checkout lacks commit $previous_release, the previous release; run: git fetch --unshallow"
    other_bin=$top/build/against/$previous_release/build/release/bin
    slowly "building the previous release" "$top/build/log/previous-release.log" build_commit "$previous_release" || return
  fi
  watched isolated python3 tests/e2e/previous_release.py "$other_bin" "$@"
}

test_clients() {
  build_stage "building daemon and client" "$chosen" starlingd starling
  need_libraries
  need_packages_of tests/e2e/clients/*.py
  clients_status=0
  for name in libraries job_queues programs; do
    watched isolated "$libraries/bin/python" "tests/e2e/clients/$name.py" || clients_status=1
  done
  return "$clients_status"
}

test_manifests() {
  need_libraries
  "$libraries/bin/python" tests/e2e/manifest_schemas.py
}

need_libraries() {
  libraries=$top/build/clients
  wanted=tests/e2e/clients/requirements.txt
  cmp -s "$wanted" "$libraries/installed" ||
    slowly "installing libraries from PyPI" "$top/build/log/clients.log" install_libraries
}

install_libraries() {
  need_packages python3-venv
  [ ! -e "$certificates" ] || export PIP_CERT="$certificates"
  # arq asks for an older redis-py than the other libraries are tested with.
  python3 -m venv --clear "$libraries" && "$libraries/bin/pip" install -r "$wanted" &&
    "$libraries/bin/pip" install --no-deps arq==0.28.0 && cp "$wanted" "$libraries/installed"
}

test_valkey() {
  build_stage "building daemon and client" "$chosen" starlingd starling || return
  need_packages tcl
  [ -d build/valkey/tests ] || slowly "downloading the Valkey source" "$top/build/log/valkey.log" get_valkey || return
  watched isolated python3 tests/e2e/clients/valkey_suite.py build/valkey "$@"
}

get_valkey() {
  mkdir -p build/valkey/lists/partial && cd build/valkey || return
  apt-get indextargets --format 'deb-src $(REPO_URI) $(RELEASE) $(COMPONENT)' 'Created-By: Packages' | sort -u > sources.list
  # shellcheck disable=SC2086  # A list of words.
  set -- ${STARLING_APT_OPTIONS:-} -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=/dev/null \
    -o Dir::State::Lists="$PWD/lists"
  apt-get "$@" update && apt-get "$@" source --tar-only --download-only valkey && tar -x --strip-components=1 -f valkey_*.orig.tar.*
}
