#!/usr/bin/env python3
"""Tests the rules for sources: adds a violation of each rule to a copy of the sources, and checks that it is reported.

Violations that the sources already have do not matter.
"""
import pathlib, shutil, subprocess, sys, tempfile, textwrap

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent))
import tidy

ROOT = pathlib.Path(__file__).resolve().parents[2]

# The file to add, its text, and a part of the message that must be reported for it.
PLANTS = [
    # Layers.
    ("src/core/planted.h", '#include "merkle/planted.h"', "core may not include merkle/planted.h"),
    ("src/gossip/planted.cc", '#include "reconcile/common/messages.h"', "gossip may not include reconcile/"),
    ("src/merkle/planted.h", '#include "ports/store.h"', "merkle may not include ports/store.h"),
    ("src/node/planted.h", '#include "app/assembly.h"', "node may not include app/assembly.h"),
    ("src/core/planted.h", '#include "stamp.h"', "write the full path from src/"),
    ("src/elsewhere/planted.h", "", "belongs to no layer"),
    ("src/core/deep/planted.h", "", "belongs to no layer"),
    # Within folders.
    ("src/node/api/planted.h", '#include "node/context/shared.h"', "api/ may include only lower"),
    ("src/node/calls/planted.h", '#include "node/horizon/horizon_watch.h"', "calls/ may include only lower"),
    ("src/node/inspect/planted.h", '#include "node/node.h"', "inspect/ may include only lower"),
    ("tools/starling/format/planted.h", '#include "tools/starling/client/client.h"', "format/ may include only lower"),
    ("src/resp/planted.cc", '#include "node/node.h"', "only app/ may include more of node/"),
    ("src/replica/jobs/planted.h", "class Replica;", "never its owner"),
    ("src/replica/planted.cc", '#include "replica/replica.h"', "never its owner"),
    ("src/node/planted.cc", "auto stamp = replica_.hlc();", "ask Shared::clock"),
    ("src/node/node.h", "SendFrame frame;", "Node builds no message"),
    ("src/node/node.cc", "\n" * 550, "more than 550 lines"),
    ("src/core/limits.h", "inline constexpr int waits_max = 1;", "waits_max is not shared"),
    ("src/core/z_planted.cc", "", "more than 40 C++ files"),  # With the other files that are planted there.
    # Words.
    ("src/app/planted.cc", "int link_patience;", "say timeout"),
    ("deploy/planted.md", "Life times end.", "say TTL"),
    ("tests/planted.py", "# See Answerer.", "say Responder"),
    ("src/app/planted.cc", "struct Book {};", "say Documents"),
    # Owners of foreign libraries.
    ("src/core/planted.cc", "#include <xxhash.h>", "xxhash.h belongs to src/merkle/*.cc only"),
    ("src/merkle/planted.h", "#include <xxhash.h>", "xxhash.h belongs to src/merkle/*.cc only"),
    ("src/node/planted.cc", "#include <capnp/message.h>", "belongs to src/wire/*.cc only"),
    ("src/node/planted.cc", '#include "schema/gossip.capnp.h"', "belongs to src/wire/*.cc only"),
    ("src/resp/planted.cc", "#include <rocksdb/db.h>", "belongs to src/store/*.cc only"),
    ("src/store/planted.h", "#include <rocksdb/db.h>", "belongs to src/store/*.cc only"),
    ("src/resp/planted.cc", "#include <uv.h>", "uv.h belongs to src/net/*.cc only"),
    ("src/app/planted.cc", "#include <openssl/ssl.h>", "belongs to src/identity/*.cc only"),
    ("src/telemetry/planted.cc", "#include <microhttpd.h>", "belongs to src/http/*.cc only"),
    ("src/config/planted.cc", "#include <nlohmann/json.hpp>", "belongs to src/reports/*.cc only"),
    ("src/app/planted.cc", "#include <toml.hpp>", "belongs to src/config/*.cc only"),
    ("src/app/planted.cc", "#include <CLI/CLI.hpp>", "belongs to src/config/*.cc only"),
    ("src/app/planted.cc", "#include <prometheus/registry.h>", "belongs to src/telemetry/*.cc only"),
    ("src/net/planted.cc", "#include <spdlog/spdlog.h>", "belongs to src/telemetry/*.cc only"),
    ("src/net/planted.cc", "#include <systemd/sd-daemon.h>", "belongs to src/app/*.cc only"),
    ("src/store/planted.cc", "#include <jemalloc/jemalloc.h>", "belongs to src/app/*.cc only"),
    # The world.
    ("src/core/planted.cc", "#include <thread>", "<thread> touches the world"),
    ("src/node/planted.cc", "#include <random>", "<random> touches the world"),
    ("src/gossip/planted.cc", "#include <unordered_map>", "<unordered_map> touches the world"),
    ("src/node/planted.cc", "auto t = std::chrono::steady_clock::now();", "banned in the pure layers"),
    ("src/node/planted.cc", 'auto home = getenv("HOME");', "banned in the pure layers"),
    ("src/merkle/planted.cc", "double half = 0.5;", "banned in the pure layers"),
    ("src/reconcile/planted.cc", "void f() { throw 1; }", "banned in the pure layers"),
    ("src/pacing/planted.cc", "thread_local int i;", "banned in the pure layers"),
    ("src/membership/planted.cc", "int r = rand();", "banned in the pure layers"),
    # Everywhere.
    ("src/app/planted.cc", "using namespace std;", "banned"),
    ("src/app/planted.cc", "int* i = new int;", "banned"),
    ("src/app/planted.cc", "void f(int* i) { delete i; }", "banned"),
    ("src/app/planted.cc", "// TODO(now): later", "banned"),
    # Other files.
    ("src/config/planted.h", "#pragma once", "no file includes this header"),
    ("tests/planted.h", "#pragma once", "no file includes this header"),
    ("src/pacing/planted.cc", "std::vector<int> list;", "std::vector needs <vector>"),
    ("src/node/planted.cc", "core::Record record;", "core::Record needs"),
    ("src/core/planted.cc", "namespace starling::core {\nRecord record;\n}", "Record needs"),
    ("src/core/planted.cc", "void f() { STARLING_ASSERT(true); }", "STARLING_ASSERT needs"),
    ("src/app/planted.cc", "int   i ;", "not formatted"),
    ("tests/unit/core/planted_test.cc", "int " + "i" * 100 + "   = 1;", "not formatted"),
    ("schema/planted.capnp", "struct PlantedOne {}", "no type of this name"),
    ("schema/planted.capnp", "struct PlantedTwo {}", "no description"),
    ("schema/planted.capnp", "struct PlantedThree {}", "no golden bytes"),
    # Documents.
    ("README.md", "é" * 4500, "has 9,001 bytes"),
    ("deploy/planted.md", "[a text of\ntwo lines](missing.md)", "missing.md does not exist"),
    (".github/planted.md", "![`picture`](missing.png)", "missing.png does not exist"),
    ("planted.md", "[name]: missing.md", "missing.md does not exist"),
    ("deploy/planted.md", "[text](../src/README.md#missing)", "names no heading"),
    ("deploy/planted.md", "```sh\n# Comment\n```\n[text](#comment)", "names no heading"),
    ("deploy/planted.md", '<a id="ki-10"></a>[text](#ki-1)', "names no heading"),
]

