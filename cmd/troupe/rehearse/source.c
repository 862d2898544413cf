/* source.c - makes a rehearsal's asynchronous calls to the cluster or the backup's node. */
#include "cmd/troupe/rehearse/source.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include "actors/catalog/catalog.h"
#include "cmd/text.h"
#include "cmd/troupe/terminal.h"
#include "proto/client/relay.h"
#include "proto/status_fields.h"
#include "proto/validate.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"

#define STATUS_EVERY_MS 500u
/* The cluster is busy if it handles more commands than this between two status checks. Even an idle
 * cluster sends a few commands of its own. */
#define BUSY_COMMANDS   10u
#define CATALOG_TRIES   10u

/* ---- calls ---- */
static void source_queue_answer(void *arg, const struct troupe_answer *answer)
{
	struct tr_request *request = arg;
	struct tr_source *source = request->source;
	request->code = answer->code;
	request->answer.size = 0;
	tr_buffer_add(&request->answer,
		answer->code == TROUPE_OK ? tr_payload(answer) : rt_bytes_str(answer->error));
	uv_mutex_lock(&source->mutex);
	bool first = STAILQ_EMPTY(&source->answered);
	STAILQ_INSERT_TAIL(&source->answered, request, next);
	uv_mutex_unlock(&source->mutex);
	if (first) {
		(void)eventfd_write(source->wake, 1);
	}
}

void tr_source_call(
	struct tr_source *source, struct tr_request *request, const struct pr_call *call)
{
	request->source = source;
	request->pending = true;
	pr_client_relay_batched(source->client, call, source_queue_answer, request);
}

void tr_source_step(struct tr_source *source)
{
	struct tr_request_list answered = STAILQ_HEAD_INITIALIZER(answered);
	struct tr_request *request;
	eventfd_t count;
	(void)eventfd_read(source->wake, &count);
	uv_mutex_lock(&source->mutex);
	STAILQ_CONCAT(&answered, &source->answered);
	uv_mutex_unlock(&source->mutex);
	while ((request = STAILQ_FIRST(&answered)) != NULL) {
		STAILQ_REMOVE_HEAD(&answered, next);
		request->pending = false;
		if (request->done != NULL) {
			request->done(request);
		}
	}
	if (!source->status_request.pending &&
		rt_clock_now_ms() - source->status_ms >= STATUS_EVERY_MS) {
		source->status_ms = rt_clock_now_ms();
		tr_source_call(
			source, &source->status_request, &(struct pr_call){.kind = TROUPE_STATUS});
	}
}

/* ---- the status ---- */
static uint64_t status_commands(const json_t *status)
{
	return cmd_sum_of(cmd_status_threads(status), PR_FIELD(commands));
}

static void source_take_status(struct tr_request *request)
{
	struct tr_source *source = RT_CONTAINER(request, struct tr_source, status_request);
	json_t *status =
		json_loadb((const char *)request->answer.data, request->answer.size, 0, NULL);
	uint64_t commands = status_commands(status);
	source->busy = status == NULL || commands - source->commands > BUSY_COMMANDS;
	source->commands = commands;
	json_decref(status);
}

bool tr_source_runs(const struct tr_source *source, const Troupe__AggregateType *type)
{
	const json_t *sessions = json_object_get(source->status, PR_FIELD(sessions));
	for (size_t i = 0; i < json_array_size(sessions); i++) {
		const json_t *types = json_object_get(json_array_get(sessions, i), PR_FIELD(types));
		for (size_t k = 0; k < json_array_size(types); k++) {
			const char *name = json_string_value(json_array_get(types, k));
			if (name != NULL && strcmp(name, type->name) == 0) {
				return true;
			}
		}
	}
	return !type->workers;
}

const Troupe__AggregateType *tr_source_type(const struct tr_source *source, const char *name)
{
	for (size_t i = 0; i < source->types->n_types; i++) {
		if (strcmp(source->types->types[i]->name, name) == 0) {
			return source->types->types[i];
		}
	}
	return NULL;
}

/* ---- opening ---- */
static enum tr_exit source_learn(struct tr_source *source, const struct tr_options *options)
{
	const struct troupe_call status_call = {.kind = TROUPE_STATUS, .expected = -1};
	const struct troupe_call types_call = {.kind = TROUPE_TYPES, .expected = -1};
	struct troupe_answer status = {0}, types = {0};
	enum tr_exit code = tr_client_call(options, source->client, &status_call, &status);
	code = code == TR_DONE ? tr_client_call(options, source->client, &types_call, &types)
			       : code;
	if (code == TR_DONE) {
		source->status = json_loadb(status.payload, status.payload_size, 0, NULL);
		source->shard_count = (uint32_t)json_array_size(
			json_object_get(source->status, PR_FIELD(shards)));
		source->commands = status_commands(source->status);
		source->status_ms = rt_clock_now_ms();
		source->types = pr_validate_unpack(
			&troupe__type_list__descriptor, NULL, tr_payload(&types));
	}
	troupe_answer_free(&status);
	troupe_answer_free(&types);
	if (code == TR_DONE && (source->shard_count == 0 || source->types == NULL)) {
		return TR_FAIL(TR_USAGE, "%s holds no shards; call a node that has the role write",
			options->url);
	}
	for (uint32_t tries = 1;
		code == TR_DONE && !ac_catalog_fetch(source->catalog, source->client); tries++) {
		if (tries == CATALOG_TRIES) {
			code = TR_FAIL(
				TR_UNAVAILABLE, "the cluster's catalog of types cannot be read");
		}
	}
	return code;
}

enum tr_exit tr_source_open(
	struct tr_source *source, const struct tr_options *options, const char *backup_url)
{
	const struct troupe_client_options local = {
		.url = backup_url, .timeout_ms = (uint32_t)options->timeout_ms};
	*source = (struct tr_source){.catalog = ac_registry_new(),
		.wake = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC),
		.status_request.done = source_take_status,
		.busy = backup_url == NULL};
	RT_ASSERT(source->wake >= 0 && uv_mutex_init(&source->mutex) == 0);
	STAILQ_INIT(&source->answered);
	source->client = backup_url == NULL
				 ? tr_client_open(options)
				 : RT_MUST(troupe_client_open_with(
					   &local, &(struct troupe_credentials){"", ""}, NULL, 0));
	return source->client != NULL ? source_learn(source, options) : TR_USAGE;
}

void tr_source_close(struct tr_source *source)
{
	if (source->catalog == NULL) {
		return;
	}
	troupe_client_close(source->client);
	close(source->wake);
	uv_mutex_destroy(&source->mutex);
	json_decref(source->status);
	troupe__type_list__free_unpacked(source->types, NULL);
	ac_registry_free(source->catalog);
	free(source->status_request.answer.data);
}
