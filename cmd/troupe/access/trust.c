/* trust.c - probes the nodes with TLS handshakes, and asks the user about an unknown CA. */
#include "cmd/troupe/access/trust.h"

#include <strings.h>
#include <unistd.h>

#include "cmd/troupe/access/known_clusters.h"
#include "cmd/troupe/terminal.h"
#include "proto/client/connections.h"
#include "proto/client/link.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/text.h"

/* timeout of the TLS handshakes if the caller gave no time to wait, or a node has failed with a
 * permanent error */
#define OTHERS_MS 1000u
#define AGAIN_MS  100u
#define LOOK_MS   5

struct trust_node {
	char url[PR_URL_MAX];
	struct pr_link link;
	bool open, failed;
	uint64_t again_ms;
};

/* The state of concurrent handshakes with all nodes, which run until one succeeds. */
struct trust_visit {
	struct trust_node nodes[PR_CONNECTIONS_MAX];
	uint32_t count;
	const char *trusted; /* the URL whose handshake succeeded, or NULL */
	const char *url;     /* the URL of the most informative failure, or NULL */
	char why[RT_ERRINFO_TEXT];
	bool permanent, unknown;           /* `unknown`: no trusted CA signed the certificate */
	struct rt_certificate_info signer; /* the untrusted CA, if the node sent it */
};

/* Collects the TLS URLs. An invalid URL is skipped, because the client reports it. */
static void trust_list_nodes(struct trust_visit *visit, const char *urls)
{
	struct rt_bytes item;
	while (visit->count < PR_CONNECTIONS_MAX && rt_text_next_item(&urls, &item)) {
		char *url = visit->nodes[visit->count].url, why[PR_URL_MAX];
		visit->count += pr_url_read(item, url, why, sizeof(why)) && pr_url_is_tls(url);
	}
}

static void trust_note_failure(struct trust_visit *visit, const struct trust_node *node)
{
	const struct pr_link *link = &node->link;
	if (visit->permanent) {
		return;
	}
	visit->url = node->url;
	visit->permanent = link->permanent;
	snprintf(visit->why, sizeof(visit->why), "%s", link->broken);
	visit->unknown = link->stream != NULL && rt_tls_end(link->stream) == RT_TLS_UNTRUSTED;
	char *pem = visit->unknown ? rt_tls_peer_ca(link->stream) : NULL;
	if (pem == NULL || rt_tls_describe(rt_bytes_str(pem), &visit->signer, NULL) != RT_OK) {
		visit->signer.fingerprint[0] = '\0';
	}
	free(pem);
}

static void trust_move_node(
	struct trust_visit *visit, struct trust_node *node, struct rt_tls *tls, short allowed)
{
	struct rt_bytes message;
	uint32_t request;
	if (!node->open && node->again_ms <= rt_clock_now_ms()) {
		pr_link_open(&node->link, node->url, tls, NULL);
		node->open = true;
	}
	if (!node->open) {
		return;
	}
	pr_link_process(&node->link, allowed);
	(void)pr_link_next(&node->link, &request, &message);
	if (node->link.greeted) {
		visit->trusted = node->url;
	} else if (node->link.broken != NULL) {
		trust_note_failure(visit, node);
		bool last = node->link.tries == 0; /* true if all the host's addresses were tried */
		node->failed = node->failed || last || node->link.permanent;
		node->again_ms = rt_clock_now_ms() + (last ? AGAIN_MS : 0);
		node->open = false;
		pr_link_close(&node->link);
	}
}

/* Runs the handshakes. Waits up to wait_ms for any node to respond; with 0, returns once all have
 * failed. */
static void trust_handshake(struct trust_visit *visit, struct rt_tls *tls, uint64_t wait_ms)
{
	struct pollfd wishes[PR_CONNECTIONS_MAX] = {0};
	const uint64_t begun_ms = rt_clock_now_ms();
	for (;;) {
		bool all_failed = true;
		for (uint32_t i = 0; i < visit->count; i++) {
			struct trust_node *node = &visit->nodes[i];
			trust_move_node(visit, node, tls, wishes[i].revents);
			wishes[i] = pr_link_pollfd(&node->link);
			all_failed = all_failed && node->failed;
		}
		uint64_t spent_ms = rt_clock_now_ms() - begun_ms;
		bool waits = wait_ms > 0 && !visit->permanent;
		if (visit->trusted != NULL ||
			(waits ? spent_ms >= wait_ms : all_failed || spent_ms >= OTHERS_MS)) {
			return;
		}
		(void)poll(wishes, visit->count, LOOK_MS);
	}
}

/* Runs a new round of handshakes. Prints an error and returns false if the CA cannot be used. */
static bool trust_visit_nodes(
	struct trust_visit *visit, const struct pr_trust *trust, uint64_t wait_ms)
{
	struct rt_errinfo info = {0};
	struct rt_tls *tls = pr_link_trust(trust, &info);
	if (tls == NULL) {
		return TR_FAIL(false, "%s", info.text);
	}
	visit->trusted = visit->url = NULL;
	visit->permanent = visit->unknown = false;
	for (uint32_t i = 0; i < visit->count; i++) {
		struct trust_node *node = &visit->nodes[i];
		node->link = (struct pr_link){.fd = -1};
		node->open = node->failed = false;
		node->again_ms = 0;
	}
	trust_handshake(visit, tls, wait_ms);
	for (uint32_t i = 0; i < visit->count; i++) {
		pr_link_done(&visit->nodes[i].link);
	}
	rt_tls_free(tls);
	return true;
}

