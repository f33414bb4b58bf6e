# The verb "soak": all tests that are too long for the gate, or need fresh seeds, PyPI or a quiet machine.
#
# A part is a list of steps. A step is a command line of tools/dev, so a failed one can be typed again as it is printed.
# The parts of a lane run in turn, and three lanes run side by side: one computes, two mostly wait for real nodes.
# The lane "alone" comes last. With --minutes, the parts share the time of their lane by their full lengths.

# Name, lane, minutes at full length (an estimate, where the steps take no --minutes), and what it runs.
soak_parts() {
  cat <<'TEXT'
model      computing  10  new random walks through the delete model
mutants    computing   2  verify that the checkers catch the bugs injected by tests/support/mutants.py
properties computing   5  property tests for codecs, merges and the index, with new inputs
units      computing   5  the large unit tests under ASan and UBSan
power      computing  30  a power loss at every step of 200 store workloads
scenes     computing  15  simulations of 1,250 hosts, two cluster halves merging, and a full day
large      computing  15  random simulations of 9 to 100 hosts
sim-asan   computing  10  random simulations under ASan and UBSan
sim        computing  20  random simulations of 2 to 8 hosts
profiles   computing  24  random simulations of each fault profile, also with stars, steady writes and pairs
pairs      computing  10  random simulations of writes that wait for a second node
votes      computing   3  random simulations of votes with dishonest voters
queues     computing  20  random simulations of lists and streams
satellites computing  20  random simulations with satellites, some of them hostile
steady     computing  20  random simulations with writers that never pause
stars      computing  15  random simulations of two offices and their shops, 12 to 60 hosts
fuzz       computing  70  every fuzzer, under ASan and UBSan
chaos      chaos      60  every chaos plan, in compose
shops      chaos      20  two members and their satellites under ordinary faults, in compose
apps       chaos      10  six applications with TTLs, through partitions and kills
month      chaos      36  an office and its shops, with nightly power cuts, stale clocks, a small disk and a closed shop
tsan       chaos      10  daemons under TSan, with faults and load on all data types
walk       chaos      30  random faults on 12 nodes, in compose
kubernetes chaos      70  the Helm chart on a local Kubernetes; skipped if this machine cannot run one
clients    daemons    10  libraries, job queues and servers that use Redis; Kubernetes schema validation
valkey     daemons     5  the Valkey test suite
crash      daemons    10  200 kills under load
counters   daemons    10  1,000 restarts of a host that increments a counter while a member is offline
sizes      daemons    10  end-to-end tests that the gate runs at a smaller size, at their full size
streams    daemons     3  100,000 entries through a partition, kills and a replaced disk
diff       daemons     3  starling diff against what clients read, after 100,000 random commands
upgrade    daemons     4  upgrades nine hosts to the next protocol version under load
previous   daemons    10  builds the previous release, and upgrades from it with expired data and a member that is off
founding   daemons     3  ten clusters of eight nodes form from a token, with crashes and partitions
memory     daemons    40  peak memory use of every command, with 1 and with 100 clients
e2e-asan   daemons    50  the end-to-end tests under ASan and UBSan
timed      alone      30  the end-to-end tests one at a time, with wall-clock thresholds enforced
TEXT
}

# These do not run under a sanitizer. They measure memory (first line) or time (second), or preload a library (third).
# "package" packs the programs of a release, and "page_alone" starts no daemon.
not_sanitized='costly_inputs memory memory_by_command small_memory
  healthy_load hot_key
  clock_ahead clocks compatibility dead_data health hung_disk
  package page_alone'

