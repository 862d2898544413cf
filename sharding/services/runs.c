/*
 * runs.c - serves the query Runs of runs.proto for all shards.
 *
 * The listing goes through the process managers by name, and through the shards of each by number.
 * A page is filled in rounds. A round asks all remaining shards of one process manager at once, and
 * takes their pages in order while they fit. The cursor is "PROCESS/SHARD/AFTER", where AFTER is
 * that shard's own cursor. PROCESS has '|', which no name contains, for each '/' of the name. The
 * runs within a page are sorted by age.
 *
 * Threads: the thread that receives the last response of a round continues the listing.
 */
#include <stdio.h>

#include "actors/call/operations.h"
#include "actors/entity/reply.h"
#include "actors/system/consumer_table.h"
#include "actors/system/run_rows.h"
#include "proto/pack.h"
#include "proto/runs.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/arena.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "runtime/base/text.h"
#include "sharding/node/node_core.h"

/* Timeout of one round of parallel calls to the shards. A listing also starts no new round once it
 * has run this long. */
#define PATIENCE_MS 3000u
#define ROUNDS_MAX  64u
#define LIMIT_USUAL 100u
#define LIMIT_MAX   1000u
/* size limit of a page of runs; as JSON it is several times as large */
#define PAGE_BYTES  (128u * 1024u)

struct listing {
	/* The call that reads the registry of consumers. It must be first, because its address is
	 * cast to this struct. */
	struct ac_call registry;
	struct sh_node *node;
	struct ac_call *call;
	Troupe__Runs__Ask *ask;
	struct rt_arena arena; /* holds the names, the cursor and the runs */
	uint64_t end_ms;
	uint32_t rounds;

	char **names; /* sorted process manager names; a single "" lists all runs of an entity */
	size_t name_count;
	uint32_t first_shard, end_shard;
	/* The cursor. `name` is an index of `names`, and equals name_count at the end. */
	size_t name;
	uint32_t shard;
	char *after;

	Troupe__Runs__Listing page;
	size_t bytes;
	bool full;
	bool answered; /* some shard has listed its runs */

	struct sh_fanout round;
};

static void listing_continue(struct listing *listing);

static char *listing_keep_text(struct listing *listing, const char *text, size_t size)
{
	return RT_MUST(rt_arena_copy(&listing->arena, text, size));
}

static void *listing_unpack(struct listing *listing, const ProtobufCMessageDescriptor *descriptor,
	struct rt_bytes bytes)
{
	ProtobufCAllocator allocator = {rt_arena_alloc_for, rt_arena_free_for, &listing->arena};
	return pr_validate_unpack_large(descriptor, &allocator, bytes);
}

/* Completes the call, whose response is already set, and frees the listing. */
static void listing_end(struct listing *listing)
{
	troupe__runs__ask__free_unpacked(listing->ask, NULL);
	rt_arena_done(&listing->arena);
	free(listing->page.runs);
	free(listing->page.missed);
	sh_node_answered(listing->node, listing->call);
	free(listing);
}

static int listing_compare_runs(const void *left, const void *right)
{
	const Troupe__Runs__Run *a = *(Troupe__Runs__Run *const *)left;
	const Troupe__Runs__Run *b = *(Troupe__Runs__Run *const *)right;
	const uint64_t keys[][2] = {{a->time_ms, b->time_ms}, {a->shard, b->shard},
		{a->offset, b->offset}, {a->index, b->index}};
	for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
		if (keys[i][0] != keys[i][1]) {
			return keys[i][0] < keys[i][1] ? -1 : 1;
		}
	}
	return strcmp(a->process, b->process);
}

static void listing_replace(char *text, size_t size, char from, char to)
{
	for (size_t i = 0; i < size; i++) {
		text[i] = (char)(text[i] == from ? to : text[i]);
	}
}

static void listing_respond(struct listing *listing)
{
	Troupe__Runs__Listing *page = &listing->page;
	char *next = NULL;
	if (listing->name < listing->name_count) {
		const char *name = listing->names[listing->name];
		page->next = next =
			rt_text_format("%s/%u/%s", name, listing->shard, listing->after);
		listing_replace(next, strlen(name), '/', '|');
	}
	qsort(page->runs, page->n_runs, sizeof(Troupe__Runs__Run *), listing_compare_runs);
	ac_reply_message(listing->call, &page->base);
	free(next);
	listing_end(listing);
}

