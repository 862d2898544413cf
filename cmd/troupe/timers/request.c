/* request.c - makes the calls about timers, schedules and effects, and prints their errors. */
#include "cmd/troupe/timers/request.h"

#include "actors/call/timer_calls.h"
#include "cmd/text.h"
#include "cmd/troupe/terminal.h"
#include "proto/pack.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

/* An empty argument is usually an unset shell variable, and the node would take it to mean
 * "all". */
bool tr_timer_rpc_word(struct tr_timer_rpc *rpc, const char *what, const char *typed, char **out)
{
	struct rt_bytes bare = rt_text_trim(rt_bytes_str(cmd_text_field(typed)));
	*out = RT_MUST(rt_arena_copy(&rpc->words, bare.data, bare.size));
	if (typed != NULL && bare.size == 0) {
		return TR_FAIL(false, "%s is empty, but needs a value", what);
	}
	return true;
}

bool tr_timer_rpc_entity(struct tr_timer_rpc *rpc, const char *typed)
{
	struct tr_entity entity;
	return tr_timer_rpc_word(rpc, "TYPE/ID", typed, &rpc->fields.entity) &&
	       (typed == NULL || tr_entity_of(rpc->fields.entity, &entity));
}

static void rpc_say_missed(struct tr_timer_rpc *rpc, const Troupe__Timers__Listing *listing)
{
	for (size_t i = 0; i < listing->n_missed; i++) {
		const Troupe__Timers__Missed *missed = listing->missed[i];
		bool *said = &rpc->missed[missed->shard % TR_SHARDS_MAX];
		if (!*said) {
			tr_terminal_error("shard %u is left out: %s; the result is incomplete",
				missed->shard, missed->why);
		}
		*said = rpc->incomplete = true;
	}
}

enum tr_exit tr_timer_rpc_call(struct tr_timer_rpc *rpc, enum troupe_kind kind, const char *name,
	Troupe__Timers__Listing **out)
{
	*out = NULL;
	if (rpc->client == NULL && (rpc->client = tr_client_open(rpc->options)) == NULL) {
		return TR_USAGE;
	}
	const struct rt_bytes payload = pr_pack(&rpc->fields.base);
	const struct troupe_call call = {.kind = kind,
		.type = AC_TIMERS_TYPE,
		.id = AC_TIMERS_ALL,
		.name = name,
		.payload = payload.data,
		.payload_size = payload.size,
		.expected = -1};
	struct troupe_answer answer;
	(void)troupe_client_call(rpc->client, &call, &answer);
	enum tr_exit code = tr_client_report(rpc->options, &answer);
	if (code == TR_DONE) {
		*out = pr_validate_unpack_large(
			&troupe__timers__listing__descriptor, NULL, tr_payload(&answer));
		code = *out != NULL ? TR_DONE : tr_client_malformed();
	} else if (code == TR_REFUSED) {
		tr_terminal_error("%s", answer.error);
	} else if (kind == TROUPE_COMMAND &&
		   (answer.code == TROUPE_UNKNOWN || answer.code == TROUPE_TIMEOUT)) {
		tr_terminal_error("the change may or may not have been applied");
	}
	if (*out != NULL) {
		rpc_say_missed(rpc, *out);
	}
	troupe_answer_free(&answer);
	rt_bytes_free(payload);
	return code;
}
