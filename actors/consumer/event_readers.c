/*
 * event_readers.c - keeps an event from a release of a consumer that would misread it, for example
 * one that lacks a field.
 *
 * Another team's program may ignore new fields on purpose, and must keep running. So an event is
 * held back only if a release of the consumer that reads it is known to exist. That is so if the
 * worker also runs the aggregate, because both are then released together, or if the consumer was
 * rolled back from other declarations. Otherwise the worker gets the event, and a warning.
 */
#include "actors/consumer/consumers_core.h"
#include "actors/contract/sweep_calls.h"
#include "proto/json.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/hash.h"
#include "runtime/base/log.h"

#define READS_MAX   256u
#define IGNORED_MAX 256u /* in the registry; further events count as handled */
#define RETRY_MS    100u

/* ---- declarations ---- */

static uint32_t readers_hash_event(const char *type, struct rt_bytes name)
{
	return (uint32_t)rt_hash_mix(
		rt_hash(type, strlen(type)) * 31 + rt_hash(name.data, name.size));
}

static uint64_t readers_hash_declarations(const Troupe__Consumers__Join *join)
{
	uint64_t sum = 0;
	for (size_t i = 0; i < join->n_reads; i++) {
		sum += rt_hash(join->reads[i]->declaration, strlen(join->reads[i]->declaration));
	}
	return sum;
}

/* The caller frees the result. NULL: `info` says what is wrong. */
static Troupe__Work__Type *readers_parse(
	const Troupe__Consumers__Reads *reads, struct rt_errinfo *info)
{
	struct rt_bytes packed = {0};
	if (pr_json_parse(&troupe__work__type__descriptor, rt_bytes_str(reads->declaration),
		    &packed, info) != RT_OK) {
		return NULL;
	}
	Troupe__Work__Type *type =
		pr_validate_unpack(&troupe__work__type__descriptor, NULL, packed);
	rt_bytes_free(packed);
	if (type == NULL) {
		(void)rt_errinfo_set(info, RT_E_INVAL, "is not a valid Type message");
	}
	return type;
}

bool ac_readers_check(const Troupe__Consumers__Join *join, struct ac_call *call)
{
	if (join->n_reads > READS_MAX) {
		return !ac_consumers_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field reads: has %zu items, but the limit is %u", join->n_reads,
			READS_MAX);
	}
	for (size_t i = 0; i < join->n_reads; i++) {
		struct rt_errinfo info = {0};
		Troupe__Work__Type *type = readers_parse(join->reads[i], &info);
		if (type == NULL) {
			return !ac_consumers_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
				"field reads[%zu].declaration: %s", i, info.text);
		}
		troupe__work__type__free_unpacked(type, NULL);
	}
	return true;
}

void ac_readers_describe(const Troupe__Consumers__Join *join, Troupe__Consumer__Release *release)
{
	size_t cap = 0;
	release->reads = readers_hash_declarations(join);
	for (size_t i = 0; i < join->n_reads; i++) {
		const Troupe__Consumers__Reads *reads = join->reads[i];
		struct rt_errinfo info = {0};
		Troupe__Work__Type *type = RT_MUST(readers_parse(reads, &info));
		for (size_t k = 0; k < reads->n_ignored && release->n_ignored < IGNORED_MAX; k++) {
			RT_ARRAY_GROW(release->ignored, cap, release->n_ignored + 1);
			release->ignored[release->n_ignored++] =
				readers_hash_event(type->name, rt_bytes_str(reads->ignored[k]));
		}
		troupe__work__type__free_unpacked(type, NULL);
	}
}

/* An aggregate that runs in the nodes has no releases to compare with (RT_E_EXISTS). */
void ac_readers_init(struct ac_consumer_session *session)
{
	const Troupe__Consumers__Join *join = session->join;
	session->reads_hash = readers_hash_declarations(join);
	session->readers = RT_MUST(calloc(join->n_reads + 1, sizeof(*session->readers)));
	for (size_t i = 0; i < join->n_reads; i++) {
		struct rt_errinfo info = {0};
		Troupe__Work__Type *type = RT_MUST(readers_parse(join->reads[i], &info));
		rt_err err = ac_registry_hold(session->consumer->host->options.registry, type,
			session->by, &session->readers[i].type, &info);
		if (err != RT_OK && err != RT_E_EXISTS) {
			(void)rt_errinfo_wrap(
				&info, err, "gets events without a check that it can read them");
			ac_consumers_keep_text(&session->warning, rt_bytes_str(info.text));
		}
		troupe__work__type__free_unpacked(type, NULL);
	}
}

void ac_readers_done(struct ac_consumer_session *session)
{
	for (size_t i = 0; i < session->join->n_reads; i++) {
		ac_registry_release(
			session->consumer->host->options.registry, session->readers[i].type);
	}
	free(session->readers);
}

/* ---- the catalog ---- */

static void readers_catalog_answered(void *owner, const struct ac_call *call)
{
	struct ac_consumers *host = owner;
	struct ac_consumer *consumer;
	if (call->out.code != TROUPE__CODE__CODE_OK) {
		host->catalog.retry_ms = ac_consumers_now_ms(host) + RETRY_MS;
		return;
	}
	if (!ac_catalog_read_end(
		    host->options.registry, &host->catalog.read, call->out.payload, false)) {
		host->catalog.known = host->catalog.reading;
	}
	TAILQ_FOREACH (consumer, &host->consumers, in_host) {
		ac_consumer_wake(consumer);
	}
}

/* A release is in the meta group's log before it writes its first event, but the node's copy of the
 * catalog follows that log only once a second. */