# soak_steps PART MINUTES: prints its steps. Lists are shuffled, so that short runs take different ones.
soak_steps() {
  each() { awk "BEGIN { printf \"%.2f\", $1 / $2 }"; }
  times_over() { awk "BEGIN { print int($1 * $2 + 0.999) }"; }
  case $1 in
    model) model_steps | shuffled ;;
    mutants) echo "tools/dev test suite mutants --test-suite=mutants" ;;
    properties)
      echo "RC_PARAMS='seed=$seed max_success=2000' tools/dev test unit wire resp"
      echo "RC_PARAMS=seed=$seed tools/dev test suite property -sfe='*/power_test.cc'"
      ;;
    units) echo "tools/dev test unit node && tools/dev run -- build/debug/bin/starling_node_test --test-suite=large" ;;
    power)
      seq -w 0 199 | sed "s|.*|STARLING_POWER_SEED=$seed& STARLING_POWER_WORKLOADS=1 STARLING_POWER_CUTS=all \
tools/dev test suite property -sf='*/power_test.cc'|"
      ;;
    scenes) long_tests sim | shuffled ;;
    large) echo "tools/dev sim --seed ${seed}10000 --nodes 9-100 --seconds 10 --minutes $2" ;;
    sim-asan) echo "tools/dev --preset asan sim --streams --seed ${seed}20000 --minutes $2" ;;
    sim) echo "tools/dev sim --streams --seed ${seed}30000 --nodes 2-8 --minutes $2" ;;
    profiles)
      for variant in --streams '--star --nodes 4-14' --steady --pairs --metered; do
        for faults in ordinary accident overlapping; do
          echo "tools/dev sim --faults $faults $variant --seed ${seed}90000 --minutes $(each "$2" 15)"
        done
      done
      ;;
    pairs) echo "tools/dev sim --pairs --seed ${seed}60000 --nodes 2-8 --minutes $2" ;;
    votes) seq -w 0 200 1800 | sed "s|.*|tools/dev sim --votes --seed ${seed}7& --runs 200|" ;;
    queues) seq -w 0 25 975 | sed "s|.*|tools/dev sim --queues --seed ${seed}80& --runs 25|" ;;
    satellites)
      for faults in ordinary accident; do
        echo "tools/dev sim --satellites 3 --faults $faults --seed ${seed}85000 --nodes 2-5 --minutes $(each "$2" 3)"
      done
      seq -w 0 5 25 | sed "s|.*|tools/dev sim --queues --satellites 2 --seed ${seed}860& --runs 5|"
      ;;
    steady) echo "tools/dev sim --steady --seed ${seed}40000 --nodes 2-8 --minutes $2" ;;
    stars) echo "tools/dev sim --star --seed ${seed}50000 --nodes 12-60 --minutes $2" ;;
    fuzz) echo "tools/dev fuzz --seed $seed --minutes $(each "$2" "$(ls tests/fuzz/corpus | wc -l)")" ;;
    chaos) tools/dev chaos --list | awk '$1 != "walk" && $1 != "apps" && $1 != "month" && $1 != "satellites" { print $1 }' | shuffled | sed "s|.*|tools/dev chaos & --seed $seed|" ;;
    tsan) for plan in kill short; do echo "tools/dev --preset tsan chaos $plan --seed $seed --minutes $(each "$2" 2)"; done ;;
    month) printf 'tools/dev chaos month %s\n' "--seed $seed" "--seed $seed --satellites" "--seed $seed --satellites --accidents" \
      "--seed $((seed + 1)) --closed 90 --nodes 5" "--seed $((seed + 2))" ;;
    shops) echo "tools/dev chaos satellites --seed $seed --minutes $2" ;;
    apps | walk) echo "tools/dev chaos $1 --seed $seed --minutes $2" ;;
    clients) echo "tools/dev test manifests && tools/dev test clients" ;;
    # Its minutes do not include the image, the start of the cluster and the end of the last scenario.
    kubernetes) echo "tools/dev test kubernetes --seed $seed${minutes:+ --small --minutes $(each "$2" 1.6)}${STARLING_KUBERNETES_OPTIONS:+ $STARLING_KUBERNETES_OPTIONS}" ;;
    valkey) echo "tools/dev test valkey" ;;
    crash) seq 0 9 | sed "s|.*|tools/dev test e2e kill --kills 20 --seed $seed&|" ;;
    sizes)
      printf 'tools/dev test e2e %s\n' "against_redis --commands 100000 --seed $seed" "hostile --seconds 60 --seed $seed" \
        'healthy_load --seconds 30' 'power_loss --cuts 10' 'wait --times 10' 'purge --keys 20000' \
        'dead_data values return' 'dead_data heads forget' | shuffled
      ;;
    counters) echo "tools/dev test e2e counters --restarts $(times_over "$2" 100)" ;;
    streams) echo "tools/dev test e2e streams --entries 100000" ;;
    diff) echo "tools/dev test e2e diff --commands 100000 --seed $seed" ;;
    founding) echo "tools/dev test e2e founding --runs $(times_over "$2" 3.3) --seed $seed" ;;
    upgrade) echo "tools/dev test e2e upgrade --under-load" ;;
    previous) echo "tools/dev test upgrade" ;;
    memory)
      for clients in 1 100; do
        seq 20 | sed "s|.*|tools/dev test e2e memory_by_command --all --clients $clients --shard & 20|"
      done | shuffled
      ;;
    e2e-asan) e2e_names | grep -vxF "$(echo "$not_sanitized" | xargs -n 1)" | shuffled | sed 's|^|tools/dev --preset asan test e2e |' ;;
    timed) e2e_names | shuffled | sed 's|^|tools/dev test e2e |' ;;
  esac
}

