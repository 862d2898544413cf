/* public_events.c - the sink that has a mapper turn each event into a public one, and passes those
 * to the outlet's real sink. */
#include <stdlib.h>

#include "actors/call/copy_command.h"
#include "actors/call/sweep_calls.h"
#include "cmd/event_json.h"
#include "cmd/text.h"
#include "cmd/trouped/outlets/mapper_call.h"
#include "cmd/trouped/outlets/sink.h"
#include "proto/metadata.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"

struct public_events {
	struct td_sink sink, *next;
	struct td_outlets *outlets;
	char mapper[PR_TYPE_MAX + 1];
	struct td_mapped_job *mapped; /* of the last job */
};

struct mapped_event {
	struct td_mapped_job *mapped;
	struct td_sink_event *item; /* its `number` becomes 0 if it is not published */
};

/* It outlives a cancelled job, until all calls have ended. */
struct td_mapped_job {
	struct td_mapped_job *older; /* in td_outlets.abandoned */
	struct public_events *owner; /* NULL once the job is cancelled */
	struct td_sink_job *job;
	uint32_t calls;
	struct rt_arena arena;
};

static const char *const members[] = {"event", "data", "version", "metadata", "topic", "key", NULL};

static void public_events_free_job(struct td_mapped_job *mapped)
{
	if (mapped != NULL) {
		rt_arena_done(&mapped->arena);
		free(mapped);
	}
}

void td_public_events_collect(struct td_outlets *outlets, bool all)
{
	for (struct td_mapped_job **link = &outlets->abandoned, *mapped;
		(mapped = *link) != NULL;) {
		if (all || mapped->calls == 0) {
			*link = mapped->older;
			public_events_free_job(mapped);
		} else {
			link = &mapped->older;
		}
	}
}

static rt_err public_events_take(struct td_sink_event *item, struct rt_bytes result,
	struct rt_arena *arena, struct rt_errinfo *info)
{
	enum {
		EVENT,
		DATA,
		VERSION,
		METADATA,
		TOPIC,
		KEY,
		MEMBERS
	};
	struct pr_event *event = &item->event;
	struct rt_bytes given[MEMBERS];
	struct pr_metadata metadata;
	char topic[AC_OUTLET_TOPIC_MAX + 1];
	for (size_t i = 0; i < MEMBERS; i++) {
		const struct rt_bytes value =
			pr_json_child(result, rt_bytes_str(members[i]), arena);
		given[i] = rt_bytes_is(value, "null") ? rt_bytes_str("")
			   : i == DATA                ? value
						      : pr_json_plain(value, arena);
		given[i].data =
			RT_MUST(rt_arena_copy(arena, rt_bytes_chars(given[i]), given[i].size));
	}
	uint64_t version = given[EVENT].size > 0 && !rt_bytes_equal(given[EVENT], event->manifest)
				   ? 1
				   : event->version;
	event->manifest = given[EVENT].size > 0 ? given[EVENT] : event->manifest;
	event->payload = given[DATA];
	event->metadata = given[METADATA];
	event->by = rt_bytes_str(ac_copy_is_any_by(event->by) ? AC_COPY_BY : "");
	event->tags = event->command_id = (struct rt_bytes){0};
	item->topic = given[TOPIC].size > 0 ? rt_bytes_chars(given[TOPIC]) : NULL;
	item->key = given[KEY];
	const char *wrong =
		event->manifest.size > PR_ID_MAX ? "event: has over 128 bytes"
		: given[DATA].size == 0 && !ac_event_is_deleted(event->manifest)
			? "data: is missing"
		: given[VERSION].size > 0 &&
				(!cmd_text_number(rt_bytes_chars(given[VERSION]), &version) ||
					version > UINT32_MAX)
			? "version: expected a whole number"
		: pr_metadata_parse(event->metadata, &metadata, NULL) != RT_OK
			? "metadata: expected a small object of strings"
		: item->topic != NULL && !ac_outlet_topic(item->topic, event->type, topic)
			? "topic: is not a valid name"
			: NULL;
	event->version = (uint32_t)version;
	return wrong == NULL ? RT_OK
			     : rt_errinfo_set(info, RT_E_INVAL, "the mapper's result: %s", wrong);
}

