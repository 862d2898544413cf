/* delete.c - troupe delete: deletes an entity, and with --now sweeps its shard. */
#include <inttypes.h>
#include <stdio.h>

#include "actors/call/sweep_calls.h"
#include "cmd/text.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/sweep/sweep.h"
#include "cmd/troupe/terminal.h"

static void delete_print(const struct tr_options *options, uint64_t events)
{
	struct pr_buffer line = {0};
	if (options->json) {
		tr_add_json_string(&line, "{\"ok\":true,\"entity\":", options->words[0]);
		pr_json_bool(&line, "dry_run", options->dry_run);
		pr_json_uint(&line, "events", events);
		pr_buffer_str(&line, "}");
	} else {
		pr_buffer_printf(&line, "%s %s deleted after its event %" PRIu64 ".%s",
			options->words[0], options->dry_run ? "would be" : "is", events,
			options->sweep.now || options->dry_run
				? ""
				: " A daily sweep removes its history within two days.");
	}
	(void)tr_print_line(&line);
}

/* Looks the entity up in the list of entities, which needs no worker. If the entity exists, it is
 * the first result for its own id as the prefix. */
static enum tr_exit delete_dry_run(const struct tr_options *options, const struct tr_entity *entity)
{
	struct pr_buffer request = {0};
	struct troupe_answer answer;
	tr_add_json_string(&request, "{\"limit\":1,\"prefix\":", entity->id);
	pr_buffer_str(&request, "}");
	const struct troupe_call call = tr_json_call(
		TROUPE_ENTITIES, entity->type, NULL, NULL, rt_bytes_of(request.data, request.size));
	enum tr_exit code = tr_client_call_once(options, &call, &answer);
	json_t *page = code == TR_DONE ? cmd_json_parse(answer.payload, answer.payload_size) : NULL;
	const json_t *first = json_array_get(json_object_get(page, "entities"), 0);
	if (code == TR_DONE && strcmp(cmd_text_of(first, "id"), entity->id) != 0) {
		code = TR_FAIL(
			TR_USAGE, "%s has no events, or is deleted already", options->words[0]);
	} else if (code == TR_DONE) {
		delete_print(options, cmd_count_of(first, "seq"));
		tr_projections_name_unforgetting(options, entity->type);
	}
	json_decref(page);
	troupe_answer_free(&answer);
	pr_buffer_clear(&request);
	return code;
}

/* Sends the delete command. An entity that is already deleted responds with NOT_FOUND and a
 * sequence number. That counts as success, so that `troupe delete` can be repeated. */
static enum tr_exit delete_send(
	const struct tr_options *options, const struct tr_entity *entity, uint32_t *out_shard)
{
	struct troupe_client *client = tr_client_open(options);
	struct pr_buffer request = {0};
	struct troupe_answer answer;
	if (client == NULL) {
		return TR_USAGE;
	}
	tr_add_json_string(&request, "{\"why\":", options->sweep.why);
	pr_buffer_str(&request, "}");
	const struct troupe_call call = tr_json_call(TROUPE_COMMAND, entity->type, entity->id,
		AC_DELETE_COMMAND, rt_bytes_of(request.data, request.size));
	const int result = troupe_client_call(client, &call, &answer);
	const enum tr_exit code = result == TROUPE_NOT_FOUND && answer.seq > 0
					  ? TR_DONE
					  : tr_client_report(options, &answer);
	if (code == TR_DONE) {
		delete_print(options, answer.seq - 1);
		tr_projections_name_unforgetting(options, entity->type);
	}
	*out_shard = answer.shard;
	troupe_answer_free(&answer);
	pr_buffer_clear(&request);
	troupe_client_close(client);
	return code;
}

enum tr_exit tr_delete(const struct tr_options *options)
{
	Troupe__Sweeps__Start start = TROUPE__SWEEPS__START__INIT;
	struct tr_entity entity;
	uint32_t shard = 0;
	if (!tr_entity_of(options->words[0], &entity)) {
		return TR_USAGE;
	}
	if (options->dry_run) {
		return delete_dry_run(options, &entity);
	}
	if (!tr_sweep_has_reason(options)) {
		return TR_USAGE;
	}
	const enum tr_exit code = delete_send(options, &entity, &shard);
	char pid[2 * PS_PID_MAX];
	snprintf(pid, sizeof(pid), "%s|%s", entity.type, entity.id);
	start.entity = pid;
	start.now = true;
	start.shards = &shard;
	start.n_shards = 1;
	return code == TR_DONE && options->sweep.now ? tr_sweep_run(options, &start) : code;
}
