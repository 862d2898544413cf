/* commit.c - the only object that a new commit changes. runtime/base/version.c reads it. */
#include "cmd/commit.inc"

const char rt_version_linked_commit[] = TROUPE_COMMIT;
