#!/bin/sh
# Prints the commit of the source tree in the current directory, or nothing if it is not known.
# A clone asks git; `git archive` writes the hash into commit.txt. A tree without its own .git
# may lie inside another repository, whose commit is not ours.
if [ -e .git ]; then
	hash=$(git rev-parse HEAD 2>/dev/null) || exit 0
	changes=$(git --no-optional-locks status --porcelain --untracked-files=no 2>/dev/null)
	printf '%.8s%s\n' "$hash" "${changes:+-dirty}"
else
	sed -n 's/^\([0-9a-f]\{8\}\).*/\1/p' packaging/commit.txt
fi
