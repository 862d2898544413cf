/*
 * wait.c - the Wait call, which waits until a process manager has handled the events at given
 * offsets.
 *
 * If the run engines drive the process manager, they are asked (front_calls.c). For the built-in
 * process managers, and for workers that read the feed themselves, the saved checkpoint is polled.
 * That checkpoint does not advance for a record that the process manager does not follow. So if the
 * process manager runs in the nodes, the wait first checks whether it follows the record.
 */
#include <troupe/process.h>

#include "actors/consumer/front.h"
#include "actors/consumer/process/processes.h"

#define WAIT_MS     1000u
#define WAIT_MAX_MS 60000u
#define POLL_MS     50u
#define REASON_MS   100u /* part of the call's timeout reserved for finding out why it timed out */
/* how long to wait for an unknown name, whose worker may have just started */
#define UNKNOWN_MS  3000u

enum {
	WAIT_NEW,
	WAIT_UNKNOWN, /* no process manager of this name has been found yet */
	WAIT_KNOWN,
	WAIT_REGISTERED
};

const struct troupe_process *ac_consumers_in_node(const struct ac_consumers *host, const char *name)
{
	const struct troupe_process *process;
	for (uint32_t i = 0; (process = ac_process_at(host->options.registry, i)) != NULL; i++) {
		if (strcmp(process->name, name) == 0) {
			break;
		}
	}
	return process;
}

bool ac_front_is_module(const struct ac_consumer_waiter *waiter)
{
	const struct troupe_process *process = ac_consumers_in_node(waiter->host, waiter->name);
	return process != NULL && ac_process_has_runs(waiter->host->options.registry, process);
}

/* Returns true if the Wait call names a feed position, and not just single records. It then waits
 * for all events up to that position. */
static bool wait_is_for_all_before(const struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Wait *wait = waiter->message;
	return wait->position[0] == 'f';
}

static void wait_drop_place(struct ac_consumer_waiter *waiter, uint32_t index)
{
	waiter->places->at[index] = waiter->places->at[--waiter->places->count];
}

/* ---- process managers that no engine drives ---- */

static void wait_progress_read(void *owner, const struct ac_call *call)
{
	struct ac_consumer_waiter *waiter = owner;
	Troupe__Process__Progress *progress =
		ac_request_state(call, &troupe__process__progress__descriptor);
	if (progress == NULL) {
		return;
	}
	waiter->stage = call->out.code == TROUPE__CODE__CODE_OK && call->out.seq > 0
				? WAIT_KNOWN
				: waiter->stage;
	for (uint32_t i = waiter->places->count; i-- > 0;) {
		struct pr_shard_offset place = waiter->places->at[i];
		if (place.shard < progress->n_offsets &&
			progress->offsets[place.shard] >= place.offset) {
			wait_drop_place(waiter, i);
		}
	}
	if (waiter->places->count > 0) {
		uint32_t shard = waiter->places->at[0].shard;
		waiter->goal = shard < progress->n_offsets ? progress->offsets[shard] : 0;
	}
	waiter->probe = true;
	troupe__process__progress__free_unpacked(progress, NULL);
	ac_consumers_wake(waiter->host);
}

static void wait_probed(void *owner, const struct ac_call *call)
{
	struct ac_consumer_waiter *waiter = owner;
	struct pr_shard_offset place = waiter->places->at[0];
	struct rt_bytes bytes = call->out.payload;
	struct pr_page page;
	struct pr_event event;
	if (call->out.code != TROUPE__CODE__CODE_OK || !pr_page_read(bytes, &page) ||
		(pr_page_next(&bytes, &event) == 1 && event.offset <= place.offset)) {
		return;
	}
	uint32_t count = waiter->host->options.shard_count;
	uint64_t *offsets = RT_MUST(calloc(count, sizeof(*offsets)));
	if (ac_stream_page_end(&page, count, offsets, NULL) &&
		offsets[place.shard] >= place.offset) {
		wait_drop_place(waiter, 0);
		waiter->again_ms = 0;
		ac_consumers_wake(waiter->host);
	}
	free(offsets);
}

