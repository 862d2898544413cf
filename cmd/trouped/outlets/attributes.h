/*
 * attributes.h - the metadata that an outlet publishes with an event's data: the headers of a Kafka
 * record, or the attributes of a CloudEvent (version 1.0).
 *
 * Threads:  any.
 */
#ifndef CMD_TROUPED_OUTLETS_ATTRIBUTES_H
#define CMD_TROUPED_OUTLETS_ATTRIBUTES_H

#include "proto/event_page.h"
#include "proto/wire.h"

#define TD_ATTRIBUTES_MAX    12u
#define TD_CLOUD_SOURCE_TEXT 64u
/* The prefix of CloudEvents attribute names in Kafka headers. JSON uses the names without it. */
#define TD_CLOUD_PREFIX      "ce_"

/* The values point into the event, into the source, and into `text`, so do not copy the struct. */
struct td_attributes {
	struct {
		const char *name;
		struct rt_bytes value;
	} at[TD_ATTRIBUTES_MAX];
	uint32_t count;
	struct rt_bytes entity; /* TYPE/ID */
	char text[512];
	size_t used;
};

/* Writes the CloudEvents `source` of a cluster's events. */
void td_attributes_source(const char *cluster, char out[TD_CLOUD_SOURCE_TEXT]);
/* Lists the event's attributes: those of CloudEvents with this source or, if `source` is empty,
 * Troupe's own. */
void td_attributes_of(const struct pr_event *event, const char *source, struct td_attributes *out);

#endif
