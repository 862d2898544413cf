/*
 * fields.h - the field numbers of the messages in proto/work.proto that are encoded and decoded by
 * hand.
 */
#ifndef CMD_TROUPE_WORK_FIELDS_H
#define CMD_TROUPE_WORK_FIELDS_H

/* The fields of each message begin on a new line. A name that ends in _FIELDS is that message's
 * last field number plus 1. */
/* clang-format off */
enum {
	TURNS_BATCH = 1, TURNS_TURN, TURNS_FORGET, TURNS_NODE, TURNS_STAY,
	TURN_KEY = 1, TURN_TYPE, TURN_ID, TURN_SEQ, TURN_SNAPSHOT, TURN_EVENT, TURN_ASK, TURN_TIME,
		TURN_SAVE_AT, TURN_FRESH, TURN_CACHE_AT, TURN_FIELDS,
	EVENT_NAME = 1, EVENT_VERSION, EVENT_PAYLOAD, EVENT_TAG, EVENT_TIME, EVENT_FIELDS,
	ASK_KIND = 1, ASK_NAME, ASK_PAYLOAD, ASK_COMMAND_ID, ASK_RANDOM, ASK_METADATA, ASK_FIELDS,
	RESULTS_RESULT = 1,
	RESULT_OUTCOME = 1, RESULT_SNAPSHOT, RESULT_MISSING, RESULT_BROKEN,
	OUTCOME_CODE = 1, OUTCOME_EVENT, OUTCOME_REPLY, OUTCOME_ERROR
};
/* clang-format on */

#endif
