/*
 * consumers.h - shows the consumers of all kinds, from the list "consumers" of a node's status.
 */
#ifndef CMD_TROUPE_PROJECTION_CONSUMERS_H
#define CMD_TROUPE_PROJECTION_CONSUMERS_H

#include "cmd/troupe/client.h"

/* Runs `consumer list`. A pipe gets one line of JSON for each consumer. */
enum tr_exit tr_consumer_list(const struct tr_options *options);
/* Runs `consumer status NAME`. Shows each consumer of that name, since kinds may share a name.
 * KIND/NAME selects one kind. */
enum tr_exit tr_consumer_status(const struct tr_options *options);
/* Returns "process", "projection", "subscription" or "outlet" for an item of "consumers". */
const char *tr_consumer_kind(const json_t *consumer);

#endif
