#!/usr/bin/env python3
"""Writes the man pages and the shell completion of both programs, from what their --help prints.

manual.py BIN_FOLDER SHARE_FOLDER VERSION
"""
import gzip
import pathlib
import re
import subprocess
import sys

PROGRAMS = {"starling": (1, "inspects and controls a Starling node"),
            "starlingd": (8, "the Starling daemon, a key-value store for edge hosts")}
COMPLETION = """\
_{function}() {{
  local word path="" words="{words}"
  for word in "${{COMP_WORDS[@]:1:COMP_CWORD-1}}"; do
    case "$path$word" in
{cases}
      *) continue ;;
    esac
    path+="$word "
  done
  mapfile -t COMPREPLY < <(compgen -W "$words" -- "${{COMP_WORDS[COMP_CWORD]}}")
}}
complete -o default -F _{function} {program}
"""


def help_of(program, *command):
    return subprocess.run([program, *command, "--help"], capture_output=True, text=True, check=True).stdout.strip()


def commands_in(text):
    return re.findall(r"^  ([a-z][a-z-]*)  ", text, re.MULTILINE)


def help_tree(program, *command):
    """Returns {"node verify": help} for all commands below `command`, each group before its subcommands."""
    texts = {}
    for name in commands_in(help_of(program, *command)):
        texts[" ".join([*command, name])] = help_of(program, *command, name)
        texts |= help_tree(program, *command, name)
    return texts


def options_in(text):
    return sorted(set(re.findall(r"^  (?:-\w,)?(--[a-z-]+)", text, re.MULTILINE)))


def preformatted(text):
    escaped = text.replace("\\", "\\e").replace("-", "\\-")
    return ".nf\n" + re.sub(r"^(?=[.'])", r"\\&", escaped, flags=re.MULTILINE) + "\n.fi\n"


def manual(name, version, texts):
    section, purpose = PROGRAMS[name]
    page = f'.TH {name.upper()} {section} "" "Starling {version}"\n.SH NAME\n{name} \\- {purpose}\n'
    for title, text in texts.items():
        page += f'.SH "{title.upper()}"\n' + preformatted(text)
    return page


def completion(name, texts):
    own, *others = texts.items()
    cases = "\n".join(f'      "{title}") words="{" ".join(commands_in(text) + options_in(text))}" ;;' for title, text in others)
    return COMPLETION.format(function=name, program=name, words=" ".join(commands_in(own[1]) + options_in(own[1])), cases=cases)


def main():
    programs, share, version = pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2]), sys.argv[3]
    for name, (section, _) in PROGRAMS.items():
        program = programs / name
        texts = {"description": help_of(program)}
        if name == "starling":
            texts |= help_tree(program)
        page = share / f"man/man{section}/{name}.{section}.gz"
        script = share / f"bash-completion/completions/{name}"
        for path in (page, script):
            path.parent.mkdir(parents=True, exist_ok=True)
        page.write_bytes(gzip.compress(manual(name, version, texts).encode(), mtime=0))
        script.write_text(completion(name, texts))


if __name__ == "__main__":
    main()