/* ---- rounds ---- */

static void listing_next_shard(struct listing *listing)
{
	listing->after = listing_keep_text(listing, "", 0);
	if (++listing->shard == listing->end_shard) {
		listing->shard = listing->first_shard;
		listing->name++;
	}
}

static void listing_miss(struct listing *listing, const struct pr_answer *out)
{
	char text[400];
	const struct rt_bytes why = out->error.size > 0 ? rt_text_truncate(out->error, 300)
							: rt_bytes_str("its response is malformed");
	snprintf(text, sizeof(text), "shard %u: %.*s", listing->shard, RT_BYTES_ARG(why));
	for (size_t i = 0; i < listing->page.n_missed; i++) {
		if (strncmp(listing->page.missed[i], text, strcspn(text, ":") + 1) == 0) {
			return;
		}
	}
	listing->page.missed[listing->page.n_missed++] =
		listing_keep_text(listing, text, strlen(text));
}

/* Adds the runs in the response `out`, from the shard at the listing's cursor, to the page if they
 * fit. Returns true if the cursor has moved on to the next shard. Several shards are asked at once.
 * The first is asked for no more runs than fit, so its runs can exceed only the page's byte limit,
 * not its count. */
static bool listing_take(struct listing *listing, const struct pr_answer *out)
{
	Troupe__Runs__Listing *page = &listing->page;
	const Troupe__Runs__Listing *taken =
		out->code == TROUPE__CODE__CODE_OK
			? listing_unpack(listing, &troupe__runs__listing__descriptor, out->payload)
			: NULL;
	if (taken == NULL) {
		listing_miss(listing, out);
		listing_next_shard(listing);
		return true;
	}
	listing->answered = true;
	listing->full = page->n_runs > 0 && listing->bytes + out->payload.size > PAGE_BYTES;
	if (listing->full || page->n_runs + taken->n_runs > listing->ask->limit) {
		return false;
	}
	for (size_t i = 0; i < taken->n_runs; i++) {
		page->runs[page->n_runs++] = taken->runs[i];
	}
	listing->bytes += out->payload.size;
	listing->full = page->n_runs == listing->ask->limit;
	if (taken->next[0] != '\0') {
		listing->after = taken->next;
		return false;
	}
	listing_next_shard(listing);
	return true;
}

/* Fails the call, and returns true, if a shard has rejected the request or no shard responds. */
static bool listing_has_failed(struct listing *listing)
{
	const struct pr_answer *first = &listing->round.parts[0].call.out;
	const bool rejected = first->code == TROUPE__CODE__CODE_BAD_REQUEST;
	if (!rejected && (listing->answered || listing->page.n_missed <
						       listing->end_shard - listing->first_shard)) {
		return false;
	}
	ac_call_fail_retry(listing->call,
		first->code != TROUPE__CODE__CODE_OK ? first->code : TROUPE__CODE__CODE_INTERNAL,
		first->retry_after_ms, "%.*s", RT_BYTES_ARG(first->error));
	return true;
}

static void listing_round_answered(struct sh_fanout *round)
{
	struct listing *listing = RT_CONTAINER(round, struct listing, round);
	for (uint32_t i = 0; i < round->count && listing_take(listing, &round->parts[i].call.out);
		i++) {
	}
	const bool failed = listing_has_failed(listing);
	sh_fanout_done(round);
	if (failed) {
		listing_end(listing);
	} else {
		listing_continue(listing);
	}
}

/* Asks all remaining shards of the current process manager, or responds. If the cursor is in the
 * middle of a shard's runs, only that shard is asked. */
