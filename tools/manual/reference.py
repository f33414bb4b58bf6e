#!/usr/bin/env python3
"""Writes the generated pages of deploy/manual/reference. Run it with: tools/dev manual

It asks the built programs for their tables. Rows that no program prints in full are read from the source.
tests/e2e/test_manual.py fails if a page is out of date.
"""
import collections
import itertools
import json
import pathlib
import re
import sys
import tempfile
import tomllib

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(TOP / "tools" / folder) for folder in ("harness", "bench", "cmake")]

from cluster import Cluster  # noqa: E402
from manual import commands_in, help_of, help_tree, options_in  # noqa: E402
from redis_compare import redis_server  # noqa: E402
from resp import Connection, ReplyError  # noqa: E402

FOLDER = TOP / "deploy/manual/reference"
CATALOGUE = "src/config/catalogue.cc"
LITERAL = r'\s*("(?:\\.|[^"\\])*")'
PER_NODE = re.compile(r"Decided on this node alone:.*")  # resp::per_node_note
NEVER_QUEUED = ("quit", "reset")  # They run at once after MULTI, as in Redis.
GROUPS = {"string": "Strings and counters", "generic": "Keys", "hash": "Hashes", "set": "Sets", "sorted-set": "Sorted sets",
          "geo": "Geospatial indexes", "transactions": "Transactions", "scripting": "Scripts", "pubsub": "Publish and subscribe",
          "connection": "Connection", "server": "Server", "list": "Lists", "stream": "Streams", "bitmap": "Bitmaps",
          "hyperloglog": "HyperLogLogs", "cluster": "Redis Cluster", "sentinel": "Redis Sentinel",
          "starling": "Starling commands"}

COMMANDS = """\
This page lists every Redis 8.0 command except module commands. Each one either **works** as in Redis, works but **differs** as
described in its notes, or is **refused** with an error. To try a command, run `starling redis COMMAND`.

{contents}

## Differences that apply to all commands

- Commands run against the local copy of the data. Writes reach the other hosts later and are
  [merged with the writes made there](../applications/data-types.md).
- *Decided per host* marks commands that can read before they write. They are atomic on one node only: two hosts may both
  succeed with `SET NX`, or pop the same member. A lock therefore works only between clients of the same host.
- Keys are limited to 4 KiB and values to 1 MiB. The `value_max` [setting](settings.md) raises the value limit to as much as 16 MiB.
- A single call can change at most 32,768 records, or fewer if their names are long or `memory` is small. Each sorted set member
  or list item counts as two records. With `memory = "96MiB"`, a call can read about 100,000 small elements; hash values count towards this limit even for
  `HKEYS`. A larger command is refused and has no effect; use `HSCAN`, `SSCAN` or `ZSCAN` instead. Range removals and copies
  [have no such limit](limits.md#commands-that-run-in-parts).
- In a database with a [maximum TTL](../applications/expiry.md), every TTL is capped at that maximum.
- A node refuses writes while its disk is almost full, or while one of the fleet's rules forbids them.
- Fields and members are returned in byte order, not in insertion or numeric order.
- Hexadecimal numbers are not accepted. Where Redis leaves the result unspecified, as with `COUNT … ANY`, Starling might return different members.
- Expiry times must be before the year 10889.
- Over TCP, the connection is closed if an inline command is unknown, has the wrong number of arguments, or contains control bytes.
- Sentinel and Cluster commands are available only [when enabled](../applications/clients.md#sentinel-cluster-and-health-checks).
"""
SETTINGS = """\
`starlingd` reads its settings from the file given with `--config`, from the environment, and from flags. Flags override the
environment, and the environment overrides the file. For example, `ack` under `[resp]` can also be set with `STARLING_RESP_ACK` or `--resp-ack`; all
settings follow this pattern. `deploy/starling.toml` is a sample file.

`starlingd --print-config` shows each value and where it came from, and `starlingd check-config` validates the configuration.
`systemctl reload starlingd` applies the settings marked *reload*, except that removing the password requires a restart.
The daemon also reloads automatically when a symbolic link in the path of `password_file`, `acl_file`, `tls_certificate` or `tls_key` changes its target, as happens when Kubernetes updates a Secret or certbot renews a certificate.

Errors, logs and `--print-config` show `***` in place of the settings marked *secret*. White space around their values is ignored.
Avoid passing them as flags, which every account on the host can see.
"""
METRICS = """\
Prometheus metrics are served at `/metrics` on the admin port, by default <http://127.0.0.1:7380/metrics>.
`starling node metrics` and `starling status --json` show them under the names in the second column, with durations in milliseconds.
Names that end in `_total` are counters, which reset to zero when the daemon restarts. All others are gauges. `/metrics` omits
any metric whose value is unknown. See also [monitoring](../operations/monitoring.md) and [concepts](../concepts.md).
"""

