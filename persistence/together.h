/*
 * together.h - how a transaction is stored in a log: troupe.Together of persistence/record.proto,
 * and the rows of locks and verdicts (commit or failure), which are stored as timers.
 *
 * Memory: decoded values borrow the bytes that they were decoded from.
 */
#ifndef PERSISTENCE_TOGETHER_H
#define PERSISTENCE_TOGETHER_H

#include "persistence/record.h"
#include "proto/together.h"

#define PS_TOGETHER_BYTES 64u /* maximum size of ps_together_pack's output */
/* A transaction's locks on entities and its verdict (commit or failure) are stored as timer rows
 * with this persistence id and queue. In a lock's row, the field `what` holds the record that the
 * entity's command has prepared, and `payload` the message for the next entity. In a verdict's row,
 * `what` holds a Together message, and there is no payload. */
#define PS_TOGETHER_PID   "$together|all"
#define PS_TOGETHER_QUEUE "$together"

struct ps_together { /* record.proto explains the fields */
	uint8_t id[PR_TOGETHER_ID];
	uint32_t parts, position, events;
	uint32_t code, failed;
	uint32_t cause_shard;
	uint64_t cause_offset;
};

struct rt_bytes ps_together_pack(
	const struct ps_together *together, uint8_t out[PS_TOGETHER_BYTES]);
/* Returns false if the bytes are empty or malformed. */
bool ps_together_unpack(struct rt_bytes packed, struct ps_together *out);

/* Returns true if the record locks an entity for a transaction. *out is then the record that the
 * entity's command has prepared, which is written when the lock is released. */
bool ps_together_prepared(const struct ps_record *record, struct ps_record *out);

#endif
