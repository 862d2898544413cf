/* release_check.c - pages through a type's events, timers, schedules and effects, to find an item
 * that a new release would misread. */
#include "sharding/services/release_check.h"

#include <inttypes.h>

#include "actors/call/timer_calls.h"
#include "actors/catalog/catalog.h"
#include "actors/catalog/example_names.h"
#include "actors/module/codec.h"
#include "persistence/key.h"
#include "proto/event_page.h"
#include "proto/pack.h"
#include "proto/timers.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "sharding/node/node_calls.h"
#include "sharding/shard.h"

#define SEARCH_MS     20000u
#define CALL_MS       1500u /* timeout of each call; shorter than a shutdown waits */
#define MESSAGES_MAX  256u  /* maximum events, or commands, in a declaration */
#define LISTING_ITEMS 1000u

/* The listing queries of timers.proto, in the order in which the check sends them. */
static const struct {
	const char *query, *noun, *cure;
} listings[] = {{"Timers", "timer", "until such timers have fired or are cleared (troupe timers)"},
	{"Schedules", "schedule", "until the schedule is changed (troupe schedule add)"},
	{"Effects", "outcome of the effect",
		"until such effects have ended or are dropped (troupe effects)"}};
#define LISTINGS (sizeof(listings) / sizeof(listings[0]))

struct search {
	struct ac_call call; /* must be first: cast to the search */
	struct sh_node *node;
	struct sh_check check;
	/* declaration of the type whose stored events and commands are searched */
	const Troupe__Work__Type *declared;
	uint64_t end_ms;
	struct rt_bytes payload; /* payload of the current call; malloc'd */
	size_t listing;
	/* for SH_CHECK_FENCE: number of shards asked so far to append a fence record
	 * (example_names.h) */
	uint32_t fenced;
	char pid[PR_TYPE_MAX + 16];
	/* The events and commands that the new release may misread. `events` has one flag for each
	 * event of the earlier release, check.before. */
	bool events[MESSAGES_MAX];
	char *commands[MESSAGES_MAX];
	size_t event_count, command_count;
	struct pr_buffer text;
};

static void search_end(struct search *search, enum sh_check_result result)
{
	pr_buffer_add(&search->text, "", 1);
	search->check.done(search->check.arg, result, search->text.data);
	pr_buffer_clear(&search->text);
	ac_call_clear(&search->call);
	rt_bytes_free(search->payload);
	free(search);
}

static void search_fail(struct search *search, struct rt_bytes why)
{
	pr_buffer_add(&search->text, (const char *)why.data, why.size);
	search_end(search, SH_CHECK_FAILED);
}

/* Takes ownership of `payload`, which is malloc'd. */
static void search_call(struct search *search, struct pr_call in, struct rt_bytes payload,
	void (*done)(struct ac_call *call))
{
	rt_bytes_free(search->payload);
	in.payload = search->payload = payload;
	ac_call_clear(&search->call);
	search->call = (struct ac_call){
		.in = in, .done = done, .deadline_ms = rt_clock_now_ms() + CALL_MS};
	sh_node_submit(search->node, &search->call);
}

/* Appends how to fix the release, if the check names a language. */
static void search_advise(
	struct search *search, const struct ac_message *message, const struct ac_misread *why)
{
	const struct sh_check *check = &search->check;
	if (check->language != NULL) {
		pr_buffer_str(&search->text, ". ");
		ac_schema_advise(check->reader, message, why, check->language, &search->text);
	}
}

/* ---- timers, schedules and effects ---- */
static void search_listed(struct ac_call *call);

static void search_list(struct search *search, char *after)
{
	if (search->command_count == 0 || search->listing == LISTINGS) {
		search_end(search, SH_CHECK_CLEAN);
		return;
	}
	if (rt_clock_now_ms() > search->end_ms) {
		pr_buffer_printf(&search->text,
			"has changed or removed the command %s, and there are too many timers to "
			"rule out that one still sends it. Keep the command unchanged, and add a "
			"new one",
			search->commands[0]);
		search_end(search, SH_CHECK_FOUND);
		return;
	}
	Troupe__Timers__Ask ask = TROUPE__TIMERS__ASK__INIT;
	ask.type = search->declared->name;
	ask.commands = search->commands;
	ask.n_commands = search->command_count;
	ask.limit = LISTING_ITEMS;
	ask.after = after;
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_QUERY,
		.type = rt_bytes_str(AC_TIMERS_TYPE),
		.id = rt_bytes_str(AC_TIMERS_ALL),
		.name = rt_bytes_str(listings[search->listing].query)};
	search_call(search, in, pr_pack(&ask.base), search_listed);
}

