# A bundle's packages as a package source of apt or dnf; run by offline.py. It is the only one while local_source names its
# folder (resources/packages.sh), and the host's own sources stay as they are.
# shellcheck disable=SC2034,SC2046 # source_options reads local_source, and prints a list of options

# package_source MANAGER FOLDER INDEX: INDEX is the repository's, packed by gzip and in base64.
package_source() {
	local_source=$2
	"$1_source" "$2" "$3"
}

# untar FOLDER [flat]: unpacks standard input, with `flat` all files into the folder itself. A minimal RHEL gets its tar
# from the bundle; until then the Python of dnf does the work.
untar() {
	if command -v tar >/dev/null && command -v gzip >/dev/null; then
		if [ -n "${2-}" ]; then tar -x -C "$1" --transform 's,.*/,,' --no-same-owner; else tar -xz -C "$1" --no-same-owner; fi
		return
	fi
	python3 -I -c '
import os, shutil, sys, tarfile
with tarfile.open(fileobj=sys.stdin.buffer, mode="r|*") as archive:
    for member in archive:
        parts = member.name.split("/")[-1 if sys.argv[2] else 0:]
        if member.isfile() and ".." not in parts:
            path = os.path.join(sys.argv[1], *parts)
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with open(path, "wb") as file:
                shutil.copyfileobj(archive.extractfile(member), file)' "$1" "${2-}"
}

apt_source() {
	mkdir -p "$1/lists/partial" "$1/cache/archives/partial" &&
		printf %s "$2" | base64 -d | gzip -d >"$1/Packages" &&
		printf 'deb [trusted=yes] file:%s ./\n' "$1" >"$1/sources.list" &&
		cat >"$1/apt.conf" <<-END &&
			Dir::Etc::SourceList "$1/sources.list";
			Dir::Etc::SourceParts "/dev/null";
			Dir::State::Lists "$1/lists";
			Dir::Cache "$1/cache";
			APT::Default-Release "";
			APT::Sandbox::User "root";
			Acquire::Languages "none";
		END
		apt-get -q -c "$1/apt.conf" update
}

dnf_source() {
	printf %s "$2" | base64 -d | untar "$1" &&
		cat >"$1/bundle.repo" <<-END &&
			[mesosctl-bundle]
			name=Bundle of mesosctl
			baseurl=file://$1
			gpgcheck=1
			gpgkey=file://$1/repodata/keys.asc
			repo_gpgcheck=0
			skip_if_unavailable=0
		END
		dnf $(source_options dnf) -q makecache
}