Command = collections.namedtuple("Command", "group summary flags")
Setting = collections.namedtuple("Setting", "section key default allowed meaning can_reload is_secret")


def page(title, source, *parts):
    return "\n".join([f"# {title}\n", f'<!-- Do not edit: "tools/dev manual" generates this page from {source}. -->\n', *parts])


def table(header, rows):
    return "".join("| " + " | ".join(cell.replace("|", "\\|") for cell in row) + " |\n"
                   for row in (header, ["---"] * len(header), *rows))


def source_of(path):
    """The text of a C++ file, with string literals joined that continue on the next line."""
    return re.sub(r'"\n\s*"', "", (TOP / path).read_text())


def commands_of(ask):
    """{name: Command} of a server. A container such as CLIENT is replaced by its subcommands: "client|id"."""
    found, rows = {}, ask("COMMAND")
    while rows:
        name, arity, flags, *_, subcommands = rows.pop()
        rows += subcommands
        if not subcommands or arity == -1:
            docs = dict(itertools.batched(ask("COMMAND", "DOCS", name)[1], 2))
            found[name.decode()] = Command(docs[b"group"].decode(), docs.get(b"summary", b"").decode(), flags)
    return {name: command for name, command in found.items() if command.group != "module"}


def why_refused(node, name):
    try:
        node.redis(*name.split("|"))
    except ReplyError as error:
        reason = str(error).removeprefix("ERR ").split(" is not supported: ")[-1]
        if "STARLING HELP types" in reason:
            return "Starling does not support this type, because it would need its own rules to merge concurrent writes."
        return "Not implemented." if reason.startswith("unknown ") else reason[0].upper() + reason[1:] + "."
    sys.exit(f"{name} works, but COMMAND does not list it")


def differences(ours, theirs):
    """{name: notes} of the commands that differ from Redis."""
    notes = collections.defaultdict(list)
    for name in ours.keys() & theirs.keys():
        if PER_NODE.search(ours[name].summary):
            notes[name].append("*Decided per host.*")
        if "no_multi" in ours[name].flags and "no_multi" not in theirs[name].flags and name not in NEVER_QUEUED:
            notes[name].append("Not allowed after `MULTI`.")
    for names, note in tomllib.loads((TOP / "tools/manual/differences.toml").read_text()).items():
        for name in names.split():
            assert name in ours, f"differences.toml names {name}, which is not in the command table"
            notes[name].append(note)
    return notes


def commands_page(node, theirs):
    ours = commands_of(node.redis)
    notes = differences(ours, theirs)
    containers = {name.split("|")[0] for name in ours}
    rows = {group: [] for group in GROUPS}
    refused = {group: collections.defaultdict(set) for group in GROUPS}
    for name, command in sorted((ours | theirs).items()):
        if name.split("|")[0] not in containers:
            name = name.split("|")[0]  # All its subcommands are refused.
        shown = f"`{name.upper().replace('|', ' ')}`"
        if name in ours:
            text = " ".join([PER_NODE.sub("", ours[name].summary), *notes.get(name, [])])
            rows[command.group].append([shown, "works, differs" if name in notes else "works", " ".join(text.split())])
        else:
            refused[command.group][why_refused(node, name)].add(shown)
    sections = []
    for group, title in GROUPS.items():
        rows[group] += [[", ".join(sorted(names)), "**refused**", why] for why, names in refused[group].items()]
        sections += [f"## {title}\n", table(["command", "status", "notes"], rows[group])]
    contents = " ·\n".join(f"[{title}](#{title.lower().replace(' ', '-')})" for title in GROUPS.values())
    return page("Redis commands", "the tables of src/resp and tools/manual/differences.toml",
                COMMANDS.format(contents=contents), *sections)