# model_test.cc takes far longer than the other files, so its walks and its deeper search have smaller steps.
# The tests "without one rule" need the counterexamples of their fixed seeds, so only the gate runs them.
model_steps() {
  suite='tools/dev test suite model'
  for file in $(ls tests/model/*_test.cc | grep -v /model_test.cc); do
    ! grep -q seeds_of_walks "$file" || seq 0 9 | sed "s|.*|STARLING_MODEL_SEED=$seed& $suite -sf='*/${file##*/}' -tse=long -tce='without one rule*'|"
    ! grep -q 'test_suite("long")' "$file" || echo "$suite -sf='*/${file##*/}' -ts=long"
  done
  seq -w 0 49 | sed "s|.*|STARLING_MODEL_SEED=$seed& STARLING_MODEL_WALKS=300 $suite -tc='no long history*'|"
  plays=$(sed -n 's/.*array<Play, \([0-9]*\)> plays.*/\1/p' tests/model/plays.h)
  seq 0 $((plays - 1)) | sed "s|.*|STARLING_MODEL_PLAY=& $suite -sf='*/model_test.cc' -ts=long|"
}

long_tests() { # long_tests SUITE: a step for each of its long tests.
  seq "$(cat tests/"$1"/*_test.cc | grep -c 'test_suite("long")')" |
    sed "s|.*|tools/dev test suite $1 --test-suite=long --first=& --last=&|"
}

shuffled() { awk -v seed="$seed" 'BEGIN { srand(seed) } { printf "%.9f %s\n", rand(), $0 }' | sort | cut -d ' ' -f 2-; }

verb_soak() {
  cd "$top" || exit
  read_soak_options "$@"
  mkdir -p build/soak
  results=$(mktemp -d "build/soak/$seed-XXX")
  say "soak with seed $seed; the output of all steps is in $results"
  build_for_soak
  began_soak=$(date +%s)
  # The lane "alone" gets a seventh of the time, unless there is no other lane.
  if [ -z "$(parts_of alone)" ]; then sevenths=7; else sevenths=6; fi
  lane_ends=$((began_soak + ${minutes:-0} * 60 * sevenths / 7))
  together soak_computing soak_chaos soak_daemons || true # The table shows the parts that have not ended.
  lane_ends=$((began_soak + ${minutes:-0} * 60))
  together soak_alone || true
  tell_soak
}

read_soak_options() {
  seed=$(($(date +%s) / 60)) minutes= wanted_parts=
  while [ $# -gt 0 ]; do
    case $1 in
      --list | --help | -h)
        echo "tools/dev soak [PART...] [--minutes N] [--seed N]: runs all parts by default. Build time does not count towards --minutes."
        echo "part       lane  minutes  what it runs"
        soak_parts
        exit
        ;;
      --minutes | --seed)
        echo "${2:-}" | grep -qxE '[1-9][0-9]{0,8}' || give_up "$1 needs a whole number from 1 to 999999999, not '${2:-}'"
        if [ "$1" = --seed ]; then seed=$2; else minutes=$2; fi
        shift
        ;;
      *)
        soak_parts | cut -d ' ' -f 1 | grep -qxF -e "$1" || give_up "unknown part or option '$1'; run: tools/dev soak --list"
        wanted_parts="$wanted_parts $1"
        ;;
    esac
    shift
  done
}

parts_of() { # parts_of LANE_PATTERN: name and minutes of its wanted parts.
  soak_parts | awk -v lane="$1" -v wanted="$wanted_parts " '$2 ~ lane && (wanted == " " || index(wanted, " " $1 " ")) { print $1, $3 }'
}