static enum tr_exit trust_give_up(const struct trust_visit *visit, const char *urls)
{
	tr_terminal_error("%s%s%s: %s", visit->permanent ? "" : "no node answered: ",
		visit->url != NULL ? visit->url : urls, visit->permanent ? PR_NOT_TRUSTED : "",
		visit->url != NULL ? visit->why
				   : "no response to the TLS handshake within --timeout");
	return visit->permanent ? TR_DENIED : TR_UNAVAILABLE;
}

/* ---- an unknown CA ---- */

/* Opens the user's terminal for a prompt. Returns NULL if there is none. */
static FILE *trust_open_terminal(void)
{
	if (isatty(STDERR_FILENO) != 1) {
		return NULL;
	}
	return isatty(STDIN_FILENO) == 1 ? fdopen(dup(STDIN_FILENO), "r") : fopen("/dev/tty", "re");
}

static bool trust_ask_person(FILE *terminal, const struct trust_visit *visit)
{
	char line[256], pasted[RT_TLS_FINGERPRINT];
	fprintf(stderr,
		"%s is not known yet. Its CA is \"%s\", with the fingerprint\n  %s\n"
		"Compare it with what trouped printed, or troupe cluster authority on a node's "
		"machine.\nTrust it (yes, no, or paste the fingerprint)? ",
		visit->url, visit->signer.subject, visit->signer.fingerprint);
	if (fgets(line, sizeof(line), terminal) == NULL) {
		return false;
	}
	if (rt_tls_fingerprint_parse(line, pasted, NULL) == RT_OK) {
		bool same = strcmp(pasted, visit->signer.fingerprint) == 0;
		fputs(same ? "" : "troupe: the pasted fingerprint does not match the node's CA\n",
			stderr);
		return same;
	}
	const struct rt_bytes word = rt_text_trim(rt_bytes_str(line));
	return (word.size == 1 || word.size == 3) &&
	       strncasecmp((const char *)word.data, "yes", word.size) == 0;
}

static enum tr_exit trust_first_use(const struct tr_options *options, struct trust_visit *visit,
	struct tr_known *known, struct pr_trust *trust)
{
	struct rt_errinfo info = {0};
	FILE *terminal = visit->signer.fingerprint[0] != '\0' ? trust_open_terminal() : NULL;
	if (terminal == NULL) {
		(void)trust_give_up(visit, options->url);
		return TR_FAIL(TR_DENIED, "set TROUPE_CA to the fingerprint or the file that "
					  "troupe cluster authority prints on a node's machine");
	}
	bool agreed = trust_ask_person(terminal, visit);
	(void)fclose(terminal);
	if (!agreed) {
		return TR_FAIL(TR_DENIED, "the node's CA is not trusted; nothing was sent");
	}
	/* Anybody can present a CA certificate. Only a second handshake proves that this CA has
	 * signed the node's certificate. */
	const char *url = visit->url;
	memcpy(trust->fingerprint, visit->signer.fingerprint, sizeof(trust->fingerprint));
	if (!trust_visit_nodes(visit, trust, options->timeout_ms)) {
		return TR_USAGE;
	}
	if (visit->trusted == NULL) {
		return trust_give_up(visit, options->url);
	}
	if (tr_known_add(known, url, trust->fingerprint, &info) != RT_OK) {
		tr_terminal_error(
			"cannot save the accepted CA, so troupe will ask again next time: %s",
			info.text);
	}
	return TR_DONE;
}

static enum tr_exit trust_warn(const struct trust_visit *visit, const struct tr_known *known)
{
	fprintf(stderr,
		"troupe: WARNING: THE CERTIFICATE AUTHORITY AT %s HAS CHANGED. Nothing was sent.\n"
		"  known:  %s\n  now:    %s\n"
		"This may be a man-in-the-middle attack. If the cluster was recreated, remove line "
		"%u of\n%s.\n",
		visit->url, known->fingerprint,
		visit->signer.fingerprint[0] != '\0' ? visit->signer.fingerprint : "not shown",
		known->line, known->path);
	return TR_DENIED;
}

static enum tr_exit trust_verify(
	const struct tr_options *options, struct trust_visit *visit, struct pr_trust *trust)
{
	struct rt_errinfo info = {0};
	struct tr_known known;
	const bool given = trust->pem.size > 0 || trust->fingerprint[0] != '\0';
	tr_known_init(&known);
	for (uint32_t i = 0; !given && known.line == 0 && i < visit->count; i++) {
		if (tr_known_find(&known, visit->nodes[i].url, &info) != RT_OK) {
			return TR_FAIL(TR_USAGE, "%s", info.text);
		}
		memcpy(trust->fingerprint, known.fingerprint, sizeof(trust->fingerprint));
	}
	const bool pinned = given || known.line != 0;
	if (!trust_visit_nodes(visit, trust, pinned ? 0 : options->timeout_ms)) {
		return TR_USAGE;
	}
	if (visit->trusted != NULL || (pinned && !visit->permanent)) {
		return TR_DONE;
	}
	if (!visit->unknown || given) {
		return trust_give_up(visit, options->url);
	}
	return pinned ? trust_warn(visit, &known) : trust_first_use(options, visit, &known, trust);
}

enum tr_exit tr_trust_establish(const struct tr_options *options, struct pr_trust *trust)
{
	struct trust_visit *visit = RT_MUST(calloc(1, sizeof(*visit)));
	trust_list_nodes(visit, options->url);
	enum tr_exit code = visit->count > 0 ? trust_verify(options, visit, trust) : TR_DONE;
	free(visit);
	return code;
}
