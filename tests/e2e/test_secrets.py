"""No output shows a secret setting, whether it is valid, malformed or in the wrong place.

The settings come from the daemon's table, so a new secret is tested as soon as it is marked.
"""
import itertools
import json
import os
import pathlib
import re
import signal
import subprocess
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tools/manual")]

import reference  # noqa: E402
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

SECRETS = [setting for setting in reference.settings() if setting.is_secret]
MARKER = "Zq7Xw3Kv9Jm5Rt1Yp8Hn2Bc6Gd4Fs0LuWe5Ai"
PIECE = 8  # So many consecutive characters of a secret count as a leak.
checks = Checks()


def name_of(setting):
    return f"{setting.section}.{setting.key}".strip(".")


def variable_of(setting):
    return "STARLING_" + name_of(setting).replace(".", "_").upper()


class Daemon:
    """Runs starlingd, and fails if it prints a part of the markers."""

    def __init__(self, cluster, invitation):
        self.program, self.config = cluster.binary("starlingd"), cluster.folder / "planted.toml"
        self.config.touch(0o600)
        # One of each form. A secret setting must accept one of them, and gets the others as malformed values.
        self.values = [MARKER, invitation, f"http://shop:{MARKER[:12]}@127.0.0.1:9"]
        markers = MARKER, invitation.partition("@")[0]
        self.pieces = {marker[at:at + PIECE] for marker in markers for at in range(len(marker) - PIECE + 1)}

    def expect_hidden(self, output, what):
        assert not any(piece in output for piece in self.pieces), f"{what}: {output}"

    def run(self, words=(), text="", variables=None):
        self.config.write_text(text)
        done = subprocess.run([self.program, "--name=x", f"--config={self.config}", "--print-config", *words],
                              env=os.environ | (variables or {}), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        assert done.returncode in (0, 78), done
        self.expect_hidden(done.stdout, (words, text, variables))
        return done

    def run_each_way(self, setting, value):
        return [self.run(text=f"{name_of(setting)} = {json.dumps(value)}"), self.run(variables={variable_of(setting): value}),
                self.run([reference.flag_of(setting), value])]

    def valid_values(self, setting):
        valid = [value for value in self.values if self.run([reference.flag_of(setting), value]).returncode == 0]
        assert valid, f"add a valid value for {name_of(setting)}"
        return valid


def in_its_place(daemon, setting, valid):
    name = name_of(setting)
    with checks.case(f"{name}: white space is ignored, and --print-config shows ***"):
        for value in valid, valid + "\n", f" \t{valid} \r\n":
            for done in daemon.run_each_way(setting, value):
                contains(done.stdout, f'\n{setting.key} = "***"')
    with checks.case(f"{name}: a malformed value is not shown"):
        for value in *daemon.values, valid[:20], valid[:-1], valid + " x", f"'{valid}'", f"{valid[:20]}\n{valid[20:]}", valid * 40:
            daemon.run_each_way(setting, value)
    with checks.case(f"{name}: a mistake around the value does not show it"):
        for line in ('{} = @', '{} = "@', '{} = @"', '{} = "@" x', '{} = "\\@"', '{} = """@', '{} = ["@"]', '{} = {{a = "@"}}', '{} "@"',
                     '{}: @', '{} =\n@', '{0} = "@"\n{0} = "@"', '{}x = "@"', 'x{} = "@"', '"@" = 1', '"@" = 1\n"@" = 1', '["@"]'):
            equal(daemon.run(text=line.format(name).replace("@", valid)).returncode, 78, line)
        flag, variable = reference.flag_of(setting), variable_of(setting)
        for words in ([valid], [f"{flag}x={valid}"], [f"{flag}x", valid], [f"{flag} {valid}"], [flag + valid], [f"-x{valid}"],
                      [flag, valid, flag, valid], [flag, valid[:20], valid[20:]], [f"--version={valid}"]):
            daemon.run(words)
        for variables in {variable + "X": valid}, {f"{variable}: {valid}": ""}:
            equal(daemon.run(variables=variables).returncode, 78)
    with checks.case(f"{name}: a file that exposes it causes a warning, whose advice works"):
        daemon.config.chmod(0o644)
        text = f"{name} = {json.dumps(valid)}"
        subprocess.run(daemon.run(["check-config"], text).stdout.partition(", then run ")[2].split(), check=True)
        assert "warning" not in daemon.run(["check-config"], text).stdout


def in_other_places(daemon):
    with checks.case("a secret is not shown when another setting refuses it, or as a proxy variable"):
        flags = ("--peers-token-file", "--peers-seeds", "--peers-advertise", "--peers-await-join", "--peers-use-proxy",
                 "--resp-password-file", "--resp-acl-file")
        for flag, value in itertools.product(flags, daemon.values):
            equal(daemon.run([f"{flag}={value}"]).returncode, 78, flag)
        for variable, scheme in itertools.product(("https_proxy", "HTTPS_PROXY"), ("http", "socks5")):
            for words in [], ["check-config"]:
                daemon.run(words, variables={variable: f"{scheme}://shop:{MARKER}@proxy:1"})


def reload(node, **changes):
    before = node.log().count("reload")
    node.write_config(**changes)
    node.kill(signal.SIGHUP)
    wait_until(lambda: node.log().count("reload") > before, 30, "the reload")


def running(daemon, office, shop):
    valid = {name_of(setting): daemon.valid_values(setting)[-1] for setting in SECRETS}
    with checks.case("a node joins with white space around its invitation, and takes it for the same one without"):
        shop.settings |= valid | {"log.level": "debug"}
        shop.start(peers__join=f" {valid['peers.join']}\n").wait_ready()
        joined = shop.status()["id"]
        shop.stop()
        shop.write_config()
        equal(shop.start().wait_ready().status()["id"], joined)
        assert "join is ignored" not in shop.log()
        contains(shop.cli("join", f" {office.invitation()}\r\n", check=True).stdout, "already")
    with checks.case("the client does not repeat a secret that it refuses"):
        commands = (["join"], ["join", "x"], ["invite", "--revoke"], ["cluster", "token", "add"], ["cluster", "token", "revoke"], ["status"])
        for words, value in itertools.product(commands, daemon.values):
            for argument in value[:-1], f" {value[:-1]} ":
                done = shop.cli(*words, argument)
                daemon.expect_hidden(done.stdout + done.stderr, words)
        contains(shop.cli("cluster", "meet", valid["peers.join"]).stderr, "invalid address")
    with checks.case("a node with every secret shows none in its reports, or in its log after reloads"):
        for name, value in valid.items():
            for changed in value + " x", "":
                reload(shop, **{name: changed})
        reload(shop)
        for words in (["status", "--json"], ["members", "--json"], ["doctor", "--config", shop.config_path], ["node", "metrics"],
                      ["cluster", "token", "list"], ["redis", "CONFIG", "GET", "*"], ["redis", "INFO", "everything"]):
            done = shop.cli(*words)
            assert done.stdout, done
            daemon.expect_hidden(done.stdout + done.stderr, words)
        for path in "/", "/status", "/metrics":
            daemon.expect_hidden(shop.http(path)[1], path)
        for node in shop, office:
            node.stop()
            daemon.expect_hidden(node.log(), f"the log of {node.name}")


with checks.case("the Helm chart refuses exactly the secret settings"):
    template = (TOP / "deploy/helm/starling/templates/_secrets.tpl").read_text()
    equal(sorted(re.findall(r"^([\w.]+): ", template, re.M)), sorted(map(name_of, SECRETS)))
with checks.case("the Ansible role shows neither the token, nor an invitation, nor a diff of the configuration"):
    for path in (TOP / "deploy/ansible/roles/starling/tasks").glob("*.yml"):
        for task in path.read_text().split("- name: "):
            assert not re.search(r"{{ starling_(token|invitation) ", task) or "no_log: true" in task, task
            assert not re.search(r"(path|dest): \S*starling\.toml", task) or "diff: false" in task, task

with Cluster(count=1) as cluster:
    checks.nodes = cluster.nodes
    starlingd = Daemon(cluster, cluster.nodes[0].invitation())
    for secret in SECRETS:
        for planted in starlingd.valid_values(secret):
            in_its_place(starlingd, secret, planted)
    in_other_places(starlingd)
    running(starlingd, cluster.nodes[0], cluster.add())
checks.end()
