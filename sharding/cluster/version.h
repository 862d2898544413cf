/*
 * version.h - the version of this program, and which versions a cluster admits.
 *
 * The entity "cluster" records the Build of each member, and the cluster's feature level
 * (actors/catalog/features.h). It raises the level only if every member that has not left supports
 * the new one. A node that supports less is then refused in three places: when it joins
 * (cluster.c), when it connects (node/peers_auth.c) and when it opens a store
 * (services/features.c).
 *
 * Threads: any.
 */
#ifndef SH_VERSION_H
#define SH_VERSION_H

#include "proto/json.h"
#include "sharding/cluster/cluster.pb-c.h"

#define SH_BUILD_TEXT_MAX 48u  /* maximum bytes of a version or commit string */
#define SH_MISMATCH_BYTES 320u /* buffer size for the message of sh_version_explain */

/* The name of the event that raises the feature level. Nodes up to 0.7.0 have no feature gate, but
 * they refuse a store with an unknown event and print the event's name. So the name tells the
 * operator what to do. */
#define SH_UPGRADED_EVENT "NeedsTroupe0.8.0OrLater"

/* Appends the JSON members "version", "commit" and "storeFormat", each with its comma. */
void sh_version_add_json(struct pr_buffer *text);
/* Prints the line of --version to standard output. */
void sh_version_print(const char *program);

/* Returns the Build message, which describes this program's version to other nodes. Its strings are
 * static. */
Troupe__Cluster__Build sh_version_build(void);

/* The sh_build_* functions treat NULL as an empty Build, which is that of a node that reports no
 * version. */
bool sh_build_valid(const Troupe__Cluster__Build *build);
bool sh_build_equal(const Troupe__Cluster__Build *one, const Troupe__Cluster__Build *other);
uint32_t sh_build_level(const Troupe__Cluster__Build *build);
/* Returns the version for a message: "0.7.0 or older" if there is none. */
const char *sh_build_version(const Troupe__Cluster__Build *build);

/* Writes why a node of version `found` is refused by a cluster that needs version `needed`. */
void sh_version_explain(const char *needed, const char *found, char out[SH_MISMATCH_BYTES]);

#endif
