/*
 * version.h - how a program reports its version, its commit and the store format that it writes.
 *
 * Threads: any.
 */
#ifndef SH_VERSION_H
#define SH_VERSION_H

#include "proto/json.h"

/* Appends the JSON members "version", "commit" and "storeFormat", each with its comma. */
void sh_version_add_json(struct pr_text *text);

/* Prints the line of --version to standard output. */
void sh_version_print(const char *program);

#endif
