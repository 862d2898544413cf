/* The catalog (actors/contract/catalog.h) is read and written by errands: each makes one call after
 * the other, and goes on where its answer comes. Many may run; a write expects the entries that it
 * was decided on.
 *
 *   read --> next type that is not entered --> check it (release_check.h) --> read --> write, or reject
 *    ^                                                                                   |
 *    `-----------------------------------------------------------------------------------'
 */
#include <stdio.h>

#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "sharding/node/catalog_rows.h"
#include "sharding/node/node_core.h"
#include "sharding/node/release_check.h"

#define READ_MS     500u   /* clients take a second of silence for a node that is gone */
#define DECLARE_MS  1500u  /* of each call; less than a node that stops waits for it */
#define SLOW_MS     3000u  /* of a check; workers wait 5 s for the answer to a hello */
#define REMEMBER_MS 15000u /* what a slow check has found */
#define TICK_MS     1000u
#define QUIET_TICKS 30u    /* between reads while the meta group's log stays as it is */
#define CHECK_MS    60000u /* then a check is over, or its errand has failed */
#define GONE_TICKS  5u     /* until a program without a worker is no longer the one that is shown */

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
	const struct ac_type *drop; /* is to be dropped */
	const Troupe__Work__Hello *hello;
	struct sh_check check; /* the last one */
	const struct ac_release *checked_against;
	enum sh_check_result result;
	char why[SH_REJECTION_TEXT]; /* unless that is clean */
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

static void errand_say_recoded(struct errand *errand, const char *who)
{
	const Troupe__Work__Type *said = ac_type_declaration(errand->types[0]);
	snprintf(errand->why, sizeof(errand->why),
		"type %s: this program uses %s, but %s %s, and neither reads the other; give the "
		"type another name",
		said->name, said->protobuf ? "protobuf" : "JSON", who,
		said->protobuf ? "JSON" : "protobuf");
}

static void errand_call(
	struct errand *errand, struct pr_call in, void (*done)(struct ac_call *call))
{
	in.type = rt_bytes_str(AC_CATALOG_TYPE);
	in.id = rt_bytes_str(AC_CATALOG_ID);
	ac_call_clear(&errand->call);
	errand->call = (struct ac_call){.in = in,
		.done = done,
		.owner = &errand->node->catalog,
		.deadline_ms =
			rt_clock_now_ms() + (errand->declared != NULL ? DECLARE_MS : READ_MS)};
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
	Troupe__Work__Type declared = *ac_type_declaration(type);
	Troupe__Work__CatalogEntry entry = TROUPE__WORK__CATALOG_ENTRY__INIT;
	entry.time_ms = rt_clock_wall_ms();
	entry.dropped = type == errand->drop;
	declared.catalog = &entry;
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND,
		.name = rt_bytes_str(AC_CATALOG_COMMAND),
		.payload = errand_pack(errand, &declared.base),
		.expected = errand->entries + 1};
	errand_call(errand, in, errand_written);
}

/* ---- the check of a new release ---- */
static bool errand_defines(const struct errand *errand, const char *name)
{
	bool found = errand->hello->n_defined == 0;
	for (size_t i = 0; !found && i < errand->hello->n_defined; i++) {
		found = strcmp(errand->hello->defined[i], name) == 0;
	}
	return found;
}

/* A type that the program no longer defines, from the same file and with no other events than the
 * new one: its class was probably renamed. NULL: there is none. */
static const struct ac_type *errand_former_name(
	const struct errand *errand, const struct ac_type *type)
{
	const struct ac_registry *registry = errand->node->registry;
	const char *source = ac_type_declaration(type)->source;
	for (uint32_t i = 0; source[0] != '\0' && i < ac_registry_published_count(registry); i++) {
		const char *name = ac_type_aggregate(ac_registry_published_at(registry, i))->name;
		const struct ac_release *release = ac_release_current(registry, rt_bytes_str(name));
		const Troupe__Work__Type *other =
			release != NULL ? ac_type_declaration(release->type) : NULL;
		bool alike = other != NULL && other->n_events > 0 &&
			     strcmp(other->source, source) == 0 && !errand_defines(errand, name);
		for (size_t k = 0; alike && k < other->n_events; k++) {
			alike = ac_type_event(type, rt_bytes_str(other->events[k]->name)) >= 0;
		}
		if (alike) {
			return release->type;
		}
	}
	return NULL;
}

/* Any thread. */
static void errand_checked(void *arg, enum sh_check_result result, const char *text)
{
	struct errand *errand = arg;
	const char *name = ac_type_aggregate(errand->check.reader)->name;
	errand->result = result;
	if (result == SH_CHECK_FAILED) {
		snprintf(errand->why, sizeof(errand->why),
			"type %s cannot be checked against what is stored now: %s", name, text);
	} else if (errand->check.goal == SH_CHECK_ENCODING) {
		errand_say_recoded(errand, "its stored events are");
	} else if (errand->check.goal == SH_CHECK_ANY) {
		const char *former = ac_type_aggregate(errand->check.before)->name;
		snprintf(errand->why, sizeof(errand->why),
			"type %s looks like %s under a new name, and would begin without its "
			"events (%s). To keep "
			"them write name=\"%s\" among the bases of the class; for a new type run: "
			"troupe release "
			"drop %s --force",
			name, former, text, former, former);
	} else {
		snprintf(errand->why, sizeof(errand->why), "type %s: this release %s", name, text);
	}
	errand_read(errand);
}

