"""Runs the commands of the manual's pages on hosts of the harness, which stands in for systemd and `starling init`."""
import re
import shlex
import subprocess

from checks import equal
from cluster import TOP


def follow(hosts, page, heading, **placeholders):
    """Runs the commands of one section. A comment "# On HOST:" says where. Returns the last invitation."""
    section = (TOP / "deploy/manual/operations" / page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    invitation = ""
    for line in filter(None, "".join(re.findall(r"```sh\n(.*?)```", section, re.DOTALL)).splitlines()):
        if host := re.fullmatch(r"# On (\S+):", line):
            node = hosts[host[1]]
            continue
        for written, meant in (("/var/lib/starling", node.folder / "data"), ("/var/backups", node.folder.parent),
                               ("-o starling -g starling", ""), ("INVITATION", invitation), *placeholders.items()):
            line = line.replace(written, str(meant))
        match shlex.split(line):
            case ["systemctl", "stop" | "disable", *_]:
                node.stop()
            case ["systemctl", "start" | "enable", *_]:
                node.start().wait_ready()
            case ["starling", "init"]:
                node.write_config()
            case ["starling", "invite"]:
                invitation = node.invitation()
            case ["starling", *words]:
                if words[0] == "join" and not node.config_path.exists():  # As with the package.
                    node.start().wait_ready()
                done = node.cli(*words)
                equal(done.returncode, 0, f"{line}: {done.stdout}{done.stderr}")
            case words:
                subprocess.run(words, check=True)
    return invitation
