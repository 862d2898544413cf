/* rebuild.c - troupe projection rebuild and take-over: starts the rebuild, and shows its
 * progress. */
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>
#include <uv.h>

#include "cmd/troupe/commands.h"
#include "cmd/troupe/projection/request.h"
#include "cmd/troupe/projection/table.h"
#include "cmd/troupe/terminal.h"
#include "proto/position.h"
#include "runtime/base/assert.h"

#define LOOK_EVERY_MS 250u
#define SAY_EVERY     8u  /* polls between progress lines, without a terminal */
#define SETTLE        40u /* polls to wait for the new generation to appear */
#define BAR           30u
#define INTERRUPTED   130

struct waiting {
	const struct tr_options *options;
	struct troupe_client *client;
	char *args; /* the JSON arguments of all calls */
	bool terminal;
	const char *verb; /* rebuild or take-over */
	uint64_t before;  /* the generation that was live before the rebuild */
	/* for a subscription: its feed position before the rebuild; NULL for a projection */
	char *reached;
	uint32_t looks, ended_looks;
	bool done;
};

/* ---- signals ---- */
static void cli_rebuild_on_leave(int number)
{
	static const char text[] =
		"\ntroupe: the rebuild continues; troupe projection list shows its progress\n";
	(void)number;
	if (write(STDERR_FILENO, text, sizeof(text) - 1) < 0) {
		_Exit(TR_UNAVAILABLE);
	}
	_Exit(INTERRUPTED);
}

static void cli_rebuild_catch_leaving(void)
{
	struct sigaction action = {.sa_handler = cli_rebuild_on_leave};
	sigemptyset(&action.sa_mask);
	sigaction(SIGINT, &action, NULL);
	sigaction(SIGTERM, &action, NULL);
}

/* ---- progress ---- */
/* Returns true if the rebuilt view is live, which normally shows as a higher generation number.
 * Clusters that share a database each have a slot, and each slot numbers its own generations. A
 * take-over moves this cluster's view to slot 0, so for a take-over the slot is checked instead. A
 * projection in workers has no slots. */
static bool cli_rebuild_is_live(const struct waiting *waiting, const struct tr_model_status *model)
{
	if (strcmp(waiting->verb, "take-over") == 0) {
		return model->slot == 0 && strcmp(model->state, "starting") != 0;
	}
	return model->generation > waiting->before;
}

static void cli_rebuild_say(const struct waiting *waiting, const struct tr_rebuild *rebuild)
{
	struct pr_buffer line = {0};
	if (waiting->terminal) {
		tr_projection_bar(rebuild, BAR, &line);
		tr_terminal_progress("%.*s", (int)line.size, line.data);
	} else if (waiting->looks % SAY_EVERY == 0) {
		tr_projection_progress(rebuild, &line);
		tr_terminal_error(
			"%s: %.*s", waiting->options->words[0], (int)line.size, line.data);
	}
	pr_buffer_clear(&line);
}

static enum tr_exit cli_rebuild_ended(
	const struct waiting *waiting, const struct tr_model_status *model)
{
	const char *name = waiting->options->words[0];
	if (waiting->terminal) {
		tr_terminal_clear_progress();
	}
	if (model->rebuild.failed) {
		return TR_FAIL(TR_REFUSED, "%s: the rebuild ended with an error: %s", name,
			model->rebuild.last);
	}
	if (!cli_rebuild_is_live(waiting, model)) {
		return TR_FAIL(TR_REFUSED, "%s: the rebuild was aborted", name);
	}
	return TR_FAIL(TR_DONE, "%s: generation %" PRIu64 " is live", name, model->generation);
}

/* Returns true if the rebuilt subscription is back at, or beyond, its earlier position
 * (waiting->reached) in every shard. Also returns true if that earlier position is unknown. */
static bool cli_rebuild_is_back(const struct waiting *waiting, const struct tr_model_status *model)
{
	const uint32_t count = (uint32_t)model->shard_count;
	uint64_t *before = RT_MUST(calloc(2 * (size_t)count + 1, sizeof(*before)));
	uint64_t *now = before + count;
	const bool has_goal = pr_position_parse(waiting->reached, before, count);
	bool is_back = pr_position_parse(model->position, now, count);
	for (uint32_t i = 0; has_goal && i < count; i++) {
		is_back = is_back && now[i] >= before[i];
	}
	free(before);
	return is_back;
}

/* A subscription has no generations: its rebuild is over when it has caught up again. The lag alone
 * does not show that, because it counts only the events that have been read. */
