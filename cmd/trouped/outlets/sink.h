/*
 * sink.h - the interface to an outlet's destination: a webhook or a Kafka topic.
 *
 * Threads:  the effects thread. While a job runs, only the sink touches the job, on any thread.
 */
#ifndef CMD_TROUPED_OUTLETS_SINK_H
#define CMD_TROUPED_OUTLETS_SINK_H

#include "actors/module/outlet_url.h"
#include "cmd/trouped/outlets/outlets.h"
#include "proto/consumers.pb-c.h"
#include "proto/event_page.h"

#define TD_SINK_ERROR_BYTES 600u

struct td_sink_event {
	struct pr_event event; /* with a JSON payload */
	uint32_t number;       /* the event's index in the delivery, from 1 */
	const char *topic;     /* NULL unless a mapper has chosen the topic */
	struct rt_bytes key;   /* empty unless a mapper has chosen the key */
};

/* The job of publishing one delivery. The sink sets the result fields; zeroes mean success. */
struct td_sink_job {
	const Troupe__Consumers__Delivery *delivery;
	/* The events to publish: those that pass the filter, and that no operator has skipped. */
	struct td_sink_event *events;
	uint32_t count;
	void (*done)(struct td_sink_job *job);

	/* The sink sets the following fields. They mean the same as the fields of the message
	 * Result in consumers.proto. */
	Troupe__Consumers__Status status;
	uint32_t failed_event;
	bool provisional, compacted, unreplicated;
	char *position; /* malloc'd, or NULL */
	char error[TD_SINK_ERROR_BYTES];
};

struct td_sink {
	/* Starts a job, whose `done` runs once and later. A sink has one job at a time. */
	void (*start)(struct td_sink *sink, struct td_sink_job *job);
	/* Writes to `out` what the running job is waiting for, or "" if that is unknown. */
	void (*describe)(struct td_sink *sink, char out[TD_SINK_ERROR_BYTES]);
	/* Makes the running job end soon. The job's `done` may run before `cancel` returns. */
	void (*cancel)(struct td_sink *sink);
	/* Frees the sink, possibly later. No job may be running. */
	void (*close)(struct td_sink *sink);
};

/* The options for opening a sink. The sink copies what it needs, but borrows `outlets`. */
struct td_sink_options {
	struct td_outlets *outlets;
	const char *name;
	const Troupe__Consumers__Joined *joined;
	const struct ac_outlet_url *url;
};

struct td_sink *td_webhook_open(const struct td_sink_options *options);
/* Returns NULL if no thread can be started. */
struct td_sink *td_kafka_open(const struct td_sink_options *options);
/* Returns a sink that passes the results of the outlet's mapper to `next`, which it takes over. */
struct td_sink *td_public_events_open(const struct td_sink_options *options, struct td_sink *next);
/* Frees the cancelled jobs whose calls have ended, or `all` once the transport is closed. */
void td_public_events_collect(struct td_outlets *outlets, bool all);

#endif
