/* status.c - troupe sweep status: shows how far each leader has planned its sweep, and which nodes
 * and projections still have removed data. */
#include <inttypes.h>

#include "cmd/text.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/sweep/sweep.h"

static void sweep_add_plans(const Troupe__Sweeps__Report *report, bool json, struct pr_buffer *out)
{
	for (size_t i = 0; i < report->n_shards; i++) {
		const Troupe__Sweeps__Shard *shard = report->shards[i];
		const char *note = shard->error[0] != '\0' ? shard->error : shard->spared_why;
		if (json) {
			pr_buffer_str(out, i > 0 ? ",{" : "{");
			pr_json_uint(out, "shard", shard->shard);
			pr_json_text(out, "state", shard->state);
			pr_json_uint(out, "percent", shard->percent);
			pr_json_text(out, "problem", note);
			pr_buffer_str(out, "}");
		} else if (note[0] != '\0' || (shard->id != 0 && shard->counts == NULL)) {
			tr_escape_printf(out, "shard %u: %s, %u %%%s%s", shard->shard, shard->state,
				shard->percent, note[0] != '\0' ? ": " : "", note);
			pr_buffer_str(out, "\n");
		}
	}
}

static void sweep_add_projections(const struct tr_options *options, struct pr_buffer *out)
{
	json_t *found = tr_projections_with_data(options, NULL);
	char *text = options->json && found != NULL ? json_dumps(found, JSON_COMPACT) : NULL;
	if (options->json) {
		pr_json_raw(out, "projections", text != NULL ? text : "null");
	}
	for (size_t i = 0; !options->json && i < json_array_size(found); i++) {
		tr_escape_printf(out, "projection %s %s",
			cmd_text_of(json_array_get(found, i), "name"),
			cmd_text_of(json_array_get(found, i), "problem"));
		pr_buffer_str(out, "\n");
	}
	free(text);
	json_decref(found);
}

static void sweep_add_owners(
	const struct tr_options *options, struct troupe_client *client, struct pr_buffer *out)
{
	Troupe__Sweeps__Removals *removals = tr_sweep_removals(options, client);
	const uint64_t owners = removals != NULL ? removals->owners : 0;
	if (options->json) {
		pr_json_uint(out, "owners", owners);
	} else if (owners > 0) {
		pr_buffer_printf(out,
			"the unique values of %" PRIu64 " deleted entities are not released yet; "
			"that needs a worker for their type\n",
			owners);
	}
	troupe__sweeps__removals__free_unpacked(removals, NULL);
}

enum tr_exit tr_sweep_status(const struct tr_options *options)
{
	const struct tr_sweep_call call = {"Status", NULL, &troupe__sweeps__report__descriptor};
	struct troupe_client *client = tr_client_open(options);
	Troupe__Sweeps__Report *report = NULL;
	struct pr_buffer text = {0};
	enum tr_exit code = tr_sweep_call(options, client, &call, (void **)&report);
	if (code != TR_DONE) {
		troupe_client_close(client);
		return code;
	}
	pr_buffer_str(&text, options->json ? "{\"shards\":[" : "");
	sweep_add_plans(report, options->json, &text);
	pr_buffer_str(&text, options->json ? "],\"nodes\":" : "");
	code = tr_replicas_show(options, &text);
	sweep_add_projections(options, &text);
	sweep_add_owners(options, client, &text);
	troupe_client_close(client);
	pr_buffer_str(&text, options->json ? "}\n" : "");
	(void)tr_print_text(&text);
	troupe__sweeps__report__free_unpacked(report, NULL);
	return code;
}
