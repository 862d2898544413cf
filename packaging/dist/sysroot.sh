#!/bin/sh
# Unpacks Debian 12's packages for one architecture into a directory, without root and without
# touching the machine's own packages:
#
#     sysroot.sh amd64|arm64 DIRECTORY
#
# DIRECTORY/root gets the files. DIRECTORY/packages/NAME gets a package's version and source
# package in its first line, and then the list of its files.
set -eu
arch=$1 here=$(cd "$(dirname "$0")" && pwd)
if ! grep -qx VERSION_CODENAME=bookworm /etc/os-release; then
	echo "make dist: needs Debian 12, whose libraries decide which systems the downloads run on" >&2
	exit 1
fi
rm -rf "$2"
mkdir -p "$2"
cd "$2"
mkdir -p root packages apt/lists/partial apt/archives/partial
: > apt/status
apt() {
	apt-get -qq -o "Dir::State=$PWD/apt" -o "Dir::State::status=$PWD/apt/status" -o "Dir::Cache=$PWD/apt" \
		-o "APT::Architecture=$arch" -o "APT::Architectures=$arch" -o Acquire::Languages=none \
		-o Debug::NoLocking=1 -o "APT::Sandbox::User=$(id -un)" -o APT::Default-Release=bookworm "$@"
}
libraries=$(awk '$1 == "build" && $2 ~ /-dev$/ { print $2 }' "$here/../deps.txt")
apt update
apt install -y --download-only --no-install-recommends $libraries base-files busybox ca-certificates tini tzdata

for deb in apt/archives/*.deb; do
	list=packages/$(dpkg-deb --field "$deb" Package)
	dpkg-deb --show --showformat '${Version} ${source:Package} ${source:Version}\n' "$deb" > "$list"
	dpkg-deb --vextract "$deb" root >> "$list"
done
# An absolute link would lead to the machine's own file.
find root -type l -lname '/*' | while read -r link; do
	ln -sfnr "root$(readlink "$link")" "$link"
done
rm -rf apt
touch complete
