"""Shell completion for `anvil`: commands, options, files, buckets and keys."""

from __future__ import annotations

import argparse
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing

from anvil_cli import COMMANDS
from anvil_cli.arguments import parser

Completions = Mapping[str, Sequence[str]]
"""The possible next words for each partial command. For example, `admin buckets` can be followed by `show`."""

_BASH = """\
_anvil() {{
  local line="${{COMP_LINE:0:COMP_POINT}}" word index
  word="${{line##* }}"
  case "${{COMP_WORDS[*]:1:COMP_CWORD-1}}" in
{words}
  esac
  case "$word" in
    -*) case "${{COMP_WORDS[1]}}" in
{options}
        esac ;;
    *:*) local IFS=$'\\n'
         COMPREPLY=($(anvil completion places "$word" 2>/dev/null))
         case "$COMP_WORDBREAKS" in *:*) COMPREPLY=("${{COMPREPLY[@]#"${{word%"${{word##*:}}"}}"}}") ;; esac
         for index in "${{!COMPREPLY[@]}}"; do printf -v COMPREPLY[index] %q "${{COMPREPLY[index]}}"; done
         compopt -o nospace ;;
    *) compopt -o default ;;
  esac
}}
complete -F _anvil anvil
"""
_ZSH = """\
#compdef anvil
_anvil() {{
  local word="${{words[CURRENT]}}"
  case "${{(j: :)words[2,CURRENT-1]}}" in
{words}
  esac
  case "$word" in
    -*) case "${{words[2]}}" in
{options}
        esac ;;
    *:*) compadd -S '' -- ${{(f)"$(anvil completion places "${{(Q)PREFIX}}" 2>/dev/null)"}} ;;
    *) _files ;;
  esac
}}
compdef _anvil anvil
"""


def completion_script(shell: str, others: Completions) -> str:
    """Return the completion script for a shell. `others` describes the commands outside the S3 client."""
    own = {
        "": [*COMMANDS, *others.get("", ())],
        "alias": ["set", "list", "remove"],
        "personaldb": [
            "create",
            "sync",
            "watch",
            "conflicts",
            "references",
            "log",
            "verify",
            "repair",
            "restore",
            "project",
        ],
        "completion": ["bash", "zsh", "fish"],
    }
    following = {**others, **own}
    if shell == "fish":
        return "".join(_fish_lines(following))
    template, add = (_BASH, 'COMPREPLY=($(compgen -W "{}" -- "$word"))') if shell == "bash" else (_ZSH, "compadd -- {}")
    words = [f'    "{line}") {add.format(" ".join(found))}; return ;;' for line, found in following.items()]
    options = [f"          {name}) {add.format(' '.join(found))} ;;" for name, found in _options().items()]
    return template.format(words="\n".join(words), options="\n".join(options))


def places(word: str, environment: Mapping[str, str]) -> Iterator[str]:
    """Yield the buckets, folders and objects that start with `word`."""
    from anvil.s3.client import ListedPrefix  # noqa: PLC0415
    from anvil_cli.output import CommandOutput  # noqa: PLC0415 - the scripts need none of it
    from anvil_cli.session import CommandSession  # noqa: PLC0415

    with closing(CommandSession(environment, CommandOutput(as_json=False), 1)) as session:
        requested = session.remote(word)
        store = session.store(requested)
        if not requested.place.bucket or not (requested.place.key or word.endswith("/")):
            start = word.removesuffix(requested.place.bucket)
            yield from (f"{start}{name}/" for name, _ in store.buckets() if name.startswith(requested.place.bucket))
            return
        for _, entry in zip(range(1000), store.entries(requested.place, delimiter="/"), strict=False):
            yield str(requested.at(entry.prefix if isinstance(entry, ListedPrefix) else entry.key))


def _options() -> dict[str, list[str]]:
    (commands,) = (one for one in parser()._actions if isinstance(one, argparse._SubParsersAction))
    return {
        name: [option for action in own._actions for option in action.option_strings if option.startswith("--")]
        for name, own in commands.choices.items()
    }


def _fish_lines(following: Completions) -> Iterator[str]:
    for line, found in following.items():
        typed = f"string match -q '{line}' -- (string join ' ' (commandline -opc)[2..])"
        condition = f'"{typed}"' if line else "__fish_use_subcommand"
        yield f"complete -c anvil -n {condition} -f -a '{' '.join(found)}'\n"
    for name, options in _options().items():
        for option in options:
            yield f"complete -c anvil -n '__fish_seen_subcommand_from {name}' -l {option.removeprefix('--')}\n"
    yield (
        "complete -c anvil -n 'string match -q \"*:*\" -- (commandline -ct)' "
        "-a '(anvil completion places (commandline -ct) 2>/dev/null)'\n"
    )
