/* idle.c - asks the node for its timers, consumers and feed, until none of them has work left. */
#include "cmd/trouped/idle.h"

#include <string.h>

#include "cmd/trouped/shutdown.h"
#include "proto/consumers.pb-c.h"
#include "proto/pack.h"
#include "proto/timers.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/clock.h"
#include "runtime/base/clock_skip.h"

#define POLL_MS   2u
#define ITEMS_MAX 1000u

uint64_t td_idle_time_ms(void)
{
	return rt_clock_wall_ms() + rt_clock_skipped_ms();
}

/* Returns the unpacked response, which the caller frees, or NULL with the reason in `info`. */
static void *idle_call(struct td_idle *idle, struct troupe_call call, const ProtobufCMessage *ask,
	const ProtobufCMessageDescriptor *reply, struct rt_errinfo *info)
{
	struct troupe_answer answer;
	struct rt_bytes payload = pr_pack(ask);
	call.payload = payload.data;
	call.payload_size = payload.size;
	ProtobufCMessage *message = NULL;
	if (troupe_client_call(idle->client, &call, &answer) == TROUPE_OK) {
		message =
			protobuf_c_message_unpack(reply, NULL, answer.payload_size, answer.payload);
	}
	if (message == NULL) {
		(void)rt_errinfo_set(
			info, RT_E_AGAIN, "the node does not respond: %s", answer.error);
	}
	troupe_answer_free(&answer);
	rt_bytes_free(payload);
	return message;
}

static struct troupe_call idle_query(const char *type, const char *name)
{
	return (struct troupe_call){.kind = TROUPE_QUERY, .type = type, .id = "all", .name = name};
}

static Troupe__EventPage *idle_read_feed(
	struct td_idle *idle, const Troupe__ReadFeed *read, struct rt_errinfo *info)
{
	return idle_call(idle, (struct troupe_call){.kind = TROUPE_FEED}, &read->base,
		&troupe__event_page__descriptor, info);
}

/* Lowers *next_ms to the earliest due time among the timers, schedules or effects that `query`
 * lists. Returns RT_E_AGAIN if one is due now. */
static rt_err idle_check_items(struct td_idle *idle, const char *query, const char *what,
	uint64_t *next_ms, struct rt_errinfo *info)
{
	Troupe__Timers__Ask ask = TROUPE__TIMERS__ASK__INIT;
	const bool by_name = strcmp(query, "Schedules") == 0;
	char waiting[] = "waiting";
	ask.limit = by_name ? ITEMS_MAX : 1;
	ask.state = strcmp(query, "Effects") == 0 ? waiting : ask.state;
	Troupe__Timers__Listing *list = NULL;
	rt_err err = RT_OK;
	do {
		Troupe__Timers__Listing *page = idle_call(idle, idle_query("$timers", query),
			&ask.base, &troupe__timers__listing__descriptor, info);
		troupe__timers__listing__free_unpacked(list, NULL);
		list = page;
		if (list == NULL) {
			return RT_E_AGAIN;
		}
		if (list->n_missed > 0) {
			err = rt_errinfo_set(info, RT_E_AGAIN, "%s", list->missed[0]->why);
		}
		for (size_t i = 0; i < list->n_items; i++) {
			const Troupe__Timers__Item *item = list->items[i];
			if (item->due_ms == 0) {
				continue; /* a paused item has no due time */
			}
			if (item->due_ms <= td_idle_time_ms() ||
				strcmp(item->state, "sending") == 0) {
				err = rt_errinfo_set(info, RT_E_AGAIN,
					"the %s \"%s\" of %s is due and %s%s%s", what, item->name,
					item->entity, item->state,
					item->error[0] != '\0' ? ": " : "", item->error);
			}
			*next_ms = item->due_ms < *next_ms ? item->due_ms : *next_ms;
		}
		ask.after = list->next;
	} while (err == RT_OK && by_name && list->more);
	troupe__timers__listing__free_unpacked(list, NULL);
	return err;
}

/* Returns true if a process manager lags only because it waits for a due time. A run whose step is
 * in backoff has not finished, but has nothing to do until its next attempt. */
static bool idle_is_in_backoff(const Troupe__Consumers__Consumer *consumer)
{
	return consumer->lag_events > 0 && consumer->next_due_ms != 0;
}

/* Returns RT_E_AGAIN if the consumer is busy or has halted, or if the feed has an event for it
 * after its position. Lowers *next_ms to the end of its runs' next sleep, timeout or backoff. */
static rt_err idle_check_consumer(struct td_idle *idle, const Troupe__Consumers__Consumer *consumer,
	uint64_t *next_ms, struct rt_errinfo *info)
{
	const bool process = strcmp(consumer->kind, "process") == 0;
	const uint64_t due_ms = consumer->next_due_ms != 0 ? consumer->next_due_ms : UINT64_MAX;
	*next_ms = due_ms < *next_ms ? due_ms : *next_ms;
	Troupe__ReadFeed read = TROUPE__READ_FEED__INIT;
	read.position = consumer->position;
	read.n_types = consumer->n_types;
	read.types = consumer->types;
	read.tag = consumer->tag;
	read.notices = consumer->forgets;
	read.changes = consumer->changes;
	read.limit = 1;
	/* A run that sleeps briefly still counts as `in_flight`, although it is idle. So for
	 * process managers, test the count `busy` instead. */
	bool busy = consumer->position[0] == '\0' || consumer->rebuilding || consumer->halted > 0 ||
		    (process ? consumer->busy : consumer->in_flight) > 0 ||
		    due_ms <= td_idle_time_ms();
	Troupe__EventPage *last = NULL;
	for (bool more = !busy && !idle_is_in_backoff(consumer); more;) {
		Troupe__EventPage *page = idle_read_feed(idle, &read, info);
		troupe__event_page__free_unpacked(last, NULL);
		if (page == NULL) {
			return RT_E_AGAIN;
		}
		last = page;
		read.position = page->position;
		busy = page->n_events > 0;
		more = !busy && page->more;
	}
	troupe__event_page__free_unpacked(last, NULL);
	if (!busy) {
		return RT_OK;
	}
	return rt_errinfo_set(info, RT_E_AGAIN, "the %s %s (%s) has not finished%s%s%s%s",
		process ? "process manager" : consumer->kind, consumer->name, consumer->state,
		consumer->stopped_event[0] != '\0' ? " with " : "", consumer->stopped_event,
		consumer->error[0] != '\0' ? ": " : "", consumer->error);
}