static void listing_continue(struct listing *listing)
{
	const uint64_t now_ms = rt_clock_now_ms();
	if (listing->full || listing->name == listing->name_count ||
		listing->page.n_runs == listing->ask->limit || listing->rounds++ == ROUNDS_MAX ||
		now_ms >= listing->end_ms) {
		listing_respond(listing);
		return;
	}
	Troupe__Runs__Ask ask = *listing->ask;
	ask.process = listing->names[listing->name];
	ask.after = listing->after;
	ask.limit -= (uint32_t)listing->page.n_runs;
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_QUERY,
		.type = listing->call->in.type,
		.name = listing->call->in.name,
		.payload = pr_pack(&ask.base),
		/* Pass on the token's name and permissions (in `position`, see runs.h), which the
		 * shard checks against each run's entity. */
		.by = listing->call->in.by,
		.position = listing->call->in.position,
		.trace.maker = PR_TRACE_NODE};
	listing->round = (struct sh_fanout){.first = listing->shard,
		.count = ask.after[0] != '\0' ? 1 : listing->end_shard - listing->shard,
		.done = listing_round_answered};
	sh_fanout_send(&listing->round, listing->node, in, now_ms + PATIENCE_MS);
}

/* ---- the beginning ---- */

/* Once the process managers' names are known, sets the cursor from the request's field `after`, and
 * sends the first calls to the shards. If the cursor's process manager has been removed meanwhile,
 * the listing continues with the next one. */
static void listing_begin(struct listing *listing)
{
	char *text = listing->ask->after, *slash = strchr(text, '/'), *end = NULL;
	const unsigned long shard = slash != NULL ? strtoul(slash + 1, &end, 10) : 0;
	listing->shard = listing->first_shard;
	listing->after = listing_keep_text(listing, "", 0);
	listing->end_ms = rt_clock_now_ms() + PATIENCE_MS;
	if (text[0] != '\0') {
		if (slash == NULL || *end != '/' || shard < listing->first_shard ||
			shard >= listing->end_shard) {
			ac_call_fail(listing->call, TROUPE__CODE__CODE_BAD_REQUEST,
				"field after: expected `next` of the previous page");
			listing_end(listing);
			return;
		}
		*slash = '\0';
		listing_replace(text, strlen(text), '|', '/');
		while (listing->name < listing->name_count &&
			strcmp(listing->names[listing->name], text) < 0) {
			listing->name++;
		}
		if (listing->name < listing->name_count &&
			strcmp(listing->names[listing->name], text) == 0) {
			listing->shard = (uint32_t)shard;
			listing->after = end + 1;
		}
	}
	listing_continue(listing);
}

static int listing_compare_names(const void *left, const void *right)
{
	return strcmp(*(char *const *)left, *(char *const *)right);
}

/* Removes duplicates from the sorted names. A process manager that has moved from workers into the
 * nodes appears twice while its workers' registration remains. */
static void listing_drop_repeated_names(struct listing *listing)
{
	size_t kept = 0;
	for (size_t i = 0; i < listing->name_count; i++) {
		if (kept == 0 || strcmp(listing->names[kept - 1], listing->names[i]) != 0) {
			listing->names[kept++] = listing->names[i];
		}
	}
	listing->name_count = kept;
}

static void listing_registry_answered(struct ac_call *call)
{
	struct listing *listing = (struct listing *)call;
	const struct pr_answer *out = &call->out;
	const Troupe__Consumer__Table *table =
		out->code == TROUPE__CODE__CODE_OK || out->code == TROUPE__CODE__CODE_NOT_FOUND
			? listing_unpack(
				  listing, &troupe__consumer__table__descriptor, out->payload)
			: NULL;
	if (table == NULL) {
		ac_call_fail_retry(listing->call, TROUPE__CODE__CODE_UNAVAILABLE,
			out->retry_after_ms, "cannot read the list of process managers: %.*s",
			RT_BYTES_ARG(out->error));
		ac_call_clear(call);
		listing_end(listing);
		return;
	}
	ac_call_clear(call);
	const struct ac_registry *registry = listing->node->registry;
	uint32_t own = 0;
	while (ac_process_at(registry, own) != NULL) {
		own++;
	}
	listing->names = RT_MUST(
		rt_arena_alloc(&listing->arena, (table->n_rows + own + 1) * sizeof(char *)));
	while (own-- > 0) {
		const struct troupe_process *process = ac_process_at(registry, own);
		if (ac_process_has_runs(registry, process)) {
			listing->names[listing->name_count++] = (char *)(uintptr_t)process->name;
		}
	}
	for (size_t i = 0; i < table->n_rows; i++) {
		const ProtobufCBinaryData *value = &table->rows[i]->value;
		const Troupe__Consumer__Registration *entry =
			listing_unpack(listing, &troupe__consumer__registration__descriptor,
				rt_bytes_of(value->data, value->len));
		if (entry != NULL && !entry->projection && entry->n_releases > 0) {
			listing->names[listing->name_count++] = entry->name;
		}
	}
	qsort(listing->names, listing->name_count, sizeof(char *), listing_compare_names);
	listing_drop_repeated_names(listing);
	listing_begin(listing);
}