static void public_events_pass_on(struct td_mapped_job *mapped)
{
	struct td_sink_job *job = mapped->job;
	const uint32_t count = job->count;
	if (job->status == TROUPE__CONSUMERS__STATUS__STATUS_FAILED) {
		job->done(job);
		return;
	}
	job->count = 0;
	for (uint32_t i = 0; i < count; i++) {
		job->events[job->count] = job->events[i];
		job->count += job->events[i].number != 0;
	}
	mapped->owner->next->start(mapped->owner->next, job);
}

static void public_events_on_result(void *arg, const struct pr_answer *answer)
{
	const struct mapped_event *one = arg;
	struct td_mapped_job *mapped = one->mapped;
	struct td_sink_job *job = mapped->job;
	struct rt_bytes result;
	struct rt_errinfo info;
	mapped->calls--;
	if (mapped->owner == NULL) {
		return;
	}
	rt_err err = td_mapper_result(answer, members, &mapped->arena, &result, &info);
	if (err == RT_OK && result.size == 0) {
		one->item->number = 0;
	} else if (err == RT_OK) {
		err = public_events_take(one->item, result, &mapped->arena, &info);
	}
	const uint32_t failed = err == RT_E_INVAL ? one->item->number : 0;
	if (err != RT_OK && (job->error[0] == '\0' || failed < job->failed_event)) {
		job->status = TROUPE__CONSUMERS__STATUS__STATUS_FAILED;
		job->failed_event = failed;
		snprintf(job->error, sizeof(job->error), "%.590s", info.text);
	}
	if (mapped->calls == 0) {
		public_events_pass_on(mapped);
	}
}

static void public_events_start(struct td_sink *sink, struct td_sink_job *job)
{
	struct public_events *all = RT_CONTAINER(sink, struct public_events, sink);
	struct pr_buffer input = {0};
	public_events_free_job(all->mapped);
	td_public_events_collect(all->outlets, false);
	struct td_mapped_job *mapped = all->mapped = RT_MUST(malloc(sizeof(*mapped)));
	*mapped = (struct td_mapped_job){.owner = all, .job = job, .calls = job->count};
	rt_arena_init(&mapped->arena, 0, 0);
	const char *mapper = RT_MUST(rt_arena_copy(&mapped->arena, all->mapper, PR_TYPE_MAX));
	for (uint32_t i = 0; i < job->count; i++) {
		struct mapped_event *one = RT_MUST(rt_arena_alloc(&mapped->arena, sizeof(*one)));
		*one = (struct mapped_event){mapped, &job->events[i]};
		cmd_event_add(&input, &one->item->event);
		pr_buffer_str(&input, "}");
		const struct td_leader_call call = {
			.call = td_mapper_call(mapper, i, &input, &mapped->arena),
			.answered = public_events_on_result,
			.arg = one};
		all->outlets->transport->ask(all->outlets->transport, &call);
	}
	pr_buffer_clear(&input);
	if (job->count == 0) {
		public_events_pass_on(mapped);
	}
}

static void public_events_describe(struct td_sink *sink, char out[TD_SINK_ERROR_BYTES])
{
	const struct public_events *all = RT_CONTAINER(sink, struct public_events, sink);
	if (all->mapped->calls > 0) {
		snprintf(out, TD_SINK_ERROR_BYTES, "no worker has run the mapper %s yet",
			all->mapper);
	} else {
		all->next->describe(all->next, out);
	}
}

static void public_events_cancel(struct td_sink *sink)
{
	struct public_events *all = RT_CONTAINER(sink, struct public_events, sink);
	struct td_mapped_job *mapped = all->mapped;
	if (mapped->calls == 0) {
		all->next->cancel(all->next);
		return;
	}
	all->mapped = NULL;
	mapped->owner = NULL;
	mapped->older = all->outlets->abandoned;
	all->outlets->abandoned = mapped;
	mapped->job->status = TROUPE__CONSUMERS__STATUS__STATUS_FAILED;
	mapped->job->done(mapped->job);
}

static void public_events_close(struct td_sink *sink)
{
	struct public_events *all = RT_CONTAINER(sink, struct public_events, sink);
	all->next->close(all->next);
	public_events_free_job(all->mapped);
	free(all);
}

struct td_sink *td_public_events_open(const struct td_sink_options *options, struct td_sink *next)
{
	struct public_events *all = RT_MUST(malloc(sizeof(*all)));
	*all = (struct public_events){.sink = {public_events_start, public_events_describe,
					      public_events_cancel, public_events_close},
		.next = next,
		.outlets = options->outlets};
	snprintf(all->mapper, sizeof(all->mapper), "%s", options->joined->outlet->mapper);
	return &all->sink;
}
