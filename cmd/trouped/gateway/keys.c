#include "cmd/trouped/gateway/keys.h"

#include <stdlib.h>
#include <string.h>

struct td_keys {
	struct {
		uint64_t id, content;
	} at[TD_KEYS_MAX];
};

/* The id is a hash with some bits of its own at the 7th and 9th byte. */
static uint64_t keys_word_of(const uint8_t *command_id)
{
	uint64_t word;
	memcpy(&word, command_id, sizeof(word));
	return word;
}

void td_keys_note(struct td_keys **keys, const uint8_t *command_id, uint64_t content)
{
	uint64_t id = keys_word_of(command_id);
	*keys = *keys != NULL ? *keys : calloc(1, sizeof(**keys));
	if (*keys != NULL) {
		(*keys)->at[id % TD_KEYS_MAX].id = id;
		(*keys)->at[id % TD_KEYS_MAX].content = content;
	}
}

enum td_key td_keys_look(const struct td_keys *keys, const uint8_t *command_id, uint64_t content)
{
	uint64_t id = keys_word_of(command_id);
	if (keys == NULL || keys->at[id % TD_KEYS_MAX].id != id) {
		return TD_KEY_UNKNOWN;
	}
	return keys->at[id % TD_KEYS_MAX].content == content ? TD_KEY_SAME : TD_KEY_DIFFERS;
}