bool ac_readers_are_ready(struct ac_consumer *consumer)
{
	struct ac_consumers *host = consumer->host;
	if (host->catalog.known >= consumer->stream.meta_offset) {
		return true;
	}
	if (host->catalog.request == NULL && ac_consumers_now_ms(host) >= host->catalog.retry_ms) {
		host->catalog.reading = host->options.meta_offset(host->options.arg);
		host->catalog.read = ac_catalog_read_begin(host->options.registry);
		const struct pr_call in = {.kind = TROUPE__KIND__KIND_EVENTS,
			.type = rt_bytes_str(AC_CATALOG_TYPE),
			.id = rt_bytes_str(AC_CATALOG_ID),
			.payload =
				rt_bytes_of(host->catalog.read.payload, host->catalog.read.size)};
		ac_request_send(
			&host->port, &host->catalog.request, &in, readers_catalog_answered, host);
	}
	return false;
}

/* ---- events ---- */

static bool readers_are_rolled_back(const struct ac_consumer_session *session)
{
	return ac_claims_newest(session->consumer->entry)->reads != session->reads_hash;
}

/* Has neither this release nor the newest one a function for the event? */
static bool readers_ignore(
	const struct ac_consumer_session *session, size_t index, struct rt_bytes name)
{
	const Troupe__Consumer__Release *newest = ac_claims_newest(session->consumer->entry);
	const Troupe__Consumers__Reads *reads = session->join->reads[index];
	const struct ac_type *type = session->readers[index].type;
	uint32_t hash = readers_hash_event(ac_type_aggregate(type)->name, name);
	bool here = ac_type_event(type, name) < 0, there = false;
	for (size_t i = 0; !here && i < reads->n_ignored; i++) {
		here = rt_bytes_is(name, reads->ignored[i]);
	}
	for (size_t i = 0; here && !there && i < newest->n_ignored; i++) {
		there = newest->ignored[i] == hash;
	}
	return there;
}

static void readers_warn(struct ac_consumer_session *session, const struct ac_message *event,
	const struct ac_fit *fit)
{
	const struct ac_consumer *consumer = session->consumer;
	struct pr_buffer text = {0};
	pr_buffer_str(&text, "this program ");
	ac_schema_describe(event, &fit->why, &text);
	pr_buffer_printf(&text,
		", which release %u of %s writes; if that matters here, update the declaration%s",
		ac_release_number(fit->writer), ac_type_aggregate(fit->writer)->name,
		consumer->entry->projection ? " and raise the version" : "");
	ac_consumers_keep_text(&session->warning, rt_bytes_of(text.data, text.size));
	rt_log(RT_LOG_WARN, "consumer", "%s %s, worker %s: %s", consumer->kind->name,
		consumer->entry->name, session->join->worker, session->warning);
	session->warned = true;
	pr_buffer_clear(&text);
}

static void readers_hold_back(struct ac_consumer_session *session, struct ac_queued_event *pending,
	const struct ac_message *event, const struct ac_fit *fit)
{
	struct pr_buffer text = {0};
	pr_buffer_printf(&text, "worker %.128s ", session->join->worker);
	ac_schema_describe(event, &fit->why, &text);
	pr_buffer_printf(&text, "; start a worker with release %u of %s (troupe release list)",
		ac_release_number(fit->writer), ac_type_aggregate(fit->writer)->name);
	ac_consumers_keep_text(&pending->error, rt_bytes_of(text.data, text.size));
	pr_buffer_clear(&text);
	if (!session->held_back) {
		char label[AC_CONSUMER_LABEL];
		ac_queued_event_label(pending, label);
		pr_buffer_printf(&text, "stops at %u:%llu, %s: %s", pending->event.shard,
			(unsigned long long)pending->event.offset, label, pending->error);
		ac_consumers_keep_text(&session->warning, rt_bytes_of(text.data, text.size));
		pr_buffer_clear(&text);
		session->held_back = true;
	}
}

static bool readers_is_of(const struct ac_event_reader *reader, struct rt_bytes type)
{
	return reader->type != NULL &&
	       rt_bytes_equal(rt_bytes_str(ac_type_aggregate(reader->type)->name), type);
}

bool ac_readers_admit(struct ac_consumer_session *session, struct ac_queued_event *pending)
{
	const Troupe__Consumers__Join *join = session->join;
	size_t index = 0;
	while (index < join->n_reads &&
		!readers_is_of(&session->readers[index], pending->event.type)) {
		index++;
	}
	if (index == join->n_reads || ac_event_is_notice(pending->event.manifest)) {
		return true;
	}
	const struct ac_message event = {.kind = AC_MESSAGE_EVENT,
		.name = pending->event.manifest,
		.payload = pending->event.payload,
		.version = pending->event.version != 0 ? pending->event.version : 1};
	bool strict = join->reads[index]->serves || readers_are_rolled_back(session);
	struct ac_fit fit;
	if ((!strict && session->warned) ||
		ac_event_reader_reads(&session->readers[index],
			session->consumer->host->options.registry, &event, &fit) ||
		readers_ignore(session, index, event.name)) {
		return true;
	}
	fit.why.renamed = NULL; /* That guess is for whoever writes the next release. */
	if (strict) {
		readers_hold_back(session, pending, &event, &fit);
	} else {
		readers_warn(session, &event, &fit);
	}
	return !strict;
}

const char *ac_readers_outdated_type(struct ac_consumer_session *session)
{
	for (size_t i = 0; readers_are_rolled_back(session) && i < session->join->n_reads; i++) {
		struct ac_event_reader *reader = &session->readers[i];
		if (reader->type != NULL && ac_event_reader_may_misread(reader,
						    session->consumer->host->options.registry)) {
			return ac_type_aggregate(reader->type)->name;
		}
	}
	return NULL;
}
