#!/bin/sh
# Provides the runtimes that the tests need, and that Debian 12 lacks: runtimes.sh test|full.
#
#   test  Python 3.15, as the virtual environment build/venv
#   full  also the libraries of requirements.txt in that environment, Node.js 26, Java 25 and Maven 3.10
#
# A runtime on the PATH is used if it is new enough. Otherwise micromamba installs conda-forge's into
# build/runtimes. The Makefile puts both directories on the PATH. Needs no network when all is there.
set -e
cd "$(dirname "$0")/.."
prefix=$PWD/build/runtimes
PATH=$PWD/build/venv/bin:$prefix/bin:$PATH

# need PACKAGE VERSION COMMAND...: COMMAND prints the version that is on the PATH.
need() {
	package=$1 version=$2
	shift 2
	found=$("$@" 2> /dev/null | grep -Eo '[0-9]+(\.[0-9]+)*' | head -n 1)
	if printf '%s\n' "$version" "${found:-0}" | sort -C -V; then
		return
	fi
	lack="deps: this target needs $package $version, and the PATH has ${found:-none}."
	if ! command -v micromamba > /dev/null; then
		echo "$lack Install that, or install micromamba, with which make gets it from conda-forge" >&2
		exit 1
	fi
	echo "deps: installing $package $version into build/runtimes"
	action=create
	[ ! -d "$prefix/conda-meta" ] || action=install
	if ! micromamba $action -q -y -p "$prefix" --override-channels -c conda-forge "$package=$version"; then
		echo "$lack Install that; micromamba could not get it from conda-forge" >&2
		exit 1
	fi
	hash -r
}

if ! build/venv/bin/python -c '' 2> /dev/null; then
	rm -rf build/venv
	python=python3
	! python3.15 -c '' 2> /dev/null || python=python3.15
	need python 3.15 $python --version
	$python -m venv --without-pip build/venv
fi
[ "$1" = full ] || exit 0

need nodejs 26 node --version
need openjdk 25 javac --version
need maven 3.10 mvn --batch-mode --version
if ! cmp -s packaging/requirements.txt build/venv/requirements.txt; then
	echo "deps: installing packaging/requirements.txt into build/venv"
	[ -x build/venv/bin/pip ] || build/venv/bin/python -m ensurepip --default-pip > /dev/null
	build/venv/bin/python -m pip install --quiet --disable-pip-version-check -r packaging/requirements.txt
	cp packaging/requirements.txt build/venv/requirements.txt
fi
