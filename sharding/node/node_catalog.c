/* The catalog (actors/contract/catalog.h) is read and written by errands: each makes one call after
 * the other, and goes on where its answer comes. Many may run; a write expects the entries that it
 * was decided on.
 *
 *   read --> next type that is not entered --> write --> read ...
 *                 `-- may have events in another encoding --> search the feed --> write, or refuse
 */
#include <stdio.h>

#include "proto/event_page.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "sharding/node/catalog_rows.h"
#include "sharding/node/node_core.h"

#define READ_MS     500u  /* clients take a second of silence for a node that is gone */
#define DECLARE_MS  1500u /* of each call; less than a node that stops waits for it */
#define TICK_MS     1000u
#define QUIET_TICKS 30u /* between reads while the meta group's log stays as it is */
#define GONE_TICKS  5u  /* until a program without a worker is no longer the one that is shown */

struct errand {
	struct ac_call call; /* first */
	struct sh_node *node;
	struct ac_catalog_read read;
	uint8_t *payload;
	bool stale;
	const struct ac_type *const *types; /* that are left to declare */
	size_t count;
	uint64_t entries;           /* of the catalog when the first of them was looked at */
	const struct ac_type *show; /* is to be entered again */
	void (*declared)(void *arg, uint32_t code, const char *why);
	void (*fresh)(void *arg, bool sure);
	void *arg;
};

static void errand_read(struct errand *errand);

static struct rt_worker *node_catalog_worker(struct sh_node *node)
{
	return rt_system_worker(node->system, node->shard_count % node->worker_count);
}

/* ---- the workers of a type that are connected here ---- */
struct present {
	const struct ac_type *type;
	const struct ac_type *other; /* another declaration of its name */
	bool same, recoded;
};

static bool present_note(void *arg, const struct ac_type *type)
{
	struct present *present = arg;
	if (type == present->type) {
		present->same = true;
	} else if (ac_type_declaration(type)->protobuf !=
		   ac_type_declaration(present->type)->protobuf) {
		present->recoded = true;
	} else {
		present->other = type;
	}
	return false;
}

static struct present present_of(struct sh_node *node, const struct ac_type *type)
{
	struct present present = {.type = type};
	(void)ac_sessions_choose(node->sessions, rt_bytes_str(ac_type_aggregate(type)->name),
		present_note, &present);
	return present;
}

/* ---- errands ---- */
static struct errand *errand_new(struct errand errand)
{
	return memcpy(RT_MUST(malloc(sizeof(errand))), &errand, sizeof(errand));
}

static void errand_end(struct errand *errand, uint32_t code, const char *why)
{
	if (errand->declared != NULL) {
		errand->declared(errand->arg, code, why);
	} else if (errand->fresh != NULL) {
		/* A release without a catalog leads the meta group: nothing is declared meanwhile. */
		errand->fresh(
			errand->arg, code == TROUPE__CODE__CODE_OK ||
					     errand->call.out.code == TROUPE__CODE__CODE_NOT_FOUND);
	}
	ac_call_clear(&errand->call);
	free(errand->payload);
	free(errand);
}

static void errand_fail(struct errand *errand)
{
	const struct pr_answer *out = &errand->call.out;
	struct rt_bytes error =
		out->code == TROUPE__CODE__CODE_NOT_FOUND
			? rt_bytes_str("the coordinator is of a release without workers")
			: out->error;
	char why[RT_ERRINFO_TEXT];
	snprintf(why, sizeof(why), "the cluster cannot take note of the types now: %.*s",
		(int)error.size, error.size > 0 ? (const char *)error.data : "");
	errand_end(errand, TROUPE__CODE__CODE_UNAVAILABLE, why);
}

static void errand_refuse(struct errand *errand, const char *who)
{
	const Troupe__Work__Type *said = ac_type_declaration(errand->types[0]);
	char why[RT_ERRINFO_TEXT];
	snprintf(why, sizeof(why),
		"type %s: this program uses %s, but %s %s, and neither reads the other; give the "
		"type another name",
		said->name, said->protobuf ? "protobuf" : "JSON", who,
		said->protobuf ? "JSON" : "protobuf");
	errand_end(errand, TROUPE__CODE__CODE_BAD_REQUEST, why);
}

