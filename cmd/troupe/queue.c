/* queue.c - troupe queue: runs one sender for each receiver, until a signal arrives or a sender
 * fails permanently. */
#include <inttypes.h>
#include <signal.h>
#include <string.h>
#include <time.h>

#include "cmd/troupe/access/endpoint.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "proto/client/url.h"
#include "sdk/c/queue/sender.h"

#define SENDERS_MAX 16u
#define URL_MAX     256u

struct senders {
	struct pr_sender *list[SENDERS_MAX];
	uint32_t count;
	bool distrusted; /* true once the untrusted node has been reported */
};

/* Rejects pushing an access-controlled feed to another machine without TLS. An invalid URL passes,
 * because the sender reports it. */
static bool cli_queue_may_push(const struct tr_options *options, const char *url)
{
	char read[PR_URL_MAX], why[PR_URL_MAX];
	if (options->queue.insecure || !tr_endpoint_needs_auth(options->url) ||
		!pr_url_read(rt_bytes_str(url), read, why, sizeof(why)) || pr_url_is_local(read) ||
		pr_url_is_tls(read)) {
		return true;
	}
	fprintf(stderr,
		"troupe: %s: events of an access-controlled feed would be sent unencrypted over "
		"the network.\nRun troupe queue on the receiver's machine and push to loopback or "
		"ipc, or pass --insecure-push.\n",
		read);
	return false;
}

static bool open_one(
	const struct tr_options *options, struct senders *senders, const char *url, bool listen)
{
	char state[4096];
	struct rt_errinfo info = {0};
	if (senders->count == SENDERS_MAX) {
		return TR_FAIL(false, "--push and --listen may name at most %u receivers together",
			SENDERS_MAX);
	}
	if (!cli_queue_may_push(options, url)) {
		return false;
	}
	/* The first receiver's position is kept in FILE, the second's in FILE.2, and so on. */
	const char *path = options->queue.state;
	if (path != NULL && senders->count > 0) {
		snprintf(state, sizeof(state), "%s.%u", path, senders->count + 1);
		path = state;
	}
	const struct pr_sender_options o = {.node = options->url,
		.push = url,
		.listen = listen,
		.name = options->queue.name,
		.from = tr_feed_start(options->from),
		.type = options->type,
		.tag = options->tag,
		.state = path,
		.heads_ms = (uint32_t)options->queue.heads_ms};
	if (pr_sender_open(&o, &senders->list[senders->count], &info) != RT_OK) {
		return TR_FAIL(false, "%s", info.text);
	}
	senders->count++;
	return true;
}

static bool cli_queue_open_all(
	const struct tr_options *options, struct senders *senders, const char *urls, bool listen)
{
	char url[URL_MAX];
	while (urls != NULL && *urls != '\0') {
		size_t size = strcspn(urls, ",");
		if (size >= sizeof(url)) {
			return TR_FAIL(false, "a URL of --push or --listen is too long");
		}
		snprintf(url, sizeof(url), "%.*s", (int)size, urls);
		if (!open_one(options, senders, url, listen)) {
			return false;
		}
		urls += size + (urls[size] == ',');
	}
	return true;
}

/* Returns TR_DONE if all senders still run. Otherwise prints why one has stopped. */
static enum tr_exit cli_queue_look(struct senders *senders)
{
	struct pr_sender_stats stats;
	bool distrusted = false;
	for (uint32_t i = 0; i < senders->count; i++) {
		pr_sender_stats(senders->list[i], &stats);
		if (stats.distrust[0] != '\0' && !distrusted && !senders->distrusted) {
			tr_terminal_error(
				"%s; retrying (TROUPE_CA sets the trusted CA)", stats.distrust);
		}
		distrusted = distrusted || stats.distrust[0] != '\0';
		if (stats.denied != 0) {
			tr_client_denied(stats.denied, stats.error);
			return TR_DENIED;
		}
		if (stats.failed != RT_OK) {
			return TR_FAIL(TR_USAGE, "%s", stats.error);
		}
	}
	senders->distrusted = distrusted;
	return TR_DONE;
}

static void print_stats(struct pr_sender *sender)
{
	struct pr_sender_stats s;
	pr_sender_stats(sender, &s);
	printf("{\"events\":%" PRIu64 ",\"messages\":%" PRIu64 ",\"bytes\":%" PRIu64
	       ",\"droppedEvents\":%" PRIu64 ",\"heads\":%" PRIu64 ",\"reads\":%" PRIu64
	       ",\"connections\":%" PRIu64 "}\n",
		s.events, s.messages, s.bytes, s.dropped_events, s.heads, s.pages, s.connections);
	fflush(stdout);
}

/* Waits for a signal, and returns TR_DONE, or for a sender to fail permanently. */
static enum tr_exit wait_for_end(struct senders *senders, const sigset_t *signals)
{
	const struct timespec turn = {.tv_nsec = 200000000};
	enum tr_exit code = TR_DONE;
	for (bool ends = false; !ends && code == TR_DONE; code = cli_queue_look(senders)) {
		ends = sigtimedwait(signals, NULL, &turn) >= 0;
	}
	return code;
}

enum tr_exit tr_queue(const struct tr_options *options)
{
	struct senders senders = {.count = 0};
	sigset_t signals;
	if (options->queue.push == NULL && options->queue.listen == NULL) {
		return TR_FAIL(TR_USAGE, "queue needs --push or --listen");
	}
	sigemptyset(&signals);
	sigaddset(&signals, SIGINT);
	sigaddset(&signals, SIGTERM);
	pthread_sigmask(SIG_BLOCK, &signals, NULL); /* New threads inherit the mask. */
	bool good = cli_queue_open_all(options, &senders, options->queue.push, false) &&
		    cli_queue_open_all(options, &senders, options->queue.listen, true);
	enum tr_exit code = good ? wait_for_end(&senders, &signals) : TR_USAGE;
	for (uint32_t i = 0; i < senders.count; i++) {
		if (code == TR_DONE) {
			print_stats(senders.list[i]);
		}
		pr_sender_close(senders.list[i]);
	}
	return code;
}
