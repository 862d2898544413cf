/*
 * version.h - the version of this build, and the commit that it was built from.
 *
 * Only trouped and troupe are linked with the commit (cmd/commit.c), so that a new commit relinks
 * no library and no test.
 *
 * Threads: any.
 */
#ifndef RT_VERSION_H
#define RT_VERSION_H

/* Returns the version as "MAJOR.MINOR.PATCH", which is VERSION in the Makefile. */
const char *rt_version(void);

/* Returns the abbreviated hash of the git commit that this program was built from, followed by
 * "-dirty" if tracked files had changes. Returns "unknown" if the hash was not linked into the
 * program. */
const char *rt_version_commit(void);

#endif