# Files that look like violations but are allowed.
INNOCENT = [
    ("deploy/planted.md", '<a id="ki-1"></a>[text](#ki-1)'),
    ("src/node/roster/planted.cc", '#include "node/limits.h"\n#include "node/overlay/router.h"'),
    ("src/resp/planted.cc", '#include "node/api/event.h"'),
    ("src/core/planted.cc", '// now() and throw\nconst char* text = "new double()";'),
    ("src/core/planted.cc", "/* using namespace std;\n   double */"),
    ("src/merkle/planted.cc", "#include <xxhash.h>"),
    ("src/wire/planted.cc", '#include "schema/gossip.capnp.h"'),
    ("src/node/planted.cc", '#include "reconcile/common/messages.h"'),
    ("src/app/planted.cc", "#include <thread>"),
    ("src/resp/planted.cc", "using namespace std::literals;"),
    ("src/core/planted.cc", "#include <expected>"),
    ("deploy/planted.md", "# The `max_ttl`, again\n# A\n# A\n[a](#the-max_ttl-again) [b](#a-1) [c](../src)"),
    ("deploy/planted.md", "[a](https://example.org/a#b) `[b](code)`\n```\n[c](code)\n```"),
]
OTHERWISE = ("no file includes", "not formatted", "more than 40")  # Messages that do not matter for these files.


