/*
 * auth.c - measures the cost of checking a token: authentication, authorization and the response.
 *
 * usage: auth [SECONDS]    how long each figure is measured (default: 0.2)
 *
 * The node's real access control runs against a stub cluster with 1,000 tokens. Each figure is the
 * thread's CPU time for one command, in nanoseconds, with nothing subtracted. One JSON line has:
 *   batched   64 commands in each message, with a token that has three permissions
 *   value     one command in each message
 *   limited   like `value`, with a rate limit and a limit on calls in flight
 *   changing  each message has a different token than the previous one, as from a proxy
 */
#include "cmd/trouped/auth/auth.h"

#include <stdio.h>
#include <time.h>

#include "actors/access/access.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

#define TOKENS  1000u
#define BATCH   64u
#define LIMITED 0u /* its number */

static char texts[TOKENS][PR_TOKEN_CHARS + 1];
static struct rt_bytes table;
static uint64_t answered;

static void make_table(void)
{
	static char feed[] = "feed order", query[] = "query order/*", command[] = "command order/*";
	static char *rights[] = {feed, query, command};
	static char names[TOKENS][16];
	static uint8_t hashes[TOKENS][PR_TOKEN_HASH_BYTES];
	static Troupe__Access__Token tokens[TOKENS], *list[TOKENS];
	Troupe__Access__Limits limits = TROUPE__ACCESS__LIMITS__INIT;
	Troupe__Access__Tokens all = TROUPE__ACCESS__TOKENS__INIT;
	for (uint32_t i = 0; i < TOKENS; i++) {
		pr_token_make(texts[i]);
		pr_token_hash(texts[i], hashes[i]);
		snprintf(names[i], sizeof(names[i]), "shop%u", i);
		troupe__access__token__init(list[i] = &tokens[i]);
		tokens[i].name = names[i];
		tokens[i].hash = (ProtobufCBinaryData){PR_TOKEN_HASH_BYTES, hashes[i]};
		tokens[i].n_rights = sizeof(rights) / sizeof(*rights);
		tokens[i].rights = rights;
	}
	limits.rate = 1000000000;
	limits.calls = 1000;
	tokens[LIMITED].limits = &limits;
	all.n_tokens = TOKENS;
	all.tokens = list;
	all.version = 1;
	uint8_t *packed = RT_MUST(malloc(troupe__access__tokens__get_packed_size(&all)));
	table = rt_bytes_of(packed, troupe__access__tokens__pack(&all, packed));
}

static void be_the_cluster(void *arg, struct ac_call *call)
{
	(void)arg;
	if (call->in.kind == TROUPE__KIND__KIND_QUERY) {
		ac_call_payload(call, table);
	}
	call->done(call);
}

static void count_answer(struct ac_call *call)
{
	answered += call->out.code == TROUPE__CODE__CODE_OK;
}

static double thread_seconds(void)
{
	struct timespec now;
	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void take_message(
	struct td_auth *auth, struct td_auth_state *auth_state, const char *token, uint32_t count)
{
	static struct ac_call calls[BATCH];
	struct td_caller caller;
	struct pr_answer refusal;
	const enum td_auth_result found = td_auth_identify(
		auth, auth_state, rt_bytes_of(token, PR_TOKEN_CHARS), false, &caller, &refusal);
	RT_ASSERT(found == TD_AUTH_OK && caller.principal != NULL);
	for (uint32_t i = 0; i < count; i++) {
		calls[i].in = (struct pr_call){.kind = TROUPE__KIND__KIND_COMMAND,
			.type = rt_bytes_str("order"),
			.id = rt_bytes_str("o-4711"),
			.name = rt_bytes_str("Place")};
		calls[i].done = count_answer;
		struct ac_call *admitted = RT_MUST(td_auth_admit(auth, &caller, &calls[i]));
		admitted->done(admitted);
	}
}

/* With the tokens from `first` on, so many of them in turn. */
static double measure(
	struct td_auth *auth, double seconds, uint32_t first, uint32_t tokens, uint32_t batch)
{
	struct td_auth_state auth_state;
	td_auth_state_init(&auth_state, -1, false);
	const double begun = thread_seconds();
	uint64_t sent = answered = 0;
	while (thread_seconds() < begun + seconds) {
		for (uint32_t i = 0; i < 10000; i++, sent += batch) {
			take_message(auth, &auth_state, texts[first + i % tokens], batch);
		}
	}
	RT_ASSERT(answered == sent);
	return (thread_seconds() - begun) * 1e9 / (double)sent;
}

int main(int argc, char **argv)
{
	const double seconds = argc > 1 ? strtod(argv[1], NULL) : 0.2;
	const struct td_auth_options options = {
		.required = true, .node = "bench", .client.local = be_the_cluster};
	struct td_auth *auth = NULL;
	if (argc > 2 || !(seconds > 0)) {
		fputs("usage: auth [SECONDS]\n", stderr);
		return 2;
	}
	make_table();
	RT_ASSERT(td_auth_open(&options, &auth, NULL) == RT_OK);
	while (!td_auth_ready(auth)) {
		nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
	}
	printf("{\"bench\":\"guard\",\"unit\":\"ns\",\"value\":%.1f,",
		measure(auth, seconds, 1, 1, 1));
	printf("\"batched\":%.1f,", measure(auth, seconds, 1, 1, BATCH));
	printf("\"limited\":%.1f,", measure(auth, seconds, LIMITED, 1, 1));
	printf("\"changing\":%.1f}\n", measure(auth, seconds, 1, TOKENS - 1, 1));
	td_auth_stop(auth);
	td_auth_free(auth);
	return 0;
}