static void listing_read_registry(struct listing *listing)
{
	listing->registry = (struct ac_call){.in = {.kind = TROUPE__KIND__KIND_QUERY,
						     .type = rt_bytes_str(AC_CONSUMER_TABLE_TYPE),
						     .id = rt_bytes_str(AC_CONSUMER_REGISTRY_ID),
						     .name = rt_bytes_str("Rows"),
						     .trace.maker = PR_TRACE_NODE},
		.deadline_ms = rt_clock_now_ms() + PATIENCE_MS,
		.done = listing_registry_answered};
	sh_node_submit(listing->node, &listing->registry);
}

/* Returns an error text if a field that this file uses is invalid, or else NULL. The shards check
 * the other fields. */
static const char *listing_check_ask(const Troupe__Runs__Ask *ask)
{
	if (ask->limit > LIMIT_MAX) {
		return "field limit: expected a number up to 1000";
	}
	if (ask->process[0] != '\0' && !ac_id_is_good(rt_bytes_str(ask->process))) {
		return "field process: expected the name of a process manager";
	}
	if ((ask->type[0] != '\0' || ask->id[0] != '\0') &&
		(ask->type[0] == '\0' || strlen(ask->type) > PR_TYPE_MAX ||
			!ac_id_is_good(rt_bytes_str(ask->id)))) {
		return "field id: expected the type and the id of an entity";
	}
	return NULL;
}

/* Parses and validates the query. Returns NULL, and fails the call, if it cannot be served. */
static Troupe__Runs__Ask *listing_read_ask(const struct sh_node *node, struct ac_call *call)
{
	if (call->operation != AC_OP_RUNS_LIST) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field id: expected a shard from 0 to %u; only the query Runs takes "
			"\"" AC_RUNS_ALL "\"",
			node->shard_count - 1);
		return NULL;
	}
	Troupe__Runs__Ask *ask = ac_payload_unpack(call, &troupe__runs__ask__descriptor);
	if (ask == NULL) {
		return NULL;
	}
	const char *wrong = listing_check_ask(ask);
	if (wrong != NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "%s", wrong);
		troupe__runs__ask__free_unpacked(ask, NULL);
		return NULL;
	}
	ask->limit = ask->limit != 0 ? ask->limit : LIMIT_USUAL;
	return ask;
}

void sh_node_answer_runs(struct sh_node *node, struct ac_call *call)
{
	Troupe__Runs__Ask *ask = listing_read_ask(node, call);
	if (ask == NULL) {
		sh_node_answered(node, call);
		return;
	}
	struct listing *listing =
		RT_MUST(aligned_alloc(_Alignof(struct listing), sizeof(*listing)));
	*listing = (struct listing){.node = node,
		.call = call,
		.ask = ask,
		.end_shard = node->shard_count,
		.page = TROUPE__RUNS__LISTING__INIT};
	rt_arena_init(&listing->arena, 0, 0);
	listing->page.runs = RT_MUST(calloc(ask->limit, sizeof(Troupe__Runs__Run *)));
	listing->page.missed = RT_MUST(calloc(node->shard_count, sizeof(char *)));
	if (ask->id[0] != '\0') {
		listing->first_shard = sh_region_shard_of(rt_bytes_str(ask->type),
					       rt_bytes_str(ask->id), node->shard_count) %
				       node->shard_count;
		listing->end_shard = listing->first_shard + 1;
	}
	if (ask->id[0] == '\0' && ask->process[0] == '\0') {
		listing_read_registry(listing);
		return;
	}
	listing->names = &ask->process;
	listing->name_count = 1;
	listing_begin(listing);
}
