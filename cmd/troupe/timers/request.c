#include "cmd/troupe/timers/request.h"

#include "actors/contract/timer_calls.h"
#include "cmd/text.h"
#include "cmd/troupe/access/escape.h"
#include "proto/guard.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

void tr_asking_init(struct tr_asking *asking, const struct tr_options *options)
{
	*asking = (struct tr_asking){.options = options, .fields = TROUPE__TIMERS__ASK__INIT};
	rt_arena_init(&asking->words, 0, 0);
}

enum tr_exit tr_asking_done(struct tr_asking *asking, enum tr_exit code)
{
	troupe_client_close(asking->client);
	rt_arena_done(&asking->words);
	return code == TR_DONE && asking->incomplete ? TR_UNAVAILABLE : code;
}

static const char *asking_plain(struct tr_asking *asking, const char *text)
{
	struct pr_text plain = {0};
	tr_plain_add(&plain, rt_bytes_str(cmd_text_field(text)));
	const char *copy = RT_MUST(rt_arena_copy(&asking->words, plain.data, plain.size));
	pr_text_clear(&plain);
	return copy;
}

/* An empty word is a variable that was not set. The node would take it for "all". */
bool tr_asking_word(struct tr_asking *asking, const char *what, const char *typed, char **out)
{
	struct rt_bytes bare = rt_text_trim(rt_bytes_str(cmd_text_field(typed)));
	*out = RT_MUST(rt_arena_copy(&asking->words, bare.data, bare.size));
	if (typed != NULL && bare.size == 0) {
		fprintf(stderr, "troupe: %s is empty\n", what);
		return false;
	}
	return true;
}

bool tr_asking_entity(struct tr_asking *asking, const char *typed)
{
	char *type = NULL;
	const char *id = NULL;
	bool good = tr_asking_word(asking, "TYPE/ID", typed, &asking->fields.entity) &&
		    (typed == NULL ||
			    tr_entity_of(asking_plain(asking, asking->fields.entity), &type, &id));
	free(type);
	return good;
}

static enum tr_exit asking_explain(
	struct tr_asking *asking, enum troupe_kind kind, const struct troupe_answer *answer)
{
	struct troupe_answer plain = *answer;
	plain.error = asking_plain(asking, answer->error);
	enum tr_exit code = tr_client_told(
		asking->options, asking->client, &(struct troupe_call){.kind = kind}, &plain);
	if (code == TR_REFUSED) {
		fprintf(stderr, "troupe: %s\n", plain.error);
	} else if (kind == TROUPE_COMMAND &&
		   (answer->code == TROUPE_UNKNOWN || answer->code == TROUPE_TIMEOUT)) {
		fprintf(stderr, "troupe: it may or may not have been done\n");
	}
	return code;
}

static void asking_say_missed(struct tr_asking *asking, const Troupe__Timers__Listing *listing)
{
	for (size_t i = 0; i < listing->n_missed; i++) {
		const Troupe__Timers__Missed *missed = listing->missed[i];
		bool *said = &asking->missed[missed->shard % TR_SHARDS_MAX];
		if (!*said) {
			fprintf(stderr, "troupe: shard %u is left out: %s\n", missed->shard,
				asking_plain(asking, missed->why));
		}
		*said = asking->incomplete = true;
	}
}

enum tr_exit tr_asking_call(struct tr_asking *asking, enum troupe_kind kind, const char *name,
	Troupe__Timers__Listing **out)
{
	*out = NULL;
	if (asking->client == NULL && (asking->client = tr_client_open(asking->options)) == NULL) {
		return TR_USAGE;
	}
	uint8_t *payload =
		RT_MUST(malloc(troupe__timers__ask__get_packed_size(&asking->fields) + 1));
	const struct troupe_call call = {.kind = kind,
		.type = AC_TIMERS_TYPE,
		.id = AC_TIMERS_ALL,
		.name = name,
		.payload = payload,
		.payload_size = troupe__timers__ask__pack(&asking->fields, payload),
		.expected = -1};
	struct troupe_answer answer;
	enum tr_exit code = TR_DONE;
	answer.code = troupe_client_call(asking->client, &call, &answer);
	if (answer.code != TROUPE_OK) {
		code = asking_explain(asking, kind, &answer);
	} else if ((*out = pr_guard_unpack_own(&troupe__timers__listing__descriptor, NULL,
			    rt_bytes_of(answer.payload, answer.payload_size))) == NULL) {
		fprintf(stderr, "troupe: the answer cannot be read\n");
		code = TR_UNAVAILABLE;
	} else {
		asking_say_missed(asking, *out);
	}
	troupe_answer_free(&answer);
	free(payload);
	return code;
}
