/* request.c - makes the calls about timers, schedules and effects, and prints their errors. */
#include "cmd/troupe/timers/request.h"

#include "actors/contract/timer_calls.h"
#include "cmd/text.h"
#include "cmd/troupe/access/escape.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

void tr_timer_rpc_init(struct tr_timer_rpc *rpc, const struct tr_options *options)
{
	*rpc = (struct tr_timer_rpc){.options = options, .fields = TROUPE__TIMERS__ASK__INIT};
	rt_arena_init(&rpc->words, 0, 0);
}

enum tr_exit tr_timer_rpc_done(struct tr_timer_rpc *rpc, enum tr_exit code)
{
	troupe_client_close(rpc->client);
	rt_arena_done(&rpc->words);
	return code == TR_DONE && rpc->incomplete ? TR_UNAVAILABLE : code;
}

static const char *rpc_plain(struct tr_timer_rpc *rpc, const char *text)
{
	struct pr_buffer plain = {0};
	tr_escape_add(&plain, rt_bytes_str(cmd_text_field(text)));
	const char *copy = RT_MUST(rt_arena_copy(&rpc->words, plain.data, plain.size));
	pr_buffer_clear(&plain);
	return copy;
}

/* An empty word is a variable that was not set. The node would take it for "all". */
bool tr_timer_rpc_word(struct tr_timer_rpc *rpc, const char *what, const char *typed, char **out)
{
	struct rt_bytes bare = rt_text_trim(rt_bytes_str(cmd_text_field(typed)));
	*out = RT_MUST(rt_arena_copy(&rpc->words, bare.data, bare.size));
	if (typed != NULL && bare.size == 0) {
		fprintf(stderr, "troupe: %s is empty\n", what);
		return false;
	}
	return true;
}

bool tr_timer_rpc_entity(struct tr_timer_rpc *rpc, const char *typed)
{
	char *type = NULL;
	const char *id = NULL;
	bool good = tr_timer_rpc_word(rpc, "TYPE/ID", typed, &rpc->fields.entity) &&
		    (typed == NULL || tr_entity_of(rpc_plain(rpc, rpc->fields.entity), &type, &id));
	free(type);
	return good;
}

static enum tr_exit rpc_explain(
	struct tr_timer_rpc *rpc, enum troupe_kind kind, const struct troupe_answer *answer)
{
	struct troupe_answer plain = *answer;
	plain.error = rpc_plain(rpc, answer->error);
	enum tr_exit code = tr_client_report(
		rpc->options, rpc->client, &(struct troupe_call){.kind = kind}, &plain);
	if (code == TR_REFUSED) {
		fprintf(stderr, "troupe: %s\n", plain.error);
	} else if (kind == TROUPE_COMMAND &&
		   (answer->code == TROUPE_UNKNOWN || answer->code == TROUPE_TIMEOUT)) {
		fprintf(stderr, "troupe: it may or may not have been done\n");
	}
	return code;
}

static void rpc_say_missed(struct tr_timer_rpc *rpc, const Troupe__Timers__Listing *listing)
{
	for (size_t i = 0; i < listing->n_missed; i++) {
		const Troupe__Timers__Missed *missed = listing->missed[i];
		bool *said = &rpc->missed[missed->shard % TR_SHARDS_MAX];
		if (!*said) {
			fprintf(stderr, "troupe: shard %u is left out: %s\n", missed->shard,
				rpc_plain(rpc, missed->why));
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
	uint8_t *payload = RT_MUST(malloc(troupe__timers__ask__get_packed_size(&rpc->fields) + 1));
	const struct troupe_call call = {.kind = kind,
		.type = AC_TIMERS_TYPE,
		.id = AC_TIMERS_ALL,
		.name = name,
		.payload = payload,
		.payload_size = troupe__timers__ask__pack(&rpc->fields, payload),
		.expected = -1};
	struct troupe_answer answer;
	enum tr_exit code = TR_DONE;
	answer.code = troupe_client_call(rpc->client, &call, &answer);
	if (answer.code != TROUPE_OK) {
		code = rpc_explain(rpc, kind, &answer);
	} else if ((*out = pr_validate_unpack_large(&troupe__timers__listing__descriptor, NULL,
			    rt_bytes_of(answer.payload, answer.payload_size))) == NULL) {
		fprintf(stderr, "troupe: the answer cannot be read\n");
		code = TR_UNAVAILABLE;
	} else {
		rpc_say_missed(rpc, *out);
	}
	troupe_answer_free(&answer);
	free(payload);
	return code;
}
