#!/bin/sh
# Unpacks the packages of packages.txt for one architecture into a directory, without root and without
# touching the machine's own packages:
#
#     sysroot.sh amd64|arm64 TRIPLET DIRECTORY
#
# DIRECTORY/root gets the files. DIRECTORY/packages/NAME gets a package's version, source package, source version
# and Debian release in its first line, and then the list of its files. Debian 12's glibc is in root/lib, and
# Debian 13's in root/usr/lib.
set -eu
arch=$1 triplet=$2 here=$(cd "$(dirname "$0")" && pwd)
if ! grep -qx VERSION_CODENAME=bookworm /etc/os-release; then
	echo "make dist: needs Debian 12, whose apt and keys fetch the libraries of the downloads" >&2
	exit 1
fi
rm -rf "$3"
mkdir -p "$3/root" "$3/packages" "$3/work"
cd "$3/work"
top=$(dirname "$PWD") mirror=${DEBIAN_MIRROR:-http://deb.debian.org}

listed() {
	awk -v kind="$1" '$1 == kind { $1 = ""; print }' "$here/packages.txt"
}
apt() {
	state=$top/work/$suite
	apt-get -qq -o "Dir::State=$state" -o Dir::State::status=/dev/null -o "Dir::Cache=$state" \
		-o "Dir::Etc::SourceList=$state/sources.list" -o Dir::Etc::SourceParts=- -o Acquire::Languages=none \
		-o "APT::Architecture=$arch" -o "APT::Architectures=$arch" -o Debug::NoLocking=1 \
		-o "APT::Sandbox::User=$(id -un)" -o APT::Update::Error-Mode=any "$@"
}
# unpack KIND DIRECTORY writes the packages' lists into the directory.
unpack() {
	apt download $(listed "$1")
	for deb in *.deb; do
		list=$2/$(dpkg-deb --field "$deb" Package)
		dpkg-deb --show --showformat '${Version} ${source:Package} ${source:Version} '"$release\n" "$deb" > "$list"
		dpkg-deb --fsys-tarfile "$deb" | tar -xv -C ../root $3 >> "$list"
		rm "$deb"
	done
}

for pair in bookworm:12 trixie:13; do
	suite=${pair%:*} release=${pair#*:}
	mkdir -p "$suite/lists/partial" "$suite/archives/partial"
	for kind in deb deb-src; do
		echo "$kind $mirror/debian $suite main"
		echo "$kind $mirror/debian-security $suite-security main"
	done > "$suite/sources.list"
	apt update
	if [ "$suite" = bookworm ]; then
		unpack link . ""
		unpack bookworm ../packages ""
	else
		unpack trixie ../packages "--anchored --exclude=./lib --exclude=./lib64" # links of base-files
	fi
	for source in $(listed "$suite-source"); do
		apt source --download-only --only-source "$source" > /dev/null
		dpkg-source -q --no-check --extract "$source"_*.dsc "$source" > /dev/null # apt has checked it
		version=$(dpkg-parsechangelog -l "$source/debian/changelog" -S Version)
		echo "$version $source $version $release" > "../packages/$source"
	done
done
# An absolute link would lead to the machine's own file.
find ../root -type l -lname '/*' | while read -r link; do
	ln -sfnr "../root$(readlink "$link")" "$link"
done

for source in $(listed bookworm-source) $(listed trixie-source); do
	echo "  BUILD  $source for $arch"
	if ! (cd "$source" && sh "$here/libraries.sh" "$source" "$triplet" "$top/root" "$PWD/staged") > log 2>&1; then
		tail -n 30 log >&2
		exit 1
	fi
	install -D -m 644 "$source/debian/copyright" "$source/staged/usr/share/doc/$source/copyright"
	tar -c -C "$source/staged" . | tar -xv -C ../root >> "../packages/$source"
done
cd ..
rm -rf work
touch complete