static enum tr_exit cli_rebuild_see_subscription(
	struct waiting *waiting, const struct tr_model_status *model)
{
	const char *name = waiting->options->words[0];
	const bool is_paused = strcmp(model->state, "paused") == 0;
	waiting->done = is_paused || (strcmp(model->state, "running") == 0 && model->caught_up &&
					     cli_rebuild_is_back(waiting, model));
	if (waiting->done) {
		tr_terminal_error("%s: the subscription %s", name,
			is_paused ? "gets its events again after troupe projection resume"
				  : "has caught up");
	} else if (++waiting->looks % SAY_EVERY == 0) {
		tr_terminal_error("%s: %s, %" PRIu64 " or more events to go", name, model->state,
			model->lag_events);
	}
	return TR_DONE;
}

/* Handles one status: shows the progress, or reports how the rebuild has ended. */
static enum tr_exit cli_rebuild_see(struct waiting *waiting, const struct tr_model_status *model)
{
	const struct tr_rebuild *rebuild = &model->rebuild;
	if (waiting->reached != NULL) {
		return cli_rebuild_see_subscription(waiting, model);
	}
	if (rebuild->runs) {
		cli_rebuild_say(waiting, rebuild);
		waiting->looks++;
		return TR_DONE;
	}
	/* Keep polling briefly: the new generation becomes live a moment after its build ends. */
	if (!rebuild->failed && !cli_rebuild_is_live(waiting, model) &&
		++waiting->ended_looks < SETTLE) {
		return TR_DONE;
	}
	waiting->done = true;
	return cli_rebuild_ended(waiting, model);
}

static enum tr_exit cli_rebuild_ask(
	struct waiting *waiting, const char *verb, struct tr_model_list *out)
{
	const struct troupe_call call =
		tr_json_call(TROUPE_PROJECTION, NULL, NULL, verb, rt_bytes_str(waiting->args));
	struct rt_errinfo info = {0};
	struct troupe_answer answer;
	enum tr_exit code = tr_client_call(waiting->options, waiting->client, &call, &answer);
	if (code == TR_DONE && tr_model_list_read(tr_payload(&answer), out, &info) != RT_OK) {
		code = TR_FAIL(TR_UNAVAILABLE, "%s", info.text);
	} else if (code == TR_REFUSED) {
		tr_terminal_error("refused: %s", answer.error);
	}
	troupe_answer_free(&answer);
	return code;
}

static enum tr_exit wait_for_it(struct waiting *waiting)
{
	struct tr_model_list models;
	enum tr_exit code = TR_DONE;
	while (code == TR_DONE && !waiting->done) {
		uv_sleep(LOOK_EVERY_MS);
		code = cli_rebuild_ask(waiting, "status", &models);
		if (code == TR_DONE) {
			code = cli_rebuild_see(waiting, &models.items[0]);
			tr_model_list_done(&models);
		} else {
			tr_terminal_error("stopped waiting, but the rebuild continues; see troupe "
					  "projection list");
		}
	}
	return code;
}

static enum tr_exit rebuild_and_wait(struct waiting *waiting)
{
	struct tr_model_list models;
	enum tr_exit code = cli_rebuild_ask(waiting, "status", &models);
	if (code == TR_DONE) {
		const struct tr_model_status *model = &models.items[0];
		waiting->before = model->generation;
		if (strcmp(model->database, "subscription") == 0) {
			/* Do not wait for a position from another history: it may lie beyond the
			 * end of the logs. */
			const bool is_foreign = strcmp(model->state, "another history") == 0;
			waiting->reached = RT_MUST(strdup(is_foreign ? "" : model->position));
		}
		tr_model_list_done(&models);
		code = cli_rebuild_ask(waiting, waiting->verb, &models);
	}
	if (code != TR_DONE) {
		return code;
	}
	tr_model_list_done(&models);
	cli_rebuild_catch_leaving();
	return wait_for_it(waiting);
}

enum tr_exit tr_projection_rebuild(const struct tr_options *options)
{
	if (!options->wait) {
		return tr_projection(options);
	}
	struct waiting waiting = {.options = options,
		.client = tr_client_open(options),
		.verb = strchr(options->command->name, ' ') + 1,
		.terminal = isatty(STDERR_FILENO) == 1};
	json_t *args = tr_projection_args(options);
	waiting.args = RT_MUST(json_dumps(args, JSON_COMPACT));
	enum tr_exit code = waiting.client != NULL ? rebuild_and_wait(&waiting) : TR_USAGE;
	free(waiting.args);
	free(waiting.reached);
	json_decref(args);
	troupe_client_close(waiting.client);
	return code;
}
