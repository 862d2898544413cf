/* effects.c - the life cycle of the effects role: its thread and event loop, its settings, and its
 * graceful stop. */
#include "cmd/trouped/effects/effects.h"

#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>

#include "cmd/trouped/effects/lease_poll.h"
#include "cmd/trouped/outlets/outlets.h"
#include "runtime/base/assert.h"
#include "runtime/tls/system_ca.h"

#define FINISH_MS 2000u
#define LEAVE_MS  500u
#define POLL_MS   2u

struct td_effects {
	uv_loop_t loop;
	struct td_attempts tries;
	struct td_effect_stats stats;
	struct td_lease_poll poller;
	struct td_outlets outlets;
	uint32_t shard_count;

	uv_thread_t thread;
	bool runs;
	uv_async_t wakeup; /* signals the thread to stop */
	uv_timer_t ending;
	uint64_t deadline_ms; /* the deadline of the current phase of stopping */
};

/* ---- on the effects thread ---- */

static void effects_close(struct td_effects *effects)
{
	td_attempts_close(&effects->tries);
	if (effects->poller.transport != NULL) {
		effects->poller.transport->close(effects->poller.transport);
	}
	uv_close((uv_handle_t *)&effects->wakeup, NULL);
	uv_close((uv_handle_t *)&effects->ending, NULL);
}

static void effects_on_ending(uv_timer_t *timer)
{
	struct td_effects *effects = timer->data;
	if (!(td_lease_poll_is_idle(&effects->poller) && td_outlets_are_idle(&effects->outlets)) &&
		uv_now(&effects->loop) < effects->deadline_ms) {
		return;
	}
	if (!effects->poller.leaving) {
		td_lease_poll_leave(&effects->poller);
		effects->deadline_ms = uv_now(&effects->loop) + LEAVE_MS;
		return;
	}
	td_lease_poll_close(&effects->poller);
	td_outlets_close(&effects->outlets);
	effects_close(effects);
}

static void effects_on_stop(uv_async_t *wakeup)
{
	struct td_effects *effects = wakeup->data;
	td_lease_poll_stop(&effects->poller);
	td_outlets_stop(&effects->outlets);
	effects->deadline_ms = uv_now(&effects->loop) + FINISH_MS;
	(void)uv_timer_start(&effects->ending, effects_on_ending, 0, POLL_MS);
}

static void effects_run(void *arg)
{
	struct td_effects *effects = arg;
	(void)prctl(PR_SET_NAME, "effects");
	uv_update_time(&effects->loop);
	td_lease_poll_open(&effects->poller, effects->shard_count);
	effects->outlets.transport = effects->poller.transport;
	td_outlets_open(&effects->outlets);
	(void)uv_run(&effects->loop, UV_RUN_DEFAULT);
	td_outlets_done(&effects->outlets);
}

/* ---- life cycle ---- */

rt_err td_effects_check(const char *allow, struct rt_errinfo *info)
{
	struct td_allowlist list = {0};
	rt_err err = td_allowlist_add(&list, allow, info);
	td_allowlist_done(&list);
	return err;
}

/* Checks the CA file at startup, because libcurl reads it only at the first https request. */
static rt_err effects_check_authorities(const char *path, struct rt_errinfo *info)
{
	char line[256];
	bool found = false;
	FILE *file = fopen(path, "re");
	if (file == NULL) {
		return rt_errinfo_set(info, RT_E_IO, "effects-ca: %s: %m", path);
	}
	while (!found && fgets(line, sizeof(line), file) != NULL) {
		found = strstr(line, "-----BEGIN ") != NULL && strstr(line, "CERTIFICATE-") != NULL;
	}
	(void)fclose(file);
	return found ? RT_OK
		     : rt_errinfo_set(info, RT_E_INVAL,
			       "effects-ca: %s has no certificate (PEM, in ASCII or UTF-8)", path);
}