static bool search_item(struct search *search, const Troupe__Timers__Item *item)
{
	size_t size = strlen(search->declared->name);
	const struct ac_message message = {.kind = AC_MESSAGE_COMMAND,
		.name = rt_bytes_str(item->command),
		.payload = rt_bytes_str(item->payload),
		.json = true,
		.partial = item->url[0] != '\0'};
	struct ac_misread why;
	/* Skip the timers, schedules and effects of other aggregate types: a node that does not
	 * support the request's type filter lists them too. */
	if (strncmp(item->entity, search->declared->name, size) != 0 || item->entity[size] != '/' ||
		!ac_schema_breaks(search->check.reader, search->check.before, &message, &why)) {
		return false;
	}
	ac_schema_describe(&message, &why, &search->text);
	pr_buffer_printf(&search->text, ", so it cannot read the pending %s %s of %s",
		listings[search->listing].noun, item->name, item->entity);
	search_advise(search, &message, &why);
	if (search->check.language != NULL) {
		pr_buffer_printf(&search->text, " %s", listings[search->listing].cure);
	}
	return true;
}

static void search_listed(struct ac_call *call)
{
	struct search *search = (struct search *)call;
	Troupe__Timers__Listing *listing =
		sh_node_unpack_reply(call, &troupe__timers__listing__descriptor);
	bool found = false;
	for (size_t i = 0; listing != NULL && !found && i < listing->n_items; i++) {
		found = search_item(search, listing->items[i]);
	}
	if (found) {
		search_end(search, SH_CHECK_FOUND);
	} else if (listing == NULL || listing->n_missed > 0) {
		search_fail(search,
			listing == NULL ? call->out.error : rt_bytes_str(listing->missed[0]->why));
	} else {
		search->listing += !listing->more;
		search_list(search, listing->more ? listing->next : NULL);
	}
	troupe__timers__listing__free_unpacked(listing, NULL);
}

/* ---- events ---- */
static void search_paged(struct ac_call *call);

static void search_page(struct search *search, struct rt_bytes position)
{
	Troupe__ReadFeed read = TROUPE__READ_FEED__INIT;
	read.position = RT_MUST(strndup(rt_bytes_chars(position), position.size));
	read.type = search->declared->name;
	read.limit = search->check.goal == SH_CHECK_MISREAD ? 0 : 1;
	search_call(search, (struct pr_call){.kind = TROUPE__KIND__KIND_FEED}, pr_pack(&read.base),
		search_paged);
	free(read.position);
}

static bool search_event(struct search *search, const struct pr_event *event)
{
	const struct sh_check *check = &search->check;
	const struct ac_message message = {.kind = AC_MESSAGE_EVENT,
		.name = event->manifest,
		.payload = event->payload,
		.version = event->version};
	struct ac_misread why;
	if (check->goal == SH_CHECK_ENCODING) {
		return ac_codec_is_json(event->payload) == (bool)search->declared->protobuf;
	}
	if (check->goal == SH_CHECK_MISREAD) {
		int index = ac_type_event(check->before, event->manifest);
		if (index < 0 || !search->events[index] ||
			!ac_schema_breaks(check->reader, check->before, &message, &why)) {
			return false;
		}
		ac_schema_describe(&message, &why, &search->text);
		pr_buffer_printf(&search->text,
			", so it would misread stored event %" PRIu64 " of ", event->seq);
	}
	pr_buffer_printf(&search->text, "%s/%.*s", search->declared->name, RT_BYTES_ARG(event->id));
	if (check->goal == SH_CHECK_MISREAD) {
		search_advise(search, &message, &why);
	}
	return true;
}

/* Ends a search of the stored events that has timed out before reading them all. Reports a possible
 * incompatibility, since the unread events may hold one. */
