"""Protects what firewalld forgets when Docker's first start reloads it.

Every running setting that is not saved causes a refusal, whatever its kind. Bans cause only a warning, because they are
temporary anyway. What other programs put back after a reload causes nothing.
"""

import re
from collections.abc import Iterator, Sequence

from mesosctl.facts.firewalld_state import FirewalldState, Setting
from mesosctl.problems import Problem
from mesosctl.resources.types import Resource
from mesosctl.support.text import plural
from mesosctl.tasks.common.notes import make_note
from mesosctl.tasks.docker.bridge import BRIDGE_DEVICE
from mesosctl.templates.filters import sh

_IPTABLES = "iptables"
"""The owner of the rules that were added without firewalld."""
_RESTORED_ZONE = re.compile(r"--zone=(docker|libvirt.*|nm-shared)")
_RESTORED_RULE = re.compile(rf"DOCKER|LIBVIRT|virbr\d|nm-sh|{BRIDGE_DEVICE.pattern}")
_BAN = re.compile(r"\bf2b-|(\bsource (?!NOT )|(?<!!) -s |(?<!!) --match-set ).*\b(drop|reject|DROP|REJECT)\b")
_MOST_NAMED = 10


def find_refusals(host: str, state: FirewalldState) -> Iterator[Problem]:
    """Refuse a host on which a reload would drop settings, or whose firewalld does not answer."""
    if lost := [setting for setting in _list_dropped(state) if not _is_ban(setting, state)]:
        loss = f"which would drop what is not saved: {_describe(lost)}"
        fix = _advise_saving(lost)
    elif state.is_unreadable:
        loss = "which could not be asked for its unsaved rules"
        fix = "make `firewall-cmd --list-all-zones` work on the host"
    else:
        return

    text = f"Docker's first start reloads firewalld, {loss}"
    yield Problem("firewall-unsaved", (host,), text, fix, may_be_accepted=True)


def build_warnings(state: FirewalldState) -> Iterator[Resource]:
    """Yield the notes about the effects of the reload that cause no refusal."""
    prefix = "warning: Docker's first start reloads firewalld, which"
    if bans := [setting for setting in _list_dropped(state) if _is_ban(setting, state)]:
        text = f"{prefix} drops {plural(len(bans), 'unsaved rule')} ({_describe(bans, most=1)})"
        yield make_note("firewalld's unsaved rules", f"{text}. Afterwards, restart fail2ban or whatever has added them")

    # Such a setting is either waiting for a reload, or was removed only from the running state.
    if waiting := sorted(setting for setting in state.saved - state.running if setting.kind != "interfaces"):
        yield make_note("firewalld's saved rules", f"{prefix} applies saved settings: {_describe(waiting)}")


def _list_dropped(state: FirewalldState) -> list[Setting]:
    dropped = sorted(setting for setting in state.running - state.saved if not _returns(setting, state))
    flushed = [Setting(_IPTABLES, "rules", rule) for rule in state.flushed_rules if not _RESTORED_RULE.search(rule)]
    # iptables lists firewalld's direct rules in other words, so only their number shows whether the site has its own.
    direct_rules = [setting for setting in state.running if setting.owner == "--direct" and setting.kind != "chains"]
    return dropped + flushed if len(flushed) > len(direct_rules) else dropped


def _returns(setting: Setting, state: FirewalldState) -> bool:
    """Return whether an unsaved setting is in effect again after a reload."""
    owner, kind, value = setting
    if not state.flushes_all and (kind in ("interfaces", "entries") or owner == "--direct"):
        return True
    if kind != "interfaces":
        return owner == "--direct" and bool(_RESTORED_RULE.search(value))
    if _RESTORED_ZONE.fullmatch(owner) or _RESTORED_RULE.fullmatch(value):
        return True

    if profile_zone := dict(state.profile_zones).get(value):
        return owner == f"--zone={profile_zone}"
    is_saved_elsewhere = any((other.kind, other.value) == (kind, value) for other in state.saved)
    return owner == f"--zone={state.default_zone}" and not is_saved_elsewhere


def _is_ban(setting: Setting, state: FirewalldState) -> bool:
    """Return whether a setting only locks out certain addresses, as those of fail2ban and sshguard do."""
    if setting.owner.startswith("--ipset="):
        name = setting.owner.removeprefix("--ipset=")
        mention = re.compile(rf'(ipset[:=]"?|--match-set ){re.escape(name)}(["\s]|$)')
        users = [other for other in state.running if other.kind != "entries" and mention.search(other.value)]
        return bool(users) and all(_is_ban(user, state) for user in users)
    if setting.kind == "sources":
        return setting.owner in ("--zone=drop", "--zone=block")
    return bool(_BAN.search(setting.value))


def _describe(settings: Sequence[Setting], most: int = _MOST_NAMED) -> str:
    named = [f"{value} ({kind} of {owner.lstrip('-').replace('=', ' ')})" for owner, kind, value in settings[:most]]
    return ", ".join(named) + (", …" if settings[most:] else "")


def _advise_saving(settings: Sequence[Setting]) -> str:
    """Return the advice on how to keep these settings. `--runtime-to-permanent` would also save the bans."""
    options = [_format_option(setting) for setting in settings if setting.owner != _IPTABLES]
    commands = "; ".join(f"sudo firewall-cmd --permanent {option}" for option in options)
    advice = [f"save it on the host: `{commands}`"] if options else []
    if len(options) < len(settings):
        advice.append("move the rules of iptables into firewalld, or accept this and load them again afterwards")
    return ". Also ".join(advice)


def _format_option(setting: Setting) -> str:
    """Return the options of `firewall-cmd` that add a setting. They are named after its heading."""
    owner, kind, value = setting
    name = re.sub("ies$", "y", kind).removesuffix("s").replace(" ", "-")
    if owner == "--direct":
        return f"{owner} --add-{name} {value}"
    if value in ("yes", "no"):
        return f"{owner} --{'add' if value == 'yes' else 'remove'}-{name}"
    verb = {"interfaces": "change", "sources": "change"}.get(kind, "add" if kind.endswith("s") else "set")
    return f"{owner} --{verb}-{name}={sh(value)}"
