/* ephemeral.c - the directory and the request loop of `trouped --ephemeral`. */
#include "cmd/trouped/ephemeral.h"

#include <ftw.h>
#include <jansson.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "actors/catalog/first_worker.h"
#include "cmd/trouped/idle.h"
#include "cmd/trouped/shutdown.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

#define POLL_MS        50
#define REQUEST_MAX    512u
#define ADVANCE_MAX_MS (INT64_C(365000) * 86400000)

rt_err td_ephemeral_create(struct td_config *config, struct rt_errinfo *info)
{
	if (mkdtemp(config->data) == NULL) {
		return rt_errinfo_set(info, RT_E_IO,
			"cannot create the temporary directory %s: %m; set TMPDIR to another place",
			config->data);
	}
	if (config->view != NULL) { /* The URL still has the path from before mkdtemp. */
		free(config->view);
		config->view = rt_text_format("sqlite:%s/views", config->data);
	}
	return RT_OK;
}

static int ephemeral_remove_one(
	const char *path, const struct stat *status, int kind, struct FTW *at)
{
	(void)status;
	(void)kind;
	(void)at;
	(void)remove(path);
	return 0;
}

void td_ephemeral_remove(const struct td_config *config)
{
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): without FTW_CHDIR it is safe. */
	(void)nftw(config->data, ephemeral_remove_one, 8, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
}

/* Prints the response as one line, and releases it. */
static void ephemeral_respond(json_t *response)
{
	(void)json_dumpf(RT_MUST(response), stdout, JSON_COMPACT);
	(void)putchar('\n');
	(void)fflush(stdout);
	json_decref(response);
}

static rt_err ephemeral_run(struct td_idle *idle, const char *line, struct rt_errinfo *info)
{
	json_int_t advance_ms = 0, timeout_ms = 10000, consumers = 0;
	json_error_t error;
	json_t *request = json_loads(line, 0, &error);
	const bool parsed =
		request != NULL &&
		json_unpack_ex(request, &error, JSON_STRICT, "{s?I s?I s?I}", "advanceMs",
			&advance_ms, "timeoutMs", &timeout_ms, "consumers", &consumers) == 0;
	json_decref(request);
	if (!parsed) {
		return rt_errinfo_set(info, RT_E_INVAL, "the request is not valid: %s", error.text);
	}
	if (advance_ms < 0 || advance_ms > ADVANCE_MAX_MS || timeout_ms < 0 || consumers < 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the clock moves only forward, by at most 365,000 days, and no number may "
			"be negative");
	}
	idle->consumers = (uint64_t)consumers;
	idle->timeout_ms = (uint64_t)timeout_ms;
	return td_idle_advance(idle, (uint64_t)advance_ms, info);
}

/* Reads a line, and truncates a long one. Returns false at the end of the input, or on shutdown. */
static bool ephemeral_read_line(char line[REQUEST_MAX])
{
	size_t size = 0;
	while (!td_shutdown_requested(NULL)) {
		char byte = 0;
		if (poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, POLL_MS) <= 0) {
			continue;
		}
		if (read(STDIN_FILENO, &byte, 1) != 1) {
			return false;
		}
		if (byte == '\n') {
			line[size] = '\0';
			return true;
		}
		line[size] = byte;
		size += size < REQUEST_MAX - 1;
	}
	return false;
}

void td_ephemeral_serve(const struct td_config *config, const struct ac_registry *registry,
	const char *url, const char *http)
{
	char line[REQUEST_MAX];
	struct td_idle idle = {.url = url, .effects = config->effects.on};
	ephemeral_respond(json_pack("{ss ss?}", "url", url, "http", http));
	while (ephemeral_read_line(line)) {
		if (strcmp(line, "worker ended") == 0) {
			ac_first_worker_end_wait(registry);
			continue;
		}
		struct rt_errinfo info = {0};
		const rt_err err = ephemeral_run(&idle, line, &info);
		if (err == RT_OK) {
			ephemeral_respond(
				json_pack("{sI}", "timeMs", (json_int_t)td_idle_time_ms()));
			continue;
		}
		/* Truncation may have split the last UTF-8 character, so shorten the text until
		 * jansson accepts it. */
		const char *text = rt_errinfo_text(&info, err);
		json_t *error = NULL;
		for (size_t size = strlen(text); error == NULL; size--) {
			error = json_stringn(text, size);
		}
		ephemeral_respond(json_pack("{so}", "error", error));
	}
	td_idle_done(&idle);
}
