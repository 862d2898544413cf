#!/bin/sh
# Installs the missing packages of packaging/deps.txt: deps.sh GROUP. Does nothing, and needs
# no network and no privileges, when all are there. `deps.sh check` only lists what the build lacks, and
# `deps.sh compiler` only checks the compiler, which make passes in CC.
here=$(dirname "$0")
check_compiler() {
	printf '#if __GNUC__ < 16 && __clang_major__ < 22\n#error\n#endif\n' | ${CC:-cc} -E -x c - > /dev/null 2>&1 && return
	echo "deps: the compiler \"${CC:-cc}\" is missing or too old; Troupe needs GCC 16 or clang 22." \
		"On Debian, \"make deps-build\" installs clang-22" >&2
	return 1
}
case $1 in
compiler)
	check_compiler
	exit
	;;
build | test | deb) groups="build|$1" ;;
check) groups="build|build" ;;
dist) groups="dist" ;; # further arguments are further packages
full) groups="build|test|full" ;;
packages) groups="build|deb|packages" ;;
*)
	echo "usage: deps.sh build|test|full|deb|dist|packages|check|compiler" >&2
	exit 2
	;;
esac
packages=$(awk -v groups="^($groups)\$" '$1 ~ groups { print $2 }' "$here/deps.txt")
goal=$1
shift
[ "$CC" != clang-22 ] || packages="$packages clang-22"
packages=$(printf '%s\n' $packages "$@" | awk '!seen[$0]++')

# Without apt nothing is installed. Each library and program of the build is looked for, with the
# compiler and the include paths that make passes in CC and INCLUDES.
is_present() {
	case $1 in
	*.h) echo "#include <$1>" | ${CC:-cc} $INCLUDES -E -x c - > /dev/null 2>&1 ;;
	*) command -v "$1" > /dev/null ;;
	esac
}
list_missing() {
	missing=$(awk '$1 == "build" && $3 != "" && $3 != "#" { print $2, $3 }' "$here/deps.txt" |
		while read -r package sign; do
			is_present "$sign" || printf '  %-26s (Debian: %s)\n' "$sign" "$package"
		done)
	if [ -n "$missing" ]; then
		echo "deps: these headers and programs are missing; install the packages that have them:" >&2
		echo "$missing" >&2
		return 1
	fi
	[ "$groups" = "build|build" ] ||
		echo "deps: cannot check without apt; this target needs the equivalents of:" $packages >&2
}

# Stops with a message, rather than in the compiler, where a library is older than Debian 12's.
check_versions() {
	for need in rocksdb:7.8 libcurl:7.87 openssl:3.0; do
		found=$(pkg-config --modversion "${need%:*}" 2> /dev/null) || continue
		pkg-config --atleast-version="${need#*:}" "${need%:*}" && continue
		echo "deps: ${need%:*} $found is too old; the build needs ${need#*:} or later." \
			"The downloads of docs/install.md bring their own libraries" >&2
		return 1
	done
}

if [ "$goal" = check ] || ! command -v dpkg-query > /dev/null || ! command -v apt-get > /dev/null; then
	check_compiler && list_missing && check_versions
	exit
fi
missing=
for package in $packages; do
	state=$(dpkg-query -W -f '${db:Status-Status}' "$package" 2> /dev/null)
	[ "$state" = installed ] || missing="$missing $package"
done
if [ -z "$missing" ]; then
	check_versions
	exit
fi

echo "deps: installing$missing"
root=
if [ "$(id -u)" != 0 ]; then
	if ! command -v sudo > /dev/null; then
		echo "deps: not root and no sudo; as root run: apt-get install$missing" >&2
		exit 1
	fi
	root=sudo
fi
export DEBIAN_FRONTEND=noninteractive
install() {
	$root env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends $missing
}
log=$(mktemp) || exit 1
trap 'rm -f "$log"' EXIT
# Stale lists are the usual reason for a first failure.
if install > "$log" 2>&1 || { $root apt-get update -q && install; } > "$log" 2>&1; then
	check_versions
	exit
fi
tail -n 15 "$log" >&2
echo "deps: could not install$missing" >&2
echo "deps: without a network, put these packages in place by other means and repeat" >&2
exit 1