static rt_err effects_configure(struct td_effects *effects,
	const struct td_effects_options *options, struct rt_errinfo *info)
{
	for (size_t i = 0; i < options->allow_count; i++) {
		RT_TRY(td_allowlist_add(&effects->tries.allow, options->allow[i], info));
	}
	RT_TRY(td_secrets_file_init(
		&effects->tries.secrets, options->secrets, &effects->tries.allow, info));
	td_effect_stats_note_secrets(&effects->stats, &effects->tries.secrets);
	effects->tries.authorities =
		options->authorities != NULL
			? options->authorities
			: rt_system_ca_file(curl_version_info(CURLVERSION_NOW)->cainfo);
	if (options->authorities != NULL) {
		RT_TRY(effects_check_authorities(options->authorities, info));
	}
	effects->poller.destinations = (struct td_destinations){.loop = &effects->loop,
		.tries = &effects->tries,
		.stats = &effects->stats,
		.limit = options->limit};
	effects->outlets = (struct td_outlets){
		.loop = &effects->loop, .attempts = &effects->tries, .instance = options->instance};
	if (options->client.local == NULL) {
		return td_transport_remote(
			&effects->loop, options->client.urls, &effects->poller.transport, info);
	}
	effects->poller.transport =
		td_transport_local(&effects->loop, options->client.local, options->client.arg);
	return RT_OK;
}

rt_err td_effects_new(
	const struct td_effects_options *options, struct td_effects **out, struct rt_errinfo *info)
{
	CURLcode code = curl_global_init(CURL_GLOBAL_DEFAULT);
	if (code != CURLE_OK) {
		return rt_errinfo_set(info, RT_E_IO, "effects: %s", curl_easy_strerror(code));
	}
	struct td_effects *effects = RT_MUST(calloc(1, sizeof(*effects)));
	bool made = uv_loop_init(&effects->loop) == 0 &&
		    uv_async_init(&effects->loop, &effects->wakeup, effects_on_stop) == 0 &&
		    uv_timer_init(&effects->loop, &effects->ending) == 0;
	RT_ASSERT(made);
	effects->wakeup.data = effects->ending.data = effects;
	td_effect_stats_init(&effects->stats);
	td_attempts_open(&effects->tries, &effects->loop);
	rt_err err = effects_configure(effects, options, info);
	if (err != RT_OK) {
		td_effects_free(effects);
		return err;
	}
	*out = effects;
	return RT_OK;
}

rt_err td_effects_start(struct td_effects *effects, uint32_t shard_count, struct rt_errinfo *info)
{
	effects->shard_count = shard_count;
	effects->runs = uv_thread_create(&effects->thread, effects_run, effects) == 0;
	return effects->runs ? RT_OK
			     : rt_errinfo_set(info, RT_E_NOMEM, "cannot start the effects thread");
}

const struct td_attempts *td_effects_attempts(const struct td_effects *effects)
{
	return effects != NULL ? &effects->tries : NULL;
}

void td_effects_stop(struct td_effects *effects)
{
	if (effects != NULL && effects->runs) {
		(void)uv_async_send(&effects->wakeup);
		uv_thread_join(&effects->thread);
		effects->runs = false;
	}
}

void td_effects_free(struct td_effects *effects)
{
	if (effects == NULL) {
		return;
	}
	td_effects_stop(effects);
	if (!uv_is_closing((uv_handle_t *)&effects->wakeup)) { /* the thread was never started */
		effects_close(effects);
		(void)uv_run(&effects->loop, UV_RUN_DEFAULT);
	}
	if (effects->poller.transport != NULL) {
		effects->poller.transport->free(effects->poller.transport);
	}
	int busy = uv_loop_close(&effects->loop);
	RT_ASSERT(busy == 0);
	td_secrets_file_done(&effects->tries.secrets);
	td_allowlist_done(&effects->tries.allow);
	td_effect_stats_done(&effects->stats);
	free(effects);
	curl_global_cleanup();
}

void td_effects_status(struct td_effects *effects, struct pr_buffer *fields)
{
	if (effects != NULL) {
		td_effect_stats_print(&effects->stats, fields);
	}
}