/* before NULL: the type is the first of its name and encoding. False: nothing has to be checked. */
static bool errand_check(struct errand *errand, const struct ac_type *before)
{
	const struct ac_type *type = errand->types[0];
	struct sh_slow_check *slow = &errand->node->catalog.check;
	struct sh_check check = {.reader = type,
		.language = errand->hello->language,
		.done = errand_checked,
		.arg = errand};
	if (before != NULL) {
		check.before = before;
	} else if (ac_registry_has_events(
			   errand->node->registry, rt_bytes_str(ac_type_aggregate(type)->name))) {
		check.goal = SH_CHECK_ENCODING;
	} else {
		check.goal = SH_CHECK_ANY;
		check.before = errand_former_name(errand, type);
	}
	if (check.goal == SH_CHECK_ANY && check.before == NULL) {
		return false;
	}
	if (slow->type == NULL) {
		*slow = (struct sh_slow_check){.type = type, .since_ms = rt_clock_now_ms()};
	}
	errand->check = check;
	sh_release_check(errand->node, &check);
	return true;
}

/* On the catalog's worker, after each read. */
static void errand_remember(struct errand *errand)
{
	struct sh_slow_check *slow = &errand->node->catalog.check;
	uint64_t now_ms = rt_clock_now_ms();
	if (slow->type != NULL && slow->type == errand->check.reader && !slow->rejected) {
		slow->rejected =
			errand->result == SH_CHECK_FOUND && now_ms > slow->since_ms + SLOW_MS;
		slow->type = slow->rejected ? slow->type : NULL;
		slow->since_ms = now_ms;
		memcpy(slow->why, errand->why, sizeof(slow->why));
	} else if (now_ms > slow->since_ms + (slow->rejected ? REMEMBER_MS : CHECK_MS)) {
		*slow = (struct sh_slow_check){0};
	}
}

/* After a rollback the release that is shown has written beside the newest one, which may not read
 * that. False: it was checked, or is the newest one. */
static bool errand_check_shown(struct errand *errand, const struct ac_release *current)
{
	const struct ac_type *shown = ac_registry_known(
		errand->node->registry, rt_bytes_str(ac_type_aggregate(errand->types[0])->name));
	const struct ac_release *release = shown != NULL ? ac_release_of(shown) : NULL;
	if (current == NULL || errand->check.before != current->type || release == NULL ||
		release == current || release->dropped ||
		ac_type_declaration(shown)->protobuf !=
			ac_type_declaration(current->type)->protobuf) {
		return false;
	}
	return errand_check(errand, shown);
}

/* False: nothing has to be checked. */
static bool errand_check_current(
	struct errand *errand, const struct ac_release *current, enum ac_catalog_standing standing)
{
	bool follows = standing == AC_CATALOG_CHANGED && current != NULL &&
		       ac_type_declaration(current->type)->protobuf ==
			       ac_type_declaration(errand->types[0])->protobuf;
	errand->checked_against = current;
	return errand_check(errand, follows ? current->type : NULL);
}

/* The first type is not entered yet. */
static void errand_admit(struct errand *errand, enum ac_catalog_standing standing)
{
	const struct ac_type *type = errand->types[0];
	const struct sh_slow_check *slow = &errand->node->catalog.check;
	const struct ac_release *current = ac_release_current(
		errand->node->registry, rt_bytes_str(ac_type_aggregate(type)->name));
	bool checked = errand->check.reader == type && errand->checked_against == current;
	if (checked && errand->result != SH_CHECK_CLEAN) {
		errand_end(errand,
			errand->result == SH_CHECK_FOUND ? TROUPE__CODE__CODE_BAD_REQUEST
							 : TROUPE__CODE__CODE_UNAVAILABLE,
			errand->why);
	} else if (!checked && slow->type == type && slow->rejected) {
		errand_end(errand, TROUPE__CODE__CODE_BAD_REQUEST, slow->why);
	} else if (!checked && slow->type == type && rt_clock_now_ms() > slow->since_ms + SLOW_MS) {
		errand_end(errand, TROUPE__CODE__CODE_UNAVAILABLE,
			"this release is being checked against the stored events");
	} else if (checked ? !errand_check_shown(errand, current)
			   : !errand_check_current(errand, current, standing)) {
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
	} else if (present_of(errand->node, type).recoded) {
		errand_say_recoded(errand, "a worker that is connected uses");
		errand_end(errand, TROUPE__CODE__CODE_BAD_REQUEST, errand->why);
	} else {
		errand_admit(errand, standing);
	}
}

static bool errand_is_entered(struct errand *errand, const struct ac_type *type, bool or_shown)
{
	enum ac_catalog_standing standing =
		ac_catalog_standing_of(errand->node->registry, type, &errand->entries);
	return standing == AC_CATALOG_ENTERED || (or_shown && standing == AC_CATALOG_SHOWN);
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
	errand_remember(errand);
	if (again) {
		errand_read(errand);
	} else if (errand->drop != NULL && errand_is_entered(errand, errand->drop, true)) {
		errand_write(errand, errand->drop);
	} else if (errand->show != NULL && errand_is_entered(errand, errand->show, false)) {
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

void sh_catalog_declare(struct sh_node *node, const Troupe__Work__Hello *hello,
	const struct ac_type *const *types, void (*done)(void *arg, uint32_t code, const char *why),
	void *arg)
{
	struct errand errand = {.node = node,
		.hello = hello,
		.types = types,
		.count = hello->n_types,
		.declared = done,
		.arg = arg};
	if (errand_advance(&errand) == AC_CATALOG_SHOWN) {
		done(arg, TROUPE__CODE__CODE_OK, "");
	} else {
		errand_read(errand_new(errand));
	}
}

void sh_catalog_drop(struct sh_node *node, const struct ac_type *type,
	void (*done)(void *arg, uint32_t code, const char *why), void *arg)
{
	errand_read(errand_new(
		(struct errand){.node = node, .drop = type, .declared = done, .arg = arg}));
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
