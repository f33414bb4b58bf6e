#!/usr/bin/env python3
"""Runs the Helm chart through scenarios on a real Kubernetes.

Without --context, it starts a local cluster and removes it afterwards. A local cluster that is already up is used, and stays up.
Exit codes: 0 passed, 1 failed, 2 wrong usage, 77 nothing could run here.
"""
import argparse
import collections
import concurrent.futures
import importlib
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import threading
import time
import traceback

HERE = pathlib.Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path[1:1] = [str(HERE.parents[1] / folder) for folder in ("tools/harness", "tests/e2e", "tests/chaos")]

from cluster import TOP  # noqa: E402
from kube import LOCAL_CLUSTER, PREVIOUS_RELEASE, SCENARIOS, Namespace, Skipped, run  # noqa: E402
from support import HOST_PROXY, HarnessError  # noqa: E402

EXIT_SKIPPED = 77
DEV_IMAGE = "starling:dev"


def read_options():
    parser = argparse.ArgumentParser(prog="tools/dev test kubernetes", description=__doc__, allow_abbrev=False)
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", help="by default, all")
    parser.add_argument("--list", action="store_true", help="print the scenarios")
    parser.add_argument("--context", metavar="NAME", help="use this context of your kubeconfig; needs --image")
    parser.add_argument("--image", metavar="NAME:TAG", help="test this image instead of building one")
    parser.add_argument("--previous", action="store_true", help="also upgrade from the previous release, which may have to be built")
    parser.add_argument("--small", action="store_true", help="use less data and fewer repetitions")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="for scenarios with random faults")
    parser.add_argument("--minutes", type=float, metavar="N", help="shuffle the scenarios, and begin none after this time")
    parser.add_argument("--jobs", type=int, default=1, metavar="N", help="run the scenarios of N files side by side")
    parser.add_argument("--keep", action="store_true", help="keep the namespaces and the local cluster")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)  # The cluster is up and reachable.
    parser.add_argument("--build", action="store_true", help=argparse.SUPPRESS)  # Passed by tools/dev.
    options = parser.parse_intermixed_args()
    if unknown := set(options.scenarios) - set(SCENARIOS):
        parser.error(f"there is no scenario {', '.join(sorted(unknown))}; see --list")
    if options.context is not None and not (options.context and options.image):
        parser.error("--context needs a name, and --image with an image that the cluster has or can pull")
    if options.image and ":" not in options.image.rpartition("/")[2]:
        parser.error("--image needs a tag")
    options.folder = TOP / "build/log/kubernetes"
    return options


def sentence_of(name):
    return SCENARIOS[name].__doc__.splitlines()[0]


def run_scenario(name, options):
    began = time.monotonic()
    try:
        with Namespace(options, name) as space:
            SCENARIOS[name](space)
    except Skipped as why:
        print(f"skip  {name}: {why}")
        return "skipped"
    except Exception:
        print(f"FAIL  {name}: {sentence_of(name)}  (--seed {options.seed})\n{traceback.format_exc()}")
        return "failed"
    print(f"ok    {name}: {sentence_of(name)}  ({time.monotonic() - began:.0f} s)")
    return "passed"


def run_side_by_side(names, options, has_time):
    """Each scenario gets its own process. Those of one file run in turn, so they may use the same ports and addresses."""
    command = [sys.executable, __file__, "--inside", f"--image={options.image}", f"--seed={options.seed}"]
    command += [f"--{flag}" for flag in ("previous", "small", "keep") if getattr(options, flag)]
    command += [f"--context={options.context}"] if options.context else []
    is_over = threading.Event()

    def run_in_process(name):
        done = subprocess.run([*command, name], stdout=subprocess.PIPE, text=True)
        print("".join(done.stdout.splitlines(keepends=True)[:-1]), end="")  # The last line is its summary.
        return {0: "passed", EXIT_SKIPPED: "skipped"}.get(done.returncode, "failed")

    def run_file(module):
        return [run_in_process(name) for name in names
                if SCENARIOS[name].__module__ == module and has_time() and not is_over.is_set()]

    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        try:
            return sum(pool.map(run_file, dict.fromkeys(SCENARIOS[name].__module__ for name in names)), [])
        finally:
            is_over.set()