static rt_err idle_check_consumers(struct td_idle *idle, uint64_t *next_ms, struct rt_errinfo *info)
{
	const Troupe__Consumers__Ask ask = TROUPE__CONSUMERS__ASK__INIT;
	Troupe__Consumers__Listing *list = idle_call(idle, idle_query("$consumers", "List"),
		&ask.base, &troupe__consumers__listing__descriptor, info);
	if (list == NULL) {
		return RT_E_AGAIN;
	}
	rt_err err = RT_OK;
	uint64_t running = 0;
	for (size_t i = 0; err == RT_OK && i < list->n_consumers; i++) {
		const Troupe__Consumers__Consumer *consumer = list->consumers[i];
		running += consumer->n_owners > 0;
		if (strcmp(consumer->state, "unknown") == 0) {
			err = rt_errinfo_set(info, RT_E_AGAIN, "the state of %s is not known: %s",
				consumer->name, consumer->error);
		} else if (consumer->n_owners > 0 && strcmp(consumer->state, "paused") != 0) {
			err = idle_check_consumer(idle, consumer, next_ms, info);
		}
	}
	troupe__consumers__listing__free_unpacked(list, NULL);
	if (err == RT_OK && running < idle->consumers) {
		return rt_errinfo_set(info, RT_E_AGAIN,
			"only %llu of %llu process managers and projections have started",
			(unsigned long long)running, (unsigned long long)idle->consumers);
	}
	return err;
}

static rt_err idle_check_all(struct td_idle *idle, uint64_t *next_ms, struct rt_errinfo *info)
{
	*next_ms = UINT64_MAX;
	RT_TRY(idle_check_items(idle, "Timers", "timer", next_ms, info));
	RT_TRY(idle_check_items(idle, "Schedules", "schedule", next_ms, info));
	if (idle->effects) {
		RT_TRY(idle_check_items(idle, "Effects", "effect", next_ms, info));
	}
	return idle_check_consumers(idle, next_ms, info);
}

/* Returns RT_E_AGAIN, with the reason in `info`, unless the node is idle. */
static rt_err idle_check(struct td_idle *idle, uint64_t *next_ms, struct rt_errinfo *info)
{
	Troupe__ReadFeed read = TROUPE__READ_FEED__INIT;
	char end[] = "end";
	read.position = end;
	Troupe__EventPage *before = idle_read_feed(idle, &read, info), *after = NULL;
	rt_err err = before != NULL ? idle_check_all(idle, next_ms, info) : RT_E_AGAIN;
	if (err == RT_OK) {
		after = idle_read_feed(idle, &read, info);
		if (after == NULL || strcmp(before->position, after->position) != 0) {
			err = rt_errinfo_set(info, RT_E_AGAIN, "commands keep coming");
		}
	}
	troupe__event_page__free_unpacked(before, NULL);
	troupe__event_page__free_unpacked(after, NULL);
	return err;
}

/* Waits until the node is idle, for at most idle->timeout_ms. Sets *next_ms to the time at which
 * the node's next timed work is due, or to UINT64_MAX. */
static rt_err idle_wait(struct td_idle *idle, uint64_t *next_ms, struct rt_errinfo *info)
{
	const uint64_t end_ms = rt_clock_now_ms() + idle->timeout_ms;
	while (idle_check(idle, next_ms, info) != RT_OK) {
		if (rt_clock_now_ms() >= end_ms || !td_shutdown_sleep(POLL_MS)) {
			return rt_errinfo_wrap(info, RT_E_AGAIN, "the node is not idle after %g s",
				(double)idle->timeout_ms / 1000);
		}
	}
	return RT_OK;
}

/* The clock advances by `ms` plus the real time that passes meanwhile. Otherwise, if one timer sets
 * another for exactly the end of the interval, the second timer would be missed by the milliseconds
 * that the first one took. */
rt_err td_idle_advance(struct td_idle *idle, uint64_t ms, struct rt_errinfo *info)
{
	if (idle->client == NULL) {
		idle->client = troupe_client_open(&(struct troupe_client_options){.url = idle->url},
			info->text, sizeof(info->text));
	}
	if (idle->client == NULL) {
		return RT_E_IO;
	}
	uint64_t next_ms = UINT64_MAX;
	RT_TRY(idle_wait(idle, &next_ms, info));
	while (ms > 0 && !td_shutdown_requested(NULL)) {
		const uint64_t now_ms = td_idle_time_ms();
		const uint64_t until_due_ms = next_ms > now_ms ? next_ms - now_ms : 0;
		const uint64_t step_ms = until_due_ms < ms ? until_due_ms : ms;
		rt_clock_skip(step_ms);
		ms -= step_ms;
		RT_TRY(idle_wait(idle, &next_ms, info));
	}
	return RT_OK;
}

void td_idle_done(struct td_idle *idle)
{
	troupe_client_close(idle->client);
}