static void errand_call(
	struct errand *errand, struct pr_call in, void (*done)(struct ac_call *call))
{
	if (in.kind != TROUPE__KIND__KIND_FEED) {
		in.type = rt_bytes_str(AC_CATALOG_TYPE);
		in.id = rt_bytes_str(AC_CATALOG_ID);
	}
	ac_call_clear(&errand->call);
	errand->call = (struct ac_call){.in = in,
		.done = done,
		.owner = &errand->node->catalog,
		.deadline_ms = rt_clock_now_ms() + (errand->types != NULL ? DECLARE_MS : READ_MS)};
	sh_node_submit(errand->node, &errand->call);
}

static struct rt_bytes errand_pack(struct errand *errand, const ProtobufCMessage *message)
{
	free(errand->payload);
	errand->payload = RT_MUST(malloc(protobuf_c_message_get_packed_size(message)));
	return rt_bytes_of(errand->payload, protobuf_c_message_pack(message, errand->payload));
}

static void errand_written(struct ac_call *call)
{
	struct errand *errand = (struct errand *)call;
	errand->show = NULL;
	if (call->out.code == TROUPE__CODE__CODE_OK ||
		call->out.code == TROUPE__CODE__CODE_CONFLICT) {
		errand_read(errand);
	} else {
		errand_fail(errand);
	}
}

static void errand_write(struct errand *errand, const struct ac_type *type)
{
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND,
		.name = rt_bytes_str(AC_CATALOG_COMMAND),
		.payload = errand_pack(errand, &ac_type_declaration(type)->base),
		.expected = errand->entries + 1};
	errand_call(errand, in, errand_written);
}

static void errand_searched(struct ac_call *call);

/* For the first event of the type. */
static void errand_search(struct errand *errand, struct rt_bytes position)
{
	Troupe__ReadFeed read = TROUPE__READ_FEED__INIT;
	read.position = RT_MUST(
		strndup(position.size > 0 ? (const char *)position.data : "", position.size));
	read.type = ac_type_declaration(errand->types[0])->name;
	read.limit = 1;
	const struct pr_call in = {
		.kind = TROUPE__KIND__KIND_FEED, .payload = errand_pack(errand, &read.base)};
	free(read.position);
	errand_call(errand, in, errand_searched);
}

static void errand_searched(struct ac_call *call)
{
	struct errand *errand = (struct errand *)call;
	const struct ac_type *type = errand->types[0];
	struct rt_bytes events = call->out.payload;
	struct pr_page page;
	struct pr_event event;
	if (call->out.code != TROUPE__CODE__CODE_OK || !pr_page_read(events, &page)) {
		errand_fail(errand);
	} else if (page.events == 0 && page.more) {
		errand_search(errand, page.position);
	} else if (pr_page_next(&events, &event) == 1 &&
		   ac_codec_is_json(event.payload) == (bool)ac_type_declaration(type)->protobuf) {
		errand->node->catalog.refused = type;
		errand_refuse(errand, "its stored events are");
	} else {
		errand_write(errand, type);
	}
}

/* Passes the types that are entered, and says how the next one stands. */
static enum ac_catalog_standing errand_advance(struct errand *errand)
{
	for (; errand->count > 0; errand->count--, errand->types++) {
		enum ac_catalog_standing standing = ac_catalog_standing_of(
			errand->node->registry, errand->types[0], &errand->entries);
		if (standing != AC_CATALOG_SHOWN && standing != AC_CATALOG_ENTERED) {
			return standing;
		}
	}
	return AC_CATALOG_SHOWN;
}

static void errand_declare(struct errand *errand)
{
	const struct ac_registry *registry = errand->node->registry;
	enum ac_catalog_standing standing = errand_advance(errand);
	if (errand->count == 0) {
		errand_end(errand, TROUPE__CODE__CODE_OK, "");
		return;
	}
	const struct ac_type *type = errand->types[0];
	const char *name = ac_type_aggregate(type)->name;
	if (standing == AC_CATALOG_FIRST &&
		ac_registry_published_count(registry) == AC_DECLARED_MAX) {
		char why[128];
		snprintf(why, sizeof(why),
			"type %s: workers have declared %u types, which is the most", name,
			AC_DECLARED_MAX);
		errand_end(errand, TROUPE__CODE__CODE_BAD_REQUEST, why);
	} else if (errand->node->catalog.refused == type) {
		errand_refuse(errand, "its stored events are");
	} else if (present_of(errand->node, type).recoded) {
		errand_refuse(errand, "a worker that is connected uses");
	} else if (standing != AC_CATALOG_CHANGED &&
		   ac_registry_has_events(registry, rt_bytes_str(name))) {
		errand_search(errand, rt_bytes_str(""));
	} else {
		errand_write(errand, type);
	}
}