def findings(root, planted):
    """Returns {path: messages of all rules} for the added files."""
    everything = tidy.sources
    found = {path: [] for path in planted}
    for rule in tidy.RULES:
        if rule is tidy.not_formatted:  # Check only the added files, because all files would take seconds.
            tidy.sources = lambda _, *suffixes: [path for path in planted if path.suffix in suffixes]
        for path, _, what in rule(root):
            if path in found:
                found[path].append(what)
        tidy.sources = everything
    return found


def failures_of_rules(copy):
    plants = {}
    for number, (where, text, *expected) in enumerate([*PLANTS, *INNOCENT]):
        path = copy / where.replace("planted", f"planted_{number}")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text + "\n")
        plants[path] = (where, text, *expected)
    for path, found in findings(copy, plants).items():
        where, text, *expected = plants[path]
        if expected and not any(expected[0] in what for what in found):
            yield f"{where}: {text!r} should be reported as {expected[0]!r}, but the messages are {found}"
        surprising = [what for what in found if not any(word in what for word in OTHERWISE)]
        if not expected and surprising:
            yield f"{where}: {text!r} is allowed, but was reported: {surprising}"


def calls_go_down_only(scratch):
    """Checks that a call to a higher layer does not link, even if it needs no include."""
    project = scratch / "project"
    for path, text in {
        "CMakeLists.txt": """
            cmake_minimum_required(VERSION 3.31)
            project(planted CXX)
            set(one_core 1)
            set(IS_PURE ON)
            function(optimise_less)
            endfunction()
            include(layers.cmake)
            add_library(starling_testing STATIC tests/unit/main.cc)
            layer(core)
            layer(node)
            """,
        "src/core/low.cc": "int higher();\nint low() { return higher(); }\n",
        "src/node/high.cc": "int higher() { return 1; }\n",
        "tests/unit/main.cc": "int low();\nint main() { return low(); }\n",
        "tests/unit/core/low_test.cc": "int none;\n",
    }.items():
        (project / path).parent.mkdir(parents=True, exist_ok=True)
        (project / path).write_text(textwrap.dedent(text))
    shutil.copy(ROOT / "tools/cmake/layers.cmake", project)

    def build():
        command = "cmake -G Ninja -B build . && cmake --build build --target unit_tests"
        return subprocess.run(command, shell=True, cwd=project, capture_output=True, text=True)

    upward = build()
    (project / "src/core/low.cc").write_text("int low() { return 1; }\n")
    level = build()
    if upward.returncode == 0 or "undefined reference" not in upward.stdout + upward.stderr:
        yield "a call to a higher layer links"
    if level.returncode != 0:
        yield "layers without such a call do not link:\n" + level.stdout + level.stderr


def main():
    with tempfile.TemporaryDirectory() as scratch:
        scratch = pathlib.Path(scratch).resolve()
        copy = scratch / "copy"
        for folder in ("src", "tests", "schema"):
            shutil.copytree(ROOT / folder, copy / folder)
        for name in ("CMakeLists.txt", ".clang-format"):
            shutil.copy(ROOT / name, copy)
        failures = [*failures_of_rules(copy), *calls_go_down_only(scratch)]
    print(*failures, sep="\n", end="\n" if failures else "")
    print(f"{len(PLANTS)} violations and {len(INNOCENT)} allowed files tested, {len(failures)} failures")
    return bool(failures)


if __name__ == "__main__":
    sys.exit(main())