static void search_give_up(struct search *search)
{
	const struct sh_check *check = &search->check;
	uint32_t index = 0;
	if (check->goal == SH_CHECK_ANY) {
		pr_buffer_str(
			&search->text, "possibly: there are too many events to rule that out");
		search_end(search, SH_CHECK_FOUND);
		return;
	}
	while (!search->events[index]) {
		index++;
	}
	const Troupe__Work__EventType *event = search->declared->events[index];
	const struct ac_message message = {.kind = AC_MESSAGE_EVENT,
		.name = rt_bytes_str(event->name),
		.version = event->version};
	const struct ac_misread why = {.cause = ac_type_event(check->reader, message.name) < 0
							? AC_MISREAD_NAME
							: AC_MISREAD_TYPE};
	ac_schema_describe(&message, &why, &search->text);
	pr_buffer_str(&search->text,
		", and there are too many events to rule out that it would misread one");
	search_advise(search, &message, &why);
	search_end(search, SH_CHECK_FOUND);
}

static void search_paged(struct ac_call *call)
{
	struct search *search = (struct search *)call;
	struct rt_bytes events = call->out.payload;
	bool encoding = search->check.goal == SH_CHECK_ENCODING, found = false;
	struct pr_page page;
	struct pr_event event;
	if (call->out.code != TROUPE__CODE__CODE_OK || !pr_page_read(events, &page)) {
		search_fail(search, call->out.error);
		return;
	}
	while (!found && pr_page_next(&events, &event) == 1) {
		found = search_event(search, &event);
	}
	if (found) {
		search_end(search, SH_CHECK_FOUND);
	} else if (!page.more || (encoding && page.events > 0)) {
		search_list(search, NULL);
	} else if (!encoding && rt_clock_now_ms() > search->end_ms) {
		search_give_up(search);
	} else {
		search_page(search, page.position);
	}
}

static void search_find_suspects(struct search *search)
{
	const struct sh_check *check = &search->check;
	for (uint32_t i = 0; i < search->declared->n_events; i++) {
		search->events[i] =
			!ac_schema_covers(check->reader, check->before, AC_MESSAGE_EVENT, i);
		search->event_count += search->events[i];
	}
	for (uint32_t i = 0; i < search->declared->n_commands; i++) {
		if (!ac_schema_covers(check->reader, check->before, AC_MESSAGE_COMMAND, i)) {
			search->commands[search->command_count++] =
				search->declared->commands[i]->name;
		}
	}
}

/* ---- fences ---- */
static void search_fence(struct ac_call *call)
{
	struct search *search = (struct search *)call;
	const uint32_t shards = sh_node_shard_count(search->node);
	const char *type = search->declared->name;
	uint8_t mark[8];
	if (call->out.code == TROUPE__CODE__CODE_CONFLICT) {
		search_end(search, SH_CHECK_FOUND);
	} else if (call->out.code != TROUPE__CODE__CODE_OK) {
		search_fail(search, call->out.error);
	} else if (search->fenced == shards) {
		search_end(search, SH_CHECK_CLEAN);
	} else {
		uint32_t id = 0;
		do {
			snprintf(search->pid, sizeof(search->pid), "%s|%u", type, id++);
		} while (sh_shard_of(rt_bytes_str(search->pid), shards) != search->fenced);
		search->fenced++;
		ps_put_u64(mark, search->check.mark);
		const struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND,
			.type = rt_bytes_str(type),
			.id = rt_bytes_str(search->pid + strlen(type) + 1),
			.name = rt_bytes_str(AC_EXAMPLE_FENCE),
			.by = rt_bytes_str(AC_CATALOG_TYPE)};
		search_call(
			search, in, rt_bytes_dup(rt_bytes_of(mark, sizeof(mark))), search_fence);
	}
}

void sh_release_check(struct sh_node *node, const struct sh_check *check)
{
	struct search *search = RT_MUST(aligned_alloc(_Alignof(struct search), sizeof(*search)));
	*search = (struct search){.node = node,
		.check = *check,
		.declared =
			ac_type_declaration(check->before != NULL ? check->before : check->reader),
		.end_ms = rt_clock_now_ms() + SEARCH_MS};
	if (check->goal == SH_CHECK_MISREAD) {
		search_find_suspects(search);
	}
	if (check->goal == SH_CHECK_FENCE) {
		search->call.out.code = TROUPE__CODE__CODE_OK;
		search_fence(&search->call);
	} else if (check->goal != SH_CHECK_MISREAD || search->event_count > 0) {
		search_page(search, rt_bytes_str(""));
	} else {
		search_list(search, NULL);
	}
}
