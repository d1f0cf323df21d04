# A bundle's packages as a package source of apt or dnf; run by offline.py. It is the only one while local_source names its
# folder (resources/packages.sh), and the host's own sources stay as they are.
# shellcheck disable=SC2034,SC2046 # source_options reads local_source, and prints a list of options

# package_source MANAGER FOLDER INDEX: INDEX is the repository's, packed by gzip and in base64.
package_source() {
	local_source=$2
	"$1_source" "$2" "$3"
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
	rm -rf "$1/repodata" "$1/cache" &&
		printf %s "$2" | base64 -d | tar -xz -C "$1" --no-same-owner &&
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
