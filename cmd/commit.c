/* commit.c - holds the git commit hash for runtime/base/version.c, so that a new commit recompiles
 * only this file. */
#include "cmd/commit.inc"

const char rt_version_linked_commit[] = TROUPE_COMMIT;
