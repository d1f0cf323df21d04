"""How an administrator adds a setting to each shared file, and how its program reads the settings back.

A format's `add` returns the new setting as a text, and `read` returns all the settings of a file in the same form.
"""

import json
import re
import subprocess
from dataclasses import dataclass
from xml.etree import ElementTree


def read_text(file):
    return file.read_text() if file.exists() else ""


@dataclass
class Lines:
    """A file with a setting on each line."""

    template: str
    """A setting. `@` stands for a number."""
    section: str = ""
    """The header that the setting needs above it."""
    edits_blocks: bool = True
    """False if mesosctl's block is a list in which any line could be mesosctl's."""

    def add(self, file, number, random):
        lines = read_text(file).splitlines()
        ends = [index for index, line in enumerate(lines) if self.edits_blocks and line.startswith("# END mesosctl")]
        position = random.choice([*ends, len(lines)])
        section, setting = (text.replace("@", str(number)) for text in (self.section, self.template))

        headers = ["", *filter(self._is_header, lines[:position])]
        if headers[-1] == section:
            lines.insert(position, setting)
        else:
            lines += [section, setting]
        file.write_text("\n".join(lines) + random.choice(["\n", "\n", ""]))
        return section + setting

    def read(self, file):
        section, settings = "", []
        for line in read_text(file).splitlines():
            if self._is_header(line):
                section = line
            else:
                settings.append(section + line)
        return settings

    def _is_header(self, line):
        return self.section and re.match(r"\[|Host |Match ", line)


class Git:
    KEYS = ("http.site@", "core.site@", "user.site@", "http.https://h1/.site@", "http.https://site@/.proxy")

    def add(self, file, number, random):
        if random.random() < 0.3:
            Lines("\tsite@ = yes", "[core]").add(file, number, random)
            return f"core.site{number}=yes"

        key, value = random.choice([*((key, "yes") for key in self.KEYS), ("core.gitproxy", f"relay for s{number}")])
        key = key.replace("@", str(number))
        subprocess.run(["git", "config", "--file", file, "--add", key, value], check=True)
        return f"{key}={value}"

    def read(self, file):
        command = ["git", "config", "--file", file, "--list"]
        return subprocess.check_output(command, text=True).splitlines() if file.exists() else []


class Maven:
    def add(self, file, number, random):
        group, element = random.choice([("servers", "server"), ("proxies", "proxy")])
        text = read_text(file) or "<settings>\n</settings>\n"
        if f"</{group}>" not in text:
            text = text.replace("</settings>", f"<{group}></{group}></settings>")
        file.write_text(text.replace(f"</{group}>", f"<{element}><id>site{number}</id></{element}></{group}>"))
        return f"site{number}"

    def read(self, file):
        return [element.text for element in ElementTree.parse(file).iter("id")] if read_text(file) else []


class DaemonJson:
    def add(self, file, number, random):
        settings = json.loads(read_text(file) or "{}")
        key, value = random.choice(["registry-mirrors", "insecure-registries"]), f"https://site{number}.invalid"
        settings.setdefault(key, []).append(value)
        file.write_text(json.dumps(settings, indent=random.choice([None, 2]), sort_keys=random.random() < 0.5))
        return f"{key}={value}"

    def read(self, file):
        settings = json.loads(read_text(file) or "{}")
        return [f"{key}={value}" for key, values in settings.items() if isinstance(values, list) for value in values]


FORMATS = {
    "*/daemon.json": DaemonJson(),
    "*/settings.xml": Maven(),
    "*gitconfig": Git(),
    "/etc/hosts": Lines("198.51.100.1 site@", edits_blocks=False),
    "*/authorized_keys": Lines("ssh-ed25519 AAAAsite@", edits_blocks=False),
    "*/ssh_known_hosts": Lines("site@ ssh-ed25519 AAAAsite", edits_blocks=False),
    "*/ssh_config*": Lines("    SendEnv SITE@", "Host *"),
    "*/limits.d/*": Lines("site@ soft nofile 4096"),
    "*/needrestart/*": Lines("$nrconf{override_rc}{qr(^site@)} = 0;"),
    "*/apparmor.d/*": Lines("/srv/site@ r,"),
    "*/sources.list.d/*": Lines("deb https://site@.invalid/ stable main"),
    "*/yum.repos.d/*": Lines("baseurl=https://site.invalid/", "[site@]"),
    "*/ld.so.conf.d/*": Lines("/opt/site@/lib"),
    "*/profile.d/*": Lines("export SITE@=yes"),
    "*/sudoers.d/*": Lines('Defaults env_keep += "SITE@"'),
    "*/apt.conf*": Lines('Acquire::http::Site@ "yes";'),
    "*/dnf.conf": Lines("site@=yes", "[main]"),
    "*/yum.conf": Lines("site@=yes", "[main]"),
    "*.service.d/*": Lines("Environment=SITE@=yes", "[Service]"),
    "*/system.conf": Lines("DefaultEnvironment=SITE@=yes", "[Manager]"),
    "*": Lines("site@=yes"),
}
"""The first pattern that matches a path decides. The last one covers the files of a new tool."""

OLD_PROXY = "http://old.invalid:8080"
_EXPORT = f"export http_proxy={OLD_PROXY}"
_DROP_IN = f'[Service]\nEnvironment="HTTP_PROXY={OLD_PROXY}"'
OLDER_PROXIES = {
    "/etc/profile.d/proxy.sh": _EXPORT,
    "/etc/profile.d/site.sh": _EXPORT,
    "/etc/bash.bashrc": _EXPORT,
    "/etc/environment": f"http_proxy={OLD_PROXY}",
    "/etc/apt/apt.conf": f'Acquire::http::Proxy "{OLD_PROXY}";',
    "/etc/dnf/dnf.conf": f"[main]\nproxy={OLD_PROXY}",
    "/etc/wgetrc": f"http_proxy = {OLD_PROXY}\nproxy_user = old",
    "/etc/gitconfig": f"[http]\n\tproxy = {OLD_PROXY}",
    "/root/.gitconfig": f"[http]\n\tproxy = {OLD_PROXY}",
    "/root/.curlrc": f"proxy = {OLD_PROXY}",
    "/etc/systemd/system.conf": f"[Manager]\nDefaultEnvironment=http_proxy={OLD_PROXY}",
    "/etc/systemd/system/docker.service.d/http-proxy.conf": _DROP_IN,
    "/etc/systemd/system/docker.service.d/site.conf": _DROP_IN,
}
"""What files may contain before the first `bootstrap`. mesosctl disables these settings while it has a proxy."""
