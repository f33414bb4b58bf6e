#!/usr/bin/env python3
"""Packs the programs of a build with all their libraries. The same input gives the same bytes.

Prints the path of each file that it makes: the Debian package, and with --all also the archive, the image and the list of
what is inside.
"""
import argparse
import datetime
import gzip
import hashlib
import io
import json
import lzma
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
TIME = int(os.environ.get("SOURCE_DATE_EPOCH", "0"))
DATE = datetime.datetime.fromtimestamp(TIME, datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
PROGRAMS = ("starlingd", "starling")
HOME = "usr/lib/starling"  # The programs; their libraries are in lib/ below it.
DOCUMENTS = "usr/share/doc/starling"
USER = 10001  # In the image.
ARCHITECTURES = {62: ("amd64", "x86_64-linux-gnu"), 183: ("arm64", "aarch64-linux-gnu")}  # By e_machine of ELF.
# Packages whose code is inside the programs themselves.
COMPILED_IN = ("libcap-dev", "libcapnp-dev", "libcli11-dev", "libfmt-dev", "libhiredis-dev", "libjs-dygraphs", "liblua5.1-0-dev",
               "librocksdb-dev", "libspdlog-dev", "libsystemd-dev", "libtoml11-dev", "libuv1-dev", "libxxhash-dev", "lua-bitop-dev",
               "libftxui-dev", "liblz4-dev", "lua-cjson-dev", "lua-cmsgpack-dev", "lua-struct-dev", "nlohmann-json3-dev",
               "libjemalloc-dev", "prometheus-cpp-dev", "libstdc++6")
SMALLER = pathlib.Path("/release/lib")  # Forms of Debian's shared libraries that the script `libraries` has made.
# A program names its loader by an absolute path. From the archive it is started through the loader instead.
LAUNCHER = """#!/bin/sh
bin=$(dirname "$(readlink -f "$0")")
PATH=$bin:$PATH exec "$bin/../lib/starling/lib/{loader}" "$bin/../lib/starling/{program}" "$@"
"""
CONTROL = """Package: starling
Version: {version}
Architecture: {architecture}
Maintainer: Starling maintainers <maintainers@starling.invalid>
Installed-Size: {kib}
Depends: passwd
Section: database
Priority: optional
Description: leaderless replicated key-value store for edge hosts
 Each host has a full copy of the data. Applications use it through any Redis
 client, whether the network is up or down.
"""


def run(*words):
    return subprocess.run(list(map(str, words)), check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def put(path, content, mode=0o644):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    path.write_bytes(content if isinstance(content, bytes) else content.encode())
    path.chmod(mode)


def tar_of(folder, name=".", private=()):
    """`private`: folders that belong to USER."""
    def without_this_machine(entry):
        is_private = entry.name.removeprefix("./") in private
        owner = USER if is_private else 0
        mode = 0o750 if is_private else 0o755 if entry.mode & 0o100 else 0o644
        return entry.replace(deep=False, mtime=TIME, uid=owner, gid=owner, uname="", gname="",
                             mode=0o1777 if entry.name == "./tmp" else mode)

    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w", format=tarfile.GNU_FORMAT) as archive:
        archive.add(folder, name, filter=without_this_machine)  # In the order of names.
    return content.getvalue()


class Contents:
    """The files as the package installs them, below `root`."""

    def __init__(self, options, scratch):
        self.scratch, self.root = scratch, scratch / "root"
        self.version = options.version or re.search(r"^CMAKE_PROJECT_VERSION:STATIC=(.*)",
                                                    (options.build / "CMakeCache.txt").read_text(), re.MULTILINE)[1]
        programs = options.programs or options.build / "bin"
        self.architecture, self.triplet = ARCHITECTURES[(programs / "starling").read_bytes()[18]]
        self.loader = pathlib.Path(run("patchelf", "--print-interpreter", programs / "starling")).name
        self.packages = set(COMPILED_IN)
        run("cmake", "--install", options.build, "--prefix", self.root / "usr", "--component", "files")
        manuals = options.manuals or scratch / "manuals"
        if not (manuals / "man").exists():
            run(sys.executable, TOP / "tools/cmake/manual.py", programs, manuals, self.version)
        shutil.copytree(manuals, self.root / "usr/share", dirs_exist_ok=True)
        for folder in (HOME, "usr/bin"):
            (self.root / folder).mkdir()
        for name in PROGRAMS:
            self.add_program(programs / name)
        self.add_licences()

    def add_program(self, built):
        program = self.root / HOME / built.name
        run(f"{self.triplet}-strip", "-o", program, built)
        # Unlike RUNPATH, RPATH also counts for the libraries of libraries.
        run("patchelf", "--set-interpreter", f"/{HOME}/lib/{self.loader}", "--force-rpath", "--set-rpath", "$ORIGIN/lib", program)
        (self.root / "usr/bin" / built.name).symlink_to(f"../lib/starling/{built.name}")
        self.add_libraries_of(program)

    def add_libraries_of(self, file):
        for name in run("patchelf", "--print-needed", file).split():
            copy = self.root / HOME / "lib" / name
            if copy.exists():
                continue
            library = pathlib.Path("/usr/lib", self.triplet, name).resolve()
            form = SMALLER / name if (SMALLER / name).exists() else library
            put(copy, form.read_bytes(), 0o755 if name == self.loader else 0o644)
            self.packages.add(run("dpkg-query", "--search", library).partition(": ")[0])
            self.add_libraries_of(library)

    def sources(self):
        """{Debian's source package: (its version, its licences as a text; none where Debian's documents were removed)}"""
        found = {}
        for line in run("dpkg-query", "-W", "-f", "${Package} ${source:Package} ${source:Version}\n", *self.packages).splitlines():
            name, source, version = line.split()
            licences = pathlib.Path("/usr/share/doc", name, "copyright")
            found[source] = version, licences.read_text() if licences.exists() else None
        return dict(sorted(found.items()))

    def add_licences(self):
        folder = self.root / DOCUMENTS / "licences"
        for source, (_, text) in self.sources().items():
            if not text:
                continue
            put(folder / source, text)
            for common in pathlib.Path("/usr/share/common-licenses").iterdir():
                if f"common-licenses/{common.name}" in text:
                    put(folder / "common-licenses" / common.name, common.read_bytes())


def package(contents, preset):
    control = contents.scratch / "control"
    for script in (TOP / "deploy/debian").iterdir():
        put(control / script.name, script.read_bytes(), 0o755)
    data = tar_of(contents.root)
    put(control / "control", CONTROL.format(version=contents.version, architecture=contents.architecture, kib=len(data) // 1024))
    # dpkg-deb cannot use the filters of xz for machine code, which make the package smaller. Debian 12 reads them.
    # Instructions of amd64 begin at any byte, those of arm64 at every fourth.
    code, alignment = ("--x86", "pb=0") if contents.architecture == "amd64" else ("--arm64", "lc=2,lp=2")
    packed = subprocess.run(["xz", "-T1", code, f"--lzma2={preset},{alignment}"],
                            input=data, stdout=subprocess.PIPE, check=True).stdout
    parts = {"debian-binary": "2.0\n", "control.tar.xz": lzma.compress(tar_of(control)), "data.tar.xz": packed}
    for name, content in parts.items():
        put(contents.scratch / name, content)
    run("ar", "rcD", contents.scratch / "package", *(contents.scratch / name for name in parts))
    return (contents.scratch / "package").read_bytes()


def archive(contents):
    folder = shutil.copytree(contents.root / "usr", contents.scratch / "archive", symlinks=True)
    for name in PROGRAMS:
        put(folder / "bin" / name, LAUNCHER.format(loader=contents.loader, program=name), 0o755)
    put(folder / "self-test", (TOP / "tools/release/self-test").read_bytes(), 0o755)
    return gzip.compress(tar_of(folder, f"starling-{contents.version}"), mtime=0)


def image(contents):
    """As `docker save` writes it. The image has nothing but the files of the package: no shell either."""
    root = shutil.copytree(contents.root, contents.scratch / "layer", symlinks=True)
    private = ("var/lib/starling", "run/starling")
    for folder in (*private, "tmp"):
        (root / folder).mkdir(parents=True)
    put(root / "etc/passwd", f"root:x:0:0::/:\nstarling:x:{USER}:{USER}::/var/lib/starling:\n")
    put(root / "etc/group", f"root:x:0:\nstarling:x:{USER}:\n")
    layer, second = tar_of(root, private=private), 10**9
    folder = contents.scratch / "image"
    put(folder / "layer.tar", layer)
    put(folder / "config.json", json.dumps({
        "architecture": contents.architecture, "os": "linux", "created": DATE,
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
        "config": {"User": f"{USER}:{USER}", "Env": ["PATH=/usr/bin"], "Entrypoint": ["starlingd"], "Volumes": {"/var/lib/starling": {}},
                   "Healthcheck": {"Test": ["CMD", "starling", "health"], "Interval": 5 * second, "Timeout": 3 * second,
                                   "StartPeriod": 24 * 3600 * second}}}))
    put(folder / "manifest.json", json.dumps([{"Config": "config.json", "Layers": ["layer.tar"],
                                               "RepoTags": [f"starling:{contents.version}-{contents.architecture}"]}]))
    return gzip.compress(tar_of(folder), mtime=0)


def bill_of_materials(contents):
    """SPDX 2.3. The licences of a library are those that Debian states for its source package."""
    def entry(name, version, licence, **more):
        return {"SPDXID": f"SPDXRef-{name}", "name": name, "versionInfo": version, "licenseDeclared": licence,
                "downloadLocation": "NOASSERTION", "filesAnalyzed": False, **more}

    def relation(one, kind, other):
        return {"spdxElementId": f"SPDXRef-{one}", "relationshipType": kind, "relatedSpdxElement": f"SPDXRef-{other}"}

    sources = contents.sources()
    if missing := [source for source, (_, text) in sources.items() if not text]:
        sys.exit(f"pack.py: error: /usr/share/doc lacks the licences of {', '.join(missing)}")
    name = f"starling-{contents.version}-{contents.architecture}"
    return json.dumps({
        "spdxVersion": "SPDX-2.3", "dataLicense": "CC0-1.0", "SPDXID": "SPDXRef-DOCUMENT", "name": name,
        "documentNamespace": f"https://spdx.org/spdxdocs/{name}-{hashlib.sha256(tar_of(contents.root)).hexdigest()}",
        "creationInfo": {"created": DATE, "creators": ["Tool: starling-pack"]},
        "packages": [entry("starling", contents.version, "Apache-2.0"), *(
            entry(source, version, f"LicenseRef-{source}", supplier="Organization: Debian", externalRefs=[{
                "referenceCategory": "PACKAGE-MANAGER", "referenceType": "purl",
                "referenceLocator": f"pkg:deb/debian/{source}@{version}?arch=source&distro=debian-13"}])
            for source, (version, _) in sources.items())],
        "hasExtractedLicensingInfos": [{"licenseId": f"LicenseRef-{source}", "name": f"copyright of {source}", "extractedText": text}
                                       for source, (_, text) in sources.items()],
        "relationships": [relation("DOCUMENT", "DESCRIBES", "starling"), *(relation("starling", "CONTAINS", one) for one in sources)],
    }, indent=1)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path, help="a build folder of CMake")
    parser.add_argument("out", type=pathlib.Path)
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--manuals", type=pathlib.Path, help="keeps man pages here, for programs that this machine cannot run")
    parser.add_argument("--programs", type=pathlib.Path, help="instead of BUILD/bin")
    parser.add_argument("--version", help="of these programs")
    options = parser.parse_args()
    if not shutil.which("patchelf"):
        sys.exit("pack.py: error: patchelf is missing: apt-get install patchelf")
    with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
        contents = Contents(options, pathlib.Path(scratch))
        files = {"deb": package(contents, "preset=9e,dict=32MiB" if options.all else "preset=0")}
        if options.all:
            files |= {"tar.gz": archive(contents), "image.tar.gz": image(contents), "spdx.json": bill_of_materials(contents)}
    for ending, content in files.items():
        path = options.out / f"starling_{contents.version}_{contents.architecture}.{ending}"
        put(path, content)
        print(path)


main()
