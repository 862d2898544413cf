/* invite.c - troupe cluster authority and troupe cluster invite: the CA certificate for clients,
 * and invitations for new nodes. */
#include <inttypes.h>
#include <sys/random.h>

#include "cmd/text.h"
#include "cmd/troupe/access/date.h"
#include "cmd/troupe/access/token.h"
#include "cmd/troupe/cluster/request.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/assert.h"
#include "runtime/tls/tls.h"

/* Fetches the cluster's CA certificate. The caller frees *out_pem. Prints the reason unless it
 * returns TR_DONE. */
static enum tr_exit invite_ask_authority(
	const struct tr_options *options, char **out_pem, char fingerprint[RT_TLS_FINGERPRINT])
{
	const struct troupe_call call = tr_cluster_call("authority", "");
	struct troupe_answer answer;
	struct rt_errinfo info = {0};
	enum tr_exit code = tr_client_call_once(options, &call, &answer);
	json_t *json =
		code == TR_DONE ? json_loadb(answer.payload, answer.payload_size, 0, NULL) : NULL;
	if (code == TR_REFUSED) {
		tr_terminal_error("%s", answer.error);
	} else if (code == TR_DONE && (rt_tls_fingerprint_parse(cmd_text_of(json, "fingerprint"),
					       fingerprint, &info) != RT_OK ||
					      rt_tls_clean(rt_bytes_str(cmd_text_of(json, "pem")),
						      out_pem, &info) != RT_OK)) {
		code = TR_FAIL(
			TR_UNAVAILABLE, "the node returned no valid CA certificate: %s", info.text);
	}
	if (answer.code == TROUPE_REFUSED || answer.code == TROUPE_NOT_FOUND ||
		answer.code == TROUPE_BAD_REQUEST) {
		tr_terminal_error(
			"this command needs nodes with TLS: start them with --tls auto. A cluster "
			"without TLS needs no invitation: join it with trouped --join URL");
	}
	json_decref(json);
	troupe_answer_free(&answer);
	return code;
}

enum tr_exit tr_cluster_authority(const struct tr_options *options)
{
	char *pem = NULL, fingerprint[RT_TLS_FINGERPRINT];
	enum tr_exit code = invite_ask_authority(options, &pem, fingerprint);
	if (code == TR_DONE) {
		fputs(pem, stdout);
		fflush(stdout);
		tr_terminal_error("TROUPE_CA=%s", fingerprint);
	}
	free(pem);
	return code;
}

static enum tr_exit invite_find_nodes(const struct tr_options *options, struct pr_buffer *urls)
{
	struct tr_topology view;
	json_decref(tr_token_ask_members(options));
	enum tr_exit code = tr_cluster_fetch(options, NULL, &view);
	if (code != TR_DONE) {
		return code;
	}
	if (!tr_token_add_urls(
		    view.root, options->token.loopback ? TR_URLS_TLS : TR_URLS_TLS_REMOTE, urls)) {
		code = TR_FAIL(TR_REFUSED, "cannot invite a node: %s",
			tr_token_add_urls(view.root, TR_URLS_TLS, urls)
				? "the nodes listen on loopback, which other machines cannot "
				  "reach. Start them with --rpc tls+tcp://ADDRESS:7470, or pass "
				  "--loopback for a node on the same machine"
				: "no running node has a tcp address to join");
	}
	tr_topology_done(&view);
	return code;
}

static enum tr_exit invite_issue(const struct tr_options *options, uint32_t nodes,
	uint64_t lasts_ms, const char *urls, const char *fingerprint)
{
	char token[PR_TOKEN_CHARS + 1], name[24], fields[64], time[RT_INSTANT_CHARS];
	uint32_t suffix = 0;
	json_t *reply = NULL;
	RT_ASSERT(getrandom(&suffix, sizeof(suffix), 0) == sizeof(suffix));
	snprintf(name, sizeof(name), "invite-%08x", suffix);
	snprintf(fields, sizeof(fields), ",\"nodes\":%u,\"lasts_ms\":%" PRIu64, nodes, lasts_ms);
	enum tr_exit code = tr_token_issue(options, name, fields, token, &reply);
	const uint64_t expires_ms = cmd_count_of(reply, "expires_ms");
	json_decref(reply);
	if (code == TR_DONE) {
		printf("trouped --join %s --invite %s.%s\n", urls, token,
			strchr(fingerprint, ':') + 1);
		fflush(stdout);
		tr_terminal_error("run this on the new machine before %s. The invitation is valid "
				  "for %u node%s; troupe token revoke %s cancels it",
			tr_date_format(expires_ms, time), nodes, nodes == 1 ? "" : "s", name);
	}
	return code;
}

enum tr_exit tr_cluster_invite(const struct tr_options *options)
{
	struct pr_buffer urls = {0};
	char *pem = NULL, fingerprint[RT_TLS_FINGERPRINT];
	uint32_t nodes = 1;
	uint64_t lasts_ms = 0;
	if (options->token.nodes != NULL &&
		!tr_token_read_count("nodes", options->token.nodes, &nodes)) {
		return TR_USAGE;
	}
	if (options->token.expires != NULL &&
		!tr_token_read_expiry(options->token.expires, &lasts_ms)) {
		return TR_USAGE;
	}
	if (options->token.expires != NULL && lasts_ms == 0) {
		return TR_FAIL(TR_USAGE,
			"--expires: an invitation must expire; give a duration such as 1h");
	}
	enum tr_exit code = invite_ask_authority(options, &pem, fingerprint);
	code = code == TR_DONE ? invite_find_nodes(options, &urls) : code;
	code = code == TR_DONE ? invite_issue(options, nodes, lasts_ms, urls.data, fingerprint)
			       : code;
	free(pem);
	pr_buffer_clear(&urls);
	return code;
}