# Each step builds what it needs. This does it before the time counts. A whole soak also shows that the benchmarks compile.
build_for_soak() {
  # Unlike the gate, the soak runs real stores on the RocksDB that is released.
  [ -z "$(parts_of 'chaos|daemons|alone'; parts_of computing | grep '^power ')" ] || inside step release_rocksdb
  ! parts_of . | grep -q '^properties ' || slowly "building unit tests" "$results/build.log" tools/dev test unit wire resp
  parts_of . | while read -r part _; do
    case $part in
      units) ;; # Its step builds the tests.
      model) echo release starling_model_test ;;
      mutants) echo release starling_mutants_test ;;
      power | properties) echo release starling_property_test ;;
      scenes) echo release starling_sim_test ;;
      sim | profiles | pairs | votes | queues | satellites | steady | stars | large) echo release starling_sim ;;
      sim-asan) echo asan starling_sim ;;
      fuzz) echo asan fuzzers ;;
      e2e-asan) echo asan "$e2e_programs" ;;
      tsan) echo tsan starlingd starling starlingd_next ;;
      *) echo release "$e2e_programs" ;;
    esac
    [ -n "$wanted_parts" ] || echo release benchmarks
  done | sort -u | while read -r preset targets; do
    # shellcheck disable=SC2086  # A list of words.
    slowly "building $targets ($preset)" "$results/build.log" tools/dev --preset "$preset" build $targets || exit
  done
}

soak_computing() { soak_lane computing; }
soak_chaos() { soak_lane chaos; }
soak_daemons() { export STARLING_UNTIMED=1 && soak_lane daemons; }
soak_alone() { unset STARLING_UNTIMED && soak_lane alone; }

soak_lane() {
  remaining=$(parts_of "$1" | awk '{ sum += $2 } END { print sum }')
  parts_of "$1" | while read -r part length; do
    share=$((length * 60))
    [ -z "$minutes" ] || share=$(((lane_ends - $(date +%s)) * length / remaining))
    remaining=$((remaining - length))
    soak_part "$part" $((share < 10 ? 10 : share))
  done
}

# soak_part PART SECONDS: runs its steps, and writes its row of the table. With --minutes, it begins no further step
# after these seconds. A step that has begun runs to its end.
soak_part() {
  began=$(date +%s) ran=0 failed=0 result=passed
  soak_steps "$1" "$(awk "BEGIN { printf \"%.2f\", $2 / 60 }")" > "$results/$1.steps" < /dev/null
  count=$(wc -l < "$results/$1.steps")
  [ "$count" != 0 ] || return 0
  while read -r step; do
    ran=$((ran + 1))
    log=$results/$1-$ran.log
    say "$1, $ran of $count: $step"
    sh -c "$step" > "$log" 2>&1 < /dev/null && code=0 || code=$?
    [ "$1:$code" != kubernetes:77 ] || code=0 result=skipped # This machine cannot run a cluster.
    if [ "$code" = 0 ]; then
      [ "$failed" != 0 ] || last_line=$(summary_of "$log")
    else
      failed=$((failed + 1)) last_line=$(summary_of "$log")
      printf 'FAILED %s\n    %s\n    full output: %s\n' "$step" "$last_line" "$log" | tee -a "$results/failed" >&2
    fi
    [ -z "$minutes" ] || [ $(($(date +%s) - began)) -lt "$2" ] || break
  done < "$results/$1.steps"
  took=$(($(date +%s) - began))
  [ "$failed" = 0 ] || result="$failed FAILED"
  soak_row "$1" "$result" "$ran of $count" "$(printf %d:%02d $((took / 60)) $((took % 60)))" "$last_line" > "$results/$1.row"
}

summary_of() { grep -vE '^(tools/dev: (running|building)|\[doctest\] Status|$)' "$1" | tail -n 1 | tr -s ' '; }

soak_row() { printf '%-10s %-9s %9s %7s  %.120s\n' "$@"; }

tell_soak() {
  {
    [ ! -e "$results/failed" ] || cat "$results/failed"
    echo
    echo "soak of $(git describe --always --dirty 2> /dev/null), seed $seed, $((($(date +%s) - began_soak + 30) / 60)) min"
    soak_row part result steps time "summary of the last step, or of the last failure"
    parts_of . | while read -r part _; do
      cat "$results/$part.row" 2> /dev/null || soak_row "$part" FAILED - - "did not finish"
    done
  } | tee "$results/table"
  ! grep -q FAILED "$results/table"
}
