#!/usr/bin/env python3
"""Runs fuzzers one after another, and prints their findings and the line coverage of their targets.

Needs the target `fuzzers` of the preset `asan`. Exits with 1 if there is a finding.
"""
import argparse
import dataclasses
import os
import pathlib
import re
import resource
import shutil
import subprocess
import sys
import tempfile
import time

PROGRAM = pathlib.Path("build/asan/bin/starling_fuzz")
SEEDS = pathlib.Path("tests/fuzz/corpus")
RESULTS = pathlib.Path("build/fuzzing")
# For each fuzzer, the beginnings of the paths in src/ whose lines count as its target.
TARGETS = {
    "lua": "resp/lua/",
    "commands": "resp/data/ resp/server/ resp/operator/ resp/dispatch/ node/calls/ replica/write/ crdt/",
    "parts": "node/calls/ resp/dispatch/parts. resp/data/commands_copy.",
    "frames": "node/replication/ node/roster/ node/overlay/ node/recovery/ node/inspect/ node/removal/ node/horizon/ "
              "node/clock/ gossip/ reconcile/ membership/ "
              "replica/merge/ wire/ transport/bundle. transport/compression.",
    "satellites": "satellite/ node/satellites/ wire/satellite_ diff/delta_stream. diff/answers. diff/excerpts.",
    "records": "wire/record_list. transport/compression.",
    "archive": "app/data_dir/tar_reader.",
    "proxy": "net/proxy.",
    "stored": "core/record. core/key. core/by_space. store/encoding/stored_record. store/encoding/key_layout. store/encoding/conflict_row. store/listing. "
              "store/set_aside. merkle/saved_leaf. crdt/key_metadata. crdt/share. membership/roster. policy/member_report. "
              "app/data_dir/identity. replica/jobs/",
    "strangers": "transport/peer_link. transport/framing. transport/sealed_channels. transport/beacons. transport/enrolment. "
                 "identity/invitation. identity/secure_stream. identity/datagram_cipher. node/api/greeting. wire/message. http/http_server.",
    "resp": "resp/protocol/ resp/connection.",
    "settings": "config/",
    "users": "resp/dispatch/users. resp/dispatch/permissions.",
}
# Stack traces of allocations are slow. The command that replays a finding prints them.
SANITIZERS = {"ASAN_OPTIONS": "malloc_context_size=2:quarantine_size_mb=32", "UBSAN_OPTIONS": "print_stacktrace=1"}
CAUSE = re.compile(r"broken promise.*|.*[Aa]ssertion.*|.*runtime error.*|ERROR: .*")


@dataclasses.dataclass
class Outcome:
    runs: int
    seconds: float
    finding: str | None


def processor_seconds():
    """Of the child processes that have ended."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def fuzz(program, name, seconds, seed, profile):
    """libFuzzer stops at its first finding. LeakSanitizer runs once, at the exit."""
    folder = RESULTS / name
    (folder / "corpus").mkdir(parents=True, exist_ok=True)
    command = [program, f"--fuzzer={name}", f"-seed={seed}", f"-max_total_time={seconds}", "-max_len=2048", "-print_final_stats=1",
               "-print_funcs=0", "-detect_leaks=0", "-entropic_scale_per_exec_time=1", "-report_slow_units=600", f"-artifact_prefix={folder}/",
               folder / "corpus", SEEDS / name]
    before = processor_seconds()
    with open(folder / "log", "w") as log:
        status = subprocess.run(command, stdout=log, stderr=log, env=os.environ | SANITIZERS | {"LLVM_PROFILE_FILE": profile}).returncode
    text = (folder / "log").read_text(errors="replace")
    runs = re.search(r"number_of_executed_units: (\d+)", text)
    outcome = Outcome(int(runs[1]) if runs else 0, processor_seconds() - before, None)
    if status != 0:
        cause, saved = CAUSE.search(text), re.search(r"Test unit written to (\S+)", text)
        outcome.finding = f"{cause[0] if cause else f'exit status {status}'}\n  log: {folder}/log"
        if saved:
            outcome.finding += f"\n  replay: tools/dev run -- {PROGRAM} --fuzzer={name} --trace {saved[1]}"
    return outcome


def coverage(program, name, profile):
    """Also writes the sources with their counts to coverage.txt."""
    merged = f"{profile}.merged"
    subprocess.run(["llvm-profdata", "merge", "-sparse", profile, "-o", merged], check=True)
    beginnings = tuple(f"src/{beginning}" for beginning in TARGETS[name].split())
    sources = [path for path in pathlib.Path("src").rglob("*") if path.suffix in (".h", ".cc") and str(path).startswith(beginnings)]
    shown = subprocess.run(["llvm-cov", "show", "-show-instantiations=false", f"-instr-profile={merged}", program, *sources],
                           check=True, capture_output=True, text=True).stdout
    (RESULTS / name / "coverage.txt").write_text(shown)
    counts = re.findall(r"^ *\d+\| *([^ |]+)\|", shown, re.M)
    reached = len(counts) - counts.count("0")
    return f"{100 * reached / len(counts):.1f} % of {len(counts):,} lines"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="default: all")
    parser.add_argument("--minutes", type=float, default=1, help="for each fuzzer; default: 1")
    parser.add_argument("--seed", type=int, default=int(time.time()), help="default: from the clock")
    parser.add_argument("--list", action="store_true", help="print the names of the fuzzers")
    options = parser.parse_args()
    if options.list:
        print(*TARGETS, sep="\n")
        return 0
    os.chdir(pathlib.Path(__file__).resolve().parents[2])
    names = options.names or list(TARGETS)
    if unknown := set(names) - set(TARGETS):
        parser.error(f"there is no fuzzer {min(unknown)}; --list prints their names")
    if not PROGRAM.exists():
        parser.error(f"{PROGRAM} is missing; tools/dev fuzz builds it")

    outcomes, results = [], []
    with tempfile.TemporaryDirectory(dir=PROGRAM.parent) as scratch:
        program = shutil.copy(PROGRAM, scratch)  # A build may replace it meanwhile.
        for name in names:
            profile = f"{scratch}/{name}.profile"
            outcome = fuzz(program, name, max(1, round(60 * options.minutes)), options.seed % 2 ** 31, profile)
            covered = None if outcome.finding else coverage(program, name, profile)
            result = f"FINDING: {outcome.finding}" if outcome.finding else f"no finding, {covered}"
            print(f"{name}: {outcome.runs:,} runs, {outcome.seconds:.0f} processor seconds, {result}", flush=True)
            outcomes.append(outcome)
            results.append(f"{name} {covered or 'FAILED'}")
    findings = sum(outcome.finding is not None for outcome in outcomes)
    print(f"findings: {findings} in {sum(outcome.runs for outcome in outcomes):,} runs, seed {options.seed}; {', '.join(results)}")
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