static void errand_has_read(struct ac_call *call)
{
	struct errand *errand = (struct errand *)call;
	struct sh_node *node = errand->node;
	if (call->out.code != TROUPE__CODE__CODE_OK) {
		errand_fail(errand);
		return;
	}
	struct rt_worker *worker = node_catalog_worker(node);
	bool again = ac_catalog_read_end(
		node->registry, &errand->read, call->out.payload, errand->stale);
	RT_ASSERT(rt_worker_self() == worker); /* that of the call's shard */
	sh_catalog_rows_save(rt_worker_data(worker), node->registry);
	if (again) {
		errand_read(errand);
	} else if (errand->show != NULL && ac_catalog_standing_of(node->registry, errand->show,
						   &errand->entries) == AC_CATALOG_ENTERED) {
		errand_write(errand, errand->show);
	} else {
		errand_declare(errand);
	}
}

static void errand_read(struct errand *errand)
{
	errand->read = ac_catalog_read_begin(errand->node->registry);
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_EVENTS,
		.payload = rt_bytes_of(errand->read.payload, errand->read.size),
		.stale = errand->stale};
	errand_call(errand, in, errand_has_read);
}

void sh_catalog_declare(struct sh_node *node, const struct ac_type *const *types, size_t count,
	void (*done)(void *arg, uint32_t code, const char *why), void *arg)
{
	struct errand errand = {
		.node = node, .types = types, .count = count, .declared = done, .arg = arg};
	if (errand_advance(&errand) == AC_CATALOG_SHOWN) {
		done(arg, TROUPE__CODE__CODE_OK, "");
	} else {
		errand_read(errand_new(errand));
	}
}

void sh_catalog_refresh(void *node, void (*done)(void *arg, bool sure), void *arg)
{
	errand_read(errand_new((struct errand){.node = node, .fresh = done, .arg = arg}));
}

/* ---- calls of the kind TYPES ---- */
struct describing {
	struct sh_node *node;
	struct ac_call *call;
};

static void node_catalog_describe(void *arg, bool sure)
{
	struct describing *describing = arg;
	ac_registry_describe(describing->node->registry, describing->call);
	if (describing->call->out.code == TROUPE__CODE__CODE_NOT_FOUND) {
		ac_call_no_type(describing->call, sure);
	}
	sh_node_answered(describing->node, describing->call);
	free(describing);
}

void sh_catalog_answer_types(struct sh_node *node, struct ac_call *call)
{
	struct describing *describing = RT_MUST(malloc(sizeof(*describing)));
	*describing = (struct describing){node, call};
	sh_catalog_refresh(node, node_catalog_describe, describing);
}

/* ---- once a second ---- */

/* After a deploy was taken back, the program that runs is shown again. Only the coordinator looks
 * at its workers, so that nodes which are reached by different ones do not take turns. */
static void node_catalog_follow_workers(struct sh_node *node, bool coordinates)
{
	for (uint32_t i = 0; i < ac_registry_published_count(node->registry); i++) {
		struct present present = {0};
		uint8_t *gone = &node->catalog.gone_ticks[i];
		if (coordinates) {
			present = present_of(node, ac_registry_published_at(node->registry, i));
		}
		if (present.same || present.other == NULL) {
			*gone = 0;
		} else if (++*gone == GONE_TICKS) {
			*gone = 0;
			errand_read(
				errand_new((struct errand){.node = node, .show = present.other}));
		}
	}
}

/* A replica of the meta group reads its own log, when that has grown; other nodes ask the leader. */
static void node_catalog_tick(struct rt_worker *worker, struct rt_timer *timer)
{
	struct sh_node *node = RT_CONTAINER(timer, struct sh_node, catalog.timer);
	struct sh_catalog *catalog = &node->catalog;
	if (node->closing) {
		return;
	}
	uint64_t committed = node->committed[node->shard_count];
	if (committed == 0 || committed != catalog->committed ||
		++catalog->ticks % QUIET_TICKS == 0) {
		catalog->committed = committed;
		errand_read(errand_new((struct errand){.node = node, .stale = true}));
	}
	node_catalog_follow_workers(
		node, sh_region_serves(rt_worker_data(worker), node->shard_count));
	rt_timer_start(worker, timer, TICK_MS);
}

void sh_catalog_start(struct sh_node *node, struct sh_region *region)
{
	if (sh_region_host(region)->worker == node_catalog_worker(node)) {
		rt_timer_init(&node->catalog.timer, node_catalog_tick);
		rt_timer_start(node_catalog_worker(node), &node->catalog.timer, TICK_MS);
	}
}