/* Reads the feed to check whether the first offset that the Wait call names has an event that the
 * process manager subscribes to. */
static void wait_probe(struct ac_consumer_waiter *waiter, const struct troupe_process *process)
{
	struct pr_shard_offset after = waiter->places->at[0];
	after.offset = wait_is_for_all_before(waiter) ? waiter->goal : after.offset - 1;
	const struct ac_projection_feed_request ask = {.only = &after,
		.shard_count = waiter->host->options.shard_count,
		.types = process->types,
		.tag = process->tag,
		.limit = 1};
	ac_request_feed(&waiter->host->port, &waiter->request, &ask, wait_probed, waiter);
}

static void wait_check_progress(struct ac_consumer_waiter *waiter)
{
	const struct troupe_process *process = ac_consumers_in_node(waiter->host, waiter->name);
	uint64_t now = ac_consumers_now_ms(waiter->host);
	waiter->stage = process != NULL ? WAIT_KNOWN : waiter->stage;
	if (waiter->request != NULL ||
		(waiter->places->count == 0 && waiter->stage == WAIT_KNOWN)) {
		return;
	}
	if (waiter->probe && process != NULL) {
		waiter->probe = false;
		wait_probe(waiter, process);
	} else if (now >= waiter->again_ms) {
		waiter->again_ms = now + POLL_MS;
		ac_request_stored_progress(&waiter->host->port, &waiter->request, waiter->name,
			wait_progress_read, waiter);
	}
}

/* ---- the call ---- */

static bool wait_begin(struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Wait *wait = waiter->message;
	uint32_t wait_ms = wait->wait_ms != 0 ? wait->wait_ms : WAIT_MS;
	uint64_t until = waiter->began_ms + (wait_ms < WAIT_MAX_MS ? wait_ms : WAIT_MAX_MS);
	uint64_t latest = waiter->deadline_ms > waiter->began_ms + REASON_MS
				  ? waiter->deadline_ms - REASON_MS
				  : waiter->deadline_ms;
	waiter->until_ms = until < latest ? until : latest;
	waiter->places = RT_MUST(calloc(1, sizeof(*waiter->places)));
	waiter->stage = WAIT_UNKNOWN;
	const char *wrong = wait->position[0] == '\0'
				    ? NULL
				    : pr_shard_offsets_parse(rt_bytes_str(wait->position),
					      waiter->host->options.shard_count, waiter->places);
	return wrong == NULL || !ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_BAD_REQUEST,
					"field position: %s", wrong);
}

bool ac_consumer_wait(struct ac_consumer_waiter *waiter)
{
	if (waiter->stage == WAIT_NEW && !wait_begin(waiter)) {
		return true;
	}
	struct ac_consumer *consumer =
		ac_consumers_in_node(waiter->host, waiter->name) == NULL
			? ac_consumers_find_process(waiter->host, waiter->name)
			: NULL;
	uint64_t now = ac_consumers_now_ms(waiter->host);
	if (consumer != NULL && waiter->stage != WAIT_REGISTERED) {
		waiter->stage = WAIT_REGISTERED;
		ac_request_cancel(&waiter->request);
	}
	if (consumer != NULL || ac_front_is_module(waiter)) {
		return ac_front_wait(waiter, consumer, wait_is_for_all_before(waiter));
	}
	wait_check_progress(waiter);
	if (waiter->stage == WAIT_UNKNOWN) {
		return (now >= waiter->until_ms || now >= waiter->began_ms + UNKNOWN_MS) &&
		       waiter->probe &&
		       ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_NOT_FOUND,
			       "there is no process manager \"%s\"; troupe process list shows them",
			       waiter->name);
	}
	if (waiter->places->count == 0 || now < waiter->until_ms) {
		return waiter->places->count == 0;
	}
	return ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_TIMEOUT,
		"process manager %s has not finished with %u:%llu: its saved progress is at "
		"%u:%llu",
		waiter->name, waiter->places->at[0].shard,
		(unsigned long long)waiter->places->at[0].offset, waiter->places->at[0].shard,
		(unsigned long long)waiter->goal);
}
