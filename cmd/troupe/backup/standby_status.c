/* standby_status.c - troupe standby status, and the same facts as probes and metrics. */
#include "cmd/troupe/backup/standby_status.h"

#include <inttypes.h>
#include <unistd.h>

#include "cmd/troupe/backup/list.h"
#include "cmd/troupe/backup/standby_dir.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/work/probes.h"
#include "runtime/base/assert.h"
#include "runtime/base/background.h"
#include "runtime/base/clock.h"
#include "runtime/base/duration.h"
#include "runtime/base/instant.h"
#include "runtime/base/log.h"

#define CURRENT_MS 180000u /* three times the longest interval */
#define POLL_MS    100

struct tr_standby_server {
	const char *data;
	struct rt_background thread;
	struct pollfd fds[TR_PROBES_MAX + 1];
	struct tr_probes probes;
};

static uint64_t standby_lag_ms(const struct tr_standby_state *state)
{
	const uint64_t now_ms = rt_clock_wall_ms();
	return state->time_ms != 0 && now_ms > state->time_ms ? now_ms - state->time_ms : 0;
}

/* Returns NULL if the standby has all that it should have. */
static const char *standby_problem(const struct tr_standby_state *state)
{
	return state->error.text[0] != '\0'                            ? "failing"
	       : state->caught_up_ms + CURRENT_MS < rt_clock_wall_ms() ? "catching up"
								       : NULL;
}

static void standby_put_gauge(
	struct pr_buffer *out, const char *name, const char *help, double value)
{
	pr_buffer_printf(out,
		"# HELP troupe_standby_%s %s\n# TYPE troupe_standby_%s gauge\ntroupe_standby_%s "
		"%.15g\n",
		name, help, name, name, value);
}

static void standby_server_run(void *arg)
{
	struct tr_standby_server *server = arg;
	while (!server->thread.stopping) {
		struct tr_standby_state state;
		struct pr_buffer text = {0};
		if (poll(server->fds, TR_PROBES_MAX + 1, POLL_MS) <= 0) {
			continue;
		}
		if (tr_standby_read(server->data, &state, NULL) != RT_OK) {
			state = (struct tr_standby_state){0};
		}
		standby_put_gauge(&text, "current",
			"1 if the standby has all of the backup that is due.",
			standby_problem(&state) == NULL);
		if (state.number != 0) {
			standby_put_gauge(&text, "lag_seconds",
				"The age of the last backup that was applied.",
				(double)standby_lag_ms(&state) / 1000);
		}
		standby_put_gauge(&text, "delay_seconds", "The value of --delay.",
			(double)state.delay_ms / 1000);
		standby_put_gauge(
			&text, "records", "Records in all shards.", (double)state.records);
		standby_put_gauge(&text, "sweeping",
			"1 while the files have data that was erased or swept.", state.sweeping);
		pr_buffer_add(&text, "", 1);
		tr_probes_serve(
			&server->probes, &(struct tr_health){.ready = standby_problem(&state),
						 .metrics = text.data});
		pr_buffer_clear(&text);
	}
}

rt_err tr_standby_server_open(const char *address, const char *data, struct tr_standby_server **out,
	struct rt_errinfo *info)
{
	struct tr_standby_server *server = RT_MUST(calloc(1, sizeof(*server)));
	server->data = data;
	server->probes.fds = server->fds;
	for (size_t i = 0; i <= TR_PROBES_MAX; i++) {
		server->fds[i] = (struct pollfd){.fd = -1, .events = POLLIN};
	}
	rt_background_init(&server->thread);
	*out = server;
	rt_log_set_level(RT_LOG_INFO); /* for the line with the port */
	RT_TRY(tr_probes_listen(&server->probes, address, info));
	return rt_background_start(&server->thread, standby_server_run, server)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_NOMEM, "cannot start a thread");
}

void tr_standby_server_close(struct tr_standby_server *server)
{
	if (server == NULL) {
		return;
	}
	rt_background_stop(&server->thread);
	rt_background_done(&server->thread);
	for (size_t i = 0; i <= TR_PROBES_MAX; i++) {
		if (server->fds[i].fd >= 0) {
			(void)close(server->fds[i].fd);
		}
	}
	free(server);
}

static void standby_describe(
	const struct tr_standby_state *state, const char *word, struct pr_buffer *out)
{
	char time[RT_INSTANT_CHARS], delay[RT_DURATION_CHARS];
	rt_instant_print(state->time_ms, time);
	pr_buffer_printf(out, "%s: %s", word, state->backup);
	if (state->delay_ms != 0) {
		pr_buffer_printf(out, ", delayed by %s",
			rt_duration_format(state->delay_ms, RT_UNIT_MS, delay));
	}
	if (state->number == 0) {
		pr_buffer_str(out, "\nNo backup has been applied yet.");
	} else {
		pr_buffer_printf(out,
			"\n%" PRIu64 " records, up to backup %" PRIu64 " of %s; lag %.1f s",
			state->records, state->number, time, (double)standby_lag_ms(state) / 1000);
	}
	pr_buffer_str(out, state->sweeping ? "\nErased or swept data is still in the files." : "");
	pr_buffer_printf(out, "%s%s", state->error.text[0] != '\0' ? "\n" : "", state->error.text);
}

enum tr_exit tr_standby_status(const struct tr_options *options)
{
	struct tr_standby_state state;
	struct rt_errinfo info = {0};
	struct pr_buffer line = {0};
	int locks = -1;
	rt_err err = tr_standby_read(options->words[0], &state, &info);
	err = err == RT_OK ? tr_standby_open_locks(options->words[0], &locks, &info) : err;
	if (err != RT_OK) {
		return tr_backup_end(err, &info);
	}
	const char *problem = tr_standby_is_locked(locks, TR_STANDBY_FOLLOWER)
				      ? standby_problem(&state)
				      : "stopped";
	(void)close(locks);
	if (tr_is_for_people(options)) {
		standby_describe(&state, problem != NULL ? problem : "following", &line);
	} else {
		tr_standby_print(&state, &line);
		pr_json_text(&line, "state", problem != NULL ? problem : "following");
		pr_json_uint(&line, "lagMs", standby_lag_ms(&state));
		pr_buffer_str(&line, "}");
	}
	(void)tr_print_line(&line);
	return problem == NULL ? TR_DONE : TR_REFUSED;
}
