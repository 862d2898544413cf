#!/bin/sh
# Compiles the node for an install by pip or npm from a git URL: build-node.sh DIRECTORY.
#
# The programs go to DIRECTORY/bin and use the machine's own libraries. If they cannot be built,
# DIRECTORY/not-built.txt says why, and the exit code is still 0, so that the SDK is installed alone.
# Nothing is installed on the machine. TROUPE_BUILD_NODE=0 skips the build.
set -eu
rm -rf "$1"
[ "${TROUPE_BUILD_NODE:-}" != 0 ] || exit 0
mkdir -p "$1"
native=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."
unset MAKEFLAGS MAKELEVEL

build() {
	if [ "$(uname -s)" != Linux ]; then
		echo "the node runs on Linux only; use the container image"
	elif ! command -v make > /dev/null; then
		echo "make is missing"
		sh packaging/deps.sh check
	else
		make -s deps-check && make -s V=release trouped troupe && return
	fi
	return 1
}

if log=$(build 2>&1); then
	mkdir "$native/bin"
	install -s build/release/cmd/trouped/trouped build/release/cmd/troupe/troupe "$native/bin"
else
	echo "$log" | tail -n 25 | tee "$native/not-built.txt" >&2
fi
