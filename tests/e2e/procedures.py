"""Reads the commands of the manual, and runs them on hosts of the harness, which stands in for systemd and `starling init`."""
import collections
import re
import shlex
import subprocess

from checks import equal
from cluster import TOP

Block = collections.namedtuple("Block", "page heading language code")


def blocks_of(path):
    for found in re.finditer(r"^#+ ([^\n]+)|^```(\w*)\n(.*?)^```", path.read_text(), re.M | re.S):
        if found[1]:
            heading = found[1]
        else:
            yield Block(path.name, heading, found[2], found[3])


# cli.md has the texts of --help, which call their commands examples.
BLOCKS = [block for path in (TOP / "README.md", *TOP.glob("deploy/manual/**/*.md")) if path.name != "cli.md" for block in blocks_of(path)]


def code_of(page, heading, language="sh", placeholders=None):
    """All blocks of this language below the heading. `placeholders`: {text in them: its replacement}."""
    code = "".join(block.code for block in BLOCKS if block[:3] == (page, heading, language))
    assert code, f"{page} has no {language} below '{heading}'"
    for written, meant in (placeholders or {}).items():
        code = code.replace(written, str(meant))
    return code


def follow(hosts, page, heading, **placeholders):
    """Runs the commands of one section. A comment "# On HOST:" says where; else the host "here". Returns the last invitation."""
    node, invitation = hosts.get("here"), ""
    for line in filter(None, code_of(page, heading).splitlines()):
        if host := re.fullmatch(r"# On (\S+):", line):
            node = hosts[host[1]]
            continue
        for written, meant in (("/var/lib/starling", node.folder / "data"), ("/var/backups", node.folder.parent),
                               ("-o starling -g starling", ""), ("INVITATION", invitation), *placeholders.items()):
            line = line.replace(written, str(meant))
        match shlex.split(line, comments=True):
            case ["systemctl", "stop" | "disable", *_]:
                node.stop()
            case ["systemctl", "start" | "enable", *_]:
                node.start().wait_running()
            case ["starling", "init"]:
                node.write_config()
            case ["starling", "invite"]:
                invitation = node.invitation()
            case ["starling", "satellites", "invite", scope, *options]:
                invitation = node.satellite_invitation(scope, *options)
            case ["starling", *words]:
                if words[0] == "join" and not node.config_path.exists():  # As with the package.
                    node.start().wait_ready()
                done = node.cli(*words)
                equal(done.returncode, 0, f"{line}: {done.stdout}{done.stderr}")
            case words:
                subprocess.run(words, check=True)
    return invitation