def cli_page(program):
    overview = help_of(program)
    texts = help_tree(program)

    def links(paths):
        return ", ".join(f"[{path.split()[-1]}](#starling-{path.replace(' ', '-')})" for path in paths)

    groups = {name: [f"{name} {one}" for one in commands_in(texts[name])] for name in commands_in(overview)}
    rows = [[block.split(":")[0], links(names)] for block in overview.split("\n\n")
            if (names := [name for name in commands_in(block) if not groups[name]])]
    rows += [[links([name]), links(paths)] for name, paths in groups.items() if paths]
    parts = [table(["group", "commands"], rows), f"```text\n{overview}\n```\n"]
    for path, text in texts.items():
        name = path.split()[-1]
        is_repeated = name != path and text.replace(path, name) == texts.get(name)
        parts += [f"##{'#' * path.count(' ')} starling {path}\n",
                  f"The same as {links([name])}.\n" if is_repeated else f"```text\n{text}\n```\n"]
    old = re.findall(r'{"(.*?)", "(.*?)"}', re.search(r"old_spellings\[\].*?;", source_of("tools/starling/command_line.cc"), re.S)[0])
    parts += ["## Old spellings\n", "These spellings still work, although `--help` does not list them.\n",
              table(["old", "new"], [[f"`{before}`", f"`{now}`"] for before, now in old])]
    return page("The command line client", "the help texts in tools/starling", *parts)


def settings():
    """The rows of the table of settings. A hidden setting has no meaning."""
    source = source_of(CATALOGUE)
    for name, literal in re.findall(rf"constexpr std::string_view (\w+) ={LITERAL};", source):
        source = source.replace(f" {name},", f" {literal},")
    parts = re.split(r"(secret\(\s*)?Setting{", source)
    for mark, row in zip(parts[1::2], parts[2::2]):
        fields = re.match(rf"{LITERAL},{LITERAL},\s*Shape::\w+,{LITERAL},{LITERAL},{LITERAL}", row)
        yield Setting(*map(json.loads, fields.groups()), can_reload=bool(re.search(r",\s*true}\)?,", row)), is_secret=bool(mark))


def flag_of(setting):
    return "--" + f"{setting.section}_{setting.key}".strip("_").replace("_", "-")


def settings_page(daemon):
    path = CATALOGUE
    sections, flags = collections.defaultdict(list), {"--config", "--print-config", "--help", "--version"}
    for setting in settings():
        if not setting.meaning:
            continue
        sections[setting.section].append([
            f"`{setting.key}`", f"`{setting.default}`" if setting.default else "",
            setting.meaning + (". *Secret*." if setting.is_secret else "."), setting.allowed,
            "reload" if setting.can_reload else "restart"])
        flags.add(flag_of(setting))
    assert flags == set(options_in(help_of(daemon))), f"the rows read from {path} differ from starlingd --help"
    return page("Settings", path, SETTINGS, *(
        f"## {f'`[{section}]`' if section else 'Top level'}\n\n" + table(["setting", "default", "meaning", "values", "applied by"], rows)
        for section, rows in sections.items()))


def metrics_page(node):
    rows = []
    catalogue = json.loads(node.cli("node", "metrics", "--json", check=True).stdout)["figures"]
    for (name, meaning), series in itertools.groupby(catalogue, lambda one: (one["metric"], one["help"])):
        names = [f"`{one['name']}`" + (f" ({one['label']})" if one["label"] else "") for one in series]
        rows.append([f"`{name}`", "<br>".join(names), meaning])
    path = "src/telemetry/metrics_page.cc"
    for name, meaning in re.findall(rf'\("(starling_\w+)",{LITERAL}', source_of(path)):
        rows.append([f"`{name}`", "", json.loads(meaning)])
    missing = {f"`{name.split('{')[0]}`" for name in node.metrics()} - {row[0] for row in rows}
    assert not missing, f"/metrics has {missing}, which were not found in {path}"
    return page("Metrics", f"src/reports/catalogue.cc and {path}", METRICS, table(["Prometheus", "CLI and JSON (label)", "meaning"], rows))


def pages():
    """{path: text}"""
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        with redis_server(pathlib.Path(folder, "redis")) as (port, _), Connection(port) as redis:
            theirs = commands_of(redis.command)
        with Cluster(pathlib.Path(folder, "c"), 1, {"resp.answer_cluster": True}) as cluster:
            return {FOLDER / "commands.md": commands_page(cluster.nodes[0], theirs),
                    FOLDER / "cli.md": cli_page(cluster.binary("starling")),
                    FOLDER / "settings.md": settings_page(cluster.binary("starlingd")),
                    FOLDER / "metrics.md": metrics_page(cluster.nodes[0])}


if __name__ == "__main__":
    for path, text in pages().items():
        path.write_text(text)
        print(f"wrote {path.relative_to(TOP)}")
