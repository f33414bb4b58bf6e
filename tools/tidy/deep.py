#!/usr/bin/env python3
"""Runs clang-tidy on all folders of src/, or on the named ones: tools/dev tidy --deep [FOLDER...].

It reads the units of the unity build, because most of its time goes into headers that the sources share.
The checks are in .clang-tidy. Prints each finding once, and fails if there is one.
"""
import concurrent.futures, json, os, pathlib, re, subprocess, sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = ROOT / "build/release"
DATABASE = BUILD / "clang-tidy"

sys.dont_write_bytecode = True
sys.path.append(str(ROOT / "tools/cmake"))
from compile_commands import for_clang  # noqa: E402


def units_of(folders):
    """Returns the units of these folders, and writes their commands to DATABASE."""
    targets = {f"starling_{folder}.dir" for folder in folders} | ({"starlingd.dir"} if "app" in folders else set())
    entries = json.loads((BUILD / "compile_commands.json").read_text())
    DATABASE.mkdir(exist_ok=True)
    (DATABASE / "compile_commands.json").write_text(json.dumps([for_clang(entry) for entry in entries]))
    return [entry["file"] for entry in entries if targets & set(entry["output"].split("/"))]


def findings_in(unit):
    # The flags are those of g++, so clang's own warnings are off.
    run = subprocess.run(["clang-tidy", "--quiet", "-p", DATABASE, "--extra-arg=-w", unit], capture_output=True, text=True)
    found = re.findall(r"^.+:\d+:\d+: error: .*", run.stdout, re.M)
    return found if found or run.returncode == 0 else [f"{unit}: clang-tidy failed: {run.stdout}{run.stderr}"]


def main(wanted):
    folders = sorted(path.name for path in (ROOT / "src").iterdir() if path.is_dir())
    if unknown := [name for name in wanted if name not in folders]:
        return f"src/ has no folder '{unknown[0]}'; these exist: {' '.join(folders)}"
    units, seen = units_of(wanted or folders), set()
    with concurrent.futures.ThreadPoolExecutor(int(os.environ.get("JOBS") or os.cpu_count())) as pool:
        for done, found in enumerate(pool.map(findings_in, units), 1):
            for line in sorted(set(found) - seen):
                print(line.removeprefix(f"{ROOT}/"))
            seen.update(found)
            print(f"clang-tidy: {done} of {len(units)} units, {len(seen)} findings", flush=True)
    return bool(seen)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
