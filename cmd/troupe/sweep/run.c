/* run.c - troupe sweep and troupe sweep status: starts a sweep, follows the shards' leaders while they
 * plan it, and prints what it removes. */
#include <inttypes.h>
#include <unistd.h>
#include <uv.h>

#include "actors/contract/sweep_calls.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/format.h"
#include "cmd/troupe/sweep/sweep.h"
#include "cmd/troupe/terminal.h"
#include "proto/pack.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define COUNT(field, label)                                    \
	{                                                      \
		offsetof(Troupe__Sweeps__Counts, field), label \
	}
static const struct {
	size_t at;
	const char *label;
} count_lines[] = {COUNT(records, "records removed"), COUNT(events, "events removed"),
	COUNT(bytes, "bytes removed, before compression"),
	COUNT(timers, "ended timers, effects, attempts and schedule runs"),
	COUNT(deleted, "deleted entities whose history goes"),
	COUNT(tombstones, "deleted entities whose id becomes free"),
	COUNT(expired, "entities whose old events go"),
	COUNT(old_events, "events that are older than their retention rule"),
	COUNT(carried, "entities that get the carry command"),
	COUNT(idle, "idle entities that are deleted"),
	COUNT(spared, "entities that are left alone")};
#define COUNT_LINES (sizeof(count_lines) / sizeof(count_lines[0]))

struct sweeping {
	const struct tr_options *options;
	struct troupe_client *client;
	Troupe__Sweeps__Counts counts;
	uint64_t sweeps[TR_SHARDS_MAX]; /* of each shard */
	bool open[TR_SHARDS_MAX];       /* the shard's result is still missing */
	uint32_t shard_count, open_count;
	uint32_t again[TR_SHARDS_MAX], again_count; /* shards that must be started again */
	uint64_t heard_ms;                          /* when all leaders last responded */
	bool partial;
	enum tr_exit code; /* of the shards that have ended */
};

enum tr_exit tr_sweep_call(const struct tr_options *options, struct troupe_client *client,
	const struct tr_sweep_call *call, void **out)
{
	const struct rt_bytes payload =
		call->message != NULL ? pr_pack(call->message) : (struct rt_bytes){0};
	const struct troupe_call sent = {
		.kind = call->message != NULL ? TROUPE_COMMAND : TROUPE_QUERY,
		.type = AC_SWEEPS_TYPE,
		.id = AC_SWEEPS_ALL,
		.name = call->name,
		.payload = payload.data,
		.payload_size = payload.size,
		.expected = -1};
	struct troupe_answer answer;
	enum tr_exit code = TR_UNAVAILABLE;
	if (troupe_client_call(client, &sent, &answer) == TROUPE_NOT_FOUND) {
		tr_terminal_error("the node is older than 0.12.0, and cannot remove data");
	} else {
		code = tr_client_report(
			options, client, &(struct troupe_call){.kind = sent.kind}, &answer);
	}
	*out = code == TR_DONE ? pr_validate_unpack_large(call->response, NULL, tr_payload(&answer))
			       : NULL;
	if (code == TR_REFUSED) {
		tr_terminal_error("%s", answer.error);
	}
	troupe_answer_free(&answer);
	rt_bytes_free(payload);
	return code == TR_DONE && *out == NULL ? tr_client_malformed() : code;
}

static uint64_t *counts_field(Troupe__Sweeps__Counts *counts, size_t line)
{
	return (uint64_t *)(void *)((char *)counts + count_lines[line].at);
}

static void sweeping_take_result(struct sweeping *sweeping, const Troupe__Sweeps__Shard *shard)
{
	sweeping->open[shard->shard] = false;
	sweeping->open_count--;
	sweeping->sweeps[shard->shard] = shard->sweep;
	sweeping->partial = sweeping->partial || shard->partial;
	if (shard->counts == NULL) {
		sweeping->code = TR_FAIL(
			TR_UNAVAILABLE, "shard %u was not swept: %s", shard->shard, shard->error);
		return;
	}
	for (size_t i = 0; i < COUNT_LINES; i++) {
		*counts_field(&sweeping->counts, i) += *counts_field(shard->counts, i);
	}
	if (shard->counts->spared > 0) {
		tr_terminal_error("shard %u leaves %" PRIu64 " entities alone, such as %s",
			shard->shard, shard->counts->spared, shard->spared_why);
		sweeping->code = sweeping->code == TR_DONE ? TR_REFUSED : sweeping->code;
	}
}

static void sweeping_take_report(
	struct sweeping *sweeping, const Troupe__Sweeps__Report *report, uint64_t id)
{
	const bool gives_up =
		rt_clock_now_ms() - sweeping->heard_ms > sweeping->options->timeout_ms;
	bool heard = true;
	uint32_t percent = 0;
	sweeping->again_count = 0;
	for (size_t i = 0; i < report->n_shards; i++) {
		const Troupe__Sweeps__Shard *shard = report->shards[i];
		const bool is_silent = strcmp(shard->state, "unavailable") == 0;
		if (shard->shard >= TR_SHARDS_MAX || !sweeping->open[shard->shard]) {
			continue;
		}
		heard = heard && !is_silent;
		if (ac_sweep_has_ended(shard, id) || (is_silent && gives_up)) {
			sweeping_take_result(sweeping, shard);
		} else if (strcmp(shard->state, "idle") == 0 ||
			   ac_sweep_has_ended(shard, shard->id)) {
			sweeping->again[sweeping->again_count++] = shard->shard;
		} else if (shard->id == id) {
			percent += shard->percent;
		}
	}
	sweeping->heard_ms = heard ? rt_clock_now_ms() : sweeping->heard_ms;
	if (isatty(STDERR_FILENO) == 1 && sweeping->open_count > 0) {
		tr_terminal_progress("planning: %u %%",
			(100 * (sweeping->shard_count - sweeping->open_count) + percent) /
				sweeping->shard_count);
	}
}