def run_scenarios(options):
    options.image = options.image or DEV_IMAGE
    names = options.scenarios or list(SCENARIOS)
    began = time.monotonic()
    if options.minutes:
        random.Random(options.seed).shuffle(names)

    def has_time():
        return not options.minutes or time.monotonic() - began < 60 * options.minutes

    results = collections.Counter(run_side_by_side(names, options, has_time) if options.jobs > 1 else
                                  [run_scenario(name, options) for name in names if has_time()])
    print(", ".join(f"{results[result]} {result}" for result in ("passed", "failed", "skipped")), "of", len(names))
    return 1 if results["failed"] else 0 if results["passed"] else EXIT_SKIPPED


def call(*words):
    """Shows the output and returns the exit code. After an interruption, it lets the program clean up."""
    process = subprocess.Popen(words, start_new_session=True)
    try:
        return process.wait()
    except KeyboardInterrupt:
        os.killpg(process.pid, signal.SIGTERM)
        process.wait()
        raise


def load_images(image):
    print(f"loading {image} into the local cluster")
    run(TOP / "tools/dev", "step", "client_image")
    run(LOCAL_CLUSTER, "load", image)
    run(LOCAL_CLUSTER, "load", "starling/client:1", "docker.io/library/redis:8")


def load_previous_image():
    archives = list(PREVIOUS_RELEASE.glob("starling_*_amd64.image.tar.gz"))
    if len(archives) != 1:
        raise HarnessError(f"{PREVIOUS_RELEASE} must have exactly one image; run: tools/dev test kubernetes --previous")
    image = run("docker", "load", "--quiet", "--input", archives[0]).stdout.split()[-1]
    print(f"loading {image} into the local cluster")
    run(LOCAL_CLUSTER, "load", image)


def run_on_local_cluster(options):
    if (check := run(LOCAL_CLUSTER, "check", check=False)).returncode:
        print(f"skipped: {check.stdout.strip()}; name another cluster with --context")
        return EXIT_SKIPPED
    if options.build and not options.image:
        if code := call(TOP / "tools/dev", "step", "runtime_image"):
            return code
        options.image = DEV_IMAGE
    if options.build and options.previous:
        if code := call(TOP / "tools/dev", "step", "previous_release"):
            return code
    was_up = run(LOCAL_CLUSTER, "enter", "true", check=False).returncode == 0
    try:
        if not was_up:
            print("starting a local cluster")
            if code := call(LOCAL_CLUSTER, "up"):
                return code
        if options.image or not was_up:
            load_images(options.image or DEV_IMAGE)
        if options.previous:
            load_previous_image()
        return call(LOCAL_CLUSTER, "enter", sys.executable, __file__, "--inside", *sys.argv[1:])
    finally:
        if not (was_up or options.keep):
            run(LOCAL_CLUSTER, "down")


def run_on_context(options):
    for program in ("kubectl", "helm"):
        if not shutil.which(program):
            raise HarnessError(f"--context needs the program {program}")
    run("kubectl", "--context", options.context, "version", "--request-timeout=20s")
    return run_scenarios(options)


def main():
    sys.stdout.reconfigure(line_buffering=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    os.environ.update(HOST_PROXY)  # For downloads, and for a cluster behind a proxy.
    for path in sorted(HERE.glob("test_*.py")):
        importlib.import_module(path.stem)
    options = read_options()
    if options.list:
        for name in SCENARIOS:
            print(f"{name:24} {sentence_of(name)}")
        return 0
    if options.inside:
        return run_scenarios(options)
    return run_on_context(options) if options.context else run_on_local_cluster(options)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except HarnessError as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit(130)
