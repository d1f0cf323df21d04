# shellcheck shell=sh disable=SC2154
# Sends Maven's settings of each user, as `maven BASE64 PATH`. It follows facts/proxy_overrides.sh, and has its variables.
for _user in $override_users; do
	case $_user in *[!A-Za-z0-9._-]*) continue ;; esac
	eval "_file=~$_user/.m2/settings.xml"
	if is_searched maven && [ -f "$override_root$_file" ]; then tell maven "$(base64 -w 0 <"$override_root$_file") $_file"; fi
done