/* A Start is audited, so it is repeated only for shards that have lost or not taken it. */
static enum tr_exit sweeping_plan(struct sweeping *sweeping, Troupe__Sweeps__Start start)
{
	for (bool first = true; first || sweeping->open_count > 0; first = false) {
		const bool starts = first || sweeping->again_count > 0;
		const struct tr_sweep_call call = {starts ? "Start" : "Status",
			starts ? &start.base : NULL, &troupe__sweeps__report__descriptor};
		Troupe__Sweeps__Report *report;
		const enum tr_exit code =
			tr_sweep_call(sweeping->options, sweeping->client, &call, (void **)&report);
		if (code != TR_DONE) {
			return code;
		}
		for (size_t i = 0; first && i < report->n_shards; i++) {
			bool *open = &sweeping->open[report->shards[i]->shard % TR_SHARDS_MAX];
			sweeping->shard_count = sweeping->open_count += !*open;
			*open = true;
		}
		sweeping_take_report(sweeping, report, start.id);
		troupe__sweeps__report__free_unpacked(report, NULL);
		start.shards = sweeping->again;
		start.n_shards = sweeping->again_count;
		uv_sleep(sweeping->open_count == 0 ? 0
			 : first                   ? TR_SWEEP_POLL_MS / 10
						   : TR_SWEEP_POLL_MS);
	}
	return TR_DONE;
}

static void sweeping_print(struct sweeping *sweeping, bool dry_run)
{
	struct pr_buffer text = {0};
	const ProtobufCMessageDescriptor *descriptor = &troupe__sweeps__counts__descriptor;
	if (sweeping->options->json) {
		pr_buffer_str(&text, "{");
		pr_json_bool(&text, "dry_run", dry_run);
		pr_json_bool(&text, "partial", sweeping->partial);
		for (unsigned i = 0; i < descriptor->n_fields; i++) {
			const char *field =
				(const char *)&sweeping->counts + descriptor->fields[i].offset;
			pr_json_uint(&text, descriptor->fields[i].name,
				*(const uint64_t *)(const void *)field);
		}
		pr_buffer_str(&text, "}\n");
	}
	for (size_t i = 0; !sweeping->options->json && i < COUNT_LINES; i++) {
		const uint64_t count = *counts_field(&sweeping->counts, i);
		if (i == 0 || count > 0) {
			pr_buffer_printf(&text, "%15s  %s\n", tr_format_integer(count).text,
				count_lines[i].label);
		}
	}
	(void)tr_print_text(&text);
	if (sweeping->partial) {
		tr_terminal_error("a shard has too many entities for one sweep; further sweeps "
				  "take the others");
	}
	if (dry_run) {
		tr_terminal_error("this was a dry run; nothing has changed");
	}
}

enum tr_exit tr_sweep_run(const struct tr_options *options, Troupe__Sweeps__Start *start)
{
	struct sweeping *sweeping = RT_MUST(calloc(1, sizeof(*sweeping)));
	sweeping->options = options;
	sweeping->client = tr_client_open(options);
	sweeping->heard_ms = rt_clock_now_ms();
	start->id = rt_clock_wall_ms() * 1000 + (uint64_t)getpid() % 1000;
	enum tr_exit code = sweeping->client != NULL ? sweeping_plan(sweeping, *start) : TR_USAGE;
	troupe_client_close(sweeping->client);
	if (isatty(STDERR_FILENO) == 1) {
		tr_terminal_clear_progress();
	}
	if (code == TR_DONE) {
		sweeping_print(sweeping, start->dry_run);
		code = start->dry_run ? TR_DONE : tr_replicas_await(options, sweeping->sweeps);
	}
	code = code == TR_DONE ? sweeping->code : code;
	free(sweeping);
	return code;
}

enum tr_exit tr_sweep(const struct tr_options *options)
{
	Troupe__Sweeps__Start start = TROUPE__SWEEPS__START__INIT;
	start.now = options->sweep.now;
	start.dry_run = options->dry_run;
	return tr_sweep_run(options, &start);
}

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

enum tr_exit tr_sweep_status(const struct tr_options *options)
{
	const struct tr_sweep_call call = {"Status", NULL, &troupe__sweeps__report__descriptor};
	struct troupe_client *client = tr_client_open(options);
	Troupe__Sweeps__Report *report = NULL;
	struct pr_buffer text = {0};
	enum tr_exit code =
		client != NULL ? tr_sweep_call(options, client, &call, (void **)&report) : TR_USAGE;
	troupe_client_close(client);
	if (code != TR_DONE) {
		return code;
	}
	pr_buffer_str(&text, options->json ? "{\"shards\":[" : "");
	sweep_add_plans(report, options->json, &text);
	pr_buffer_str(&text, options->json ? "],\"nodes\":" : "");
	code = tr_replicas_show(options, &text);
	pr_buffer_str(&text, options->json ? "}\n" : "");
	(void)tr_print_text(&text);
	troupe__sweeps__report__free_unpacked(report, NULL);
	return code;
}
