/*
 * position.h - parses and prints feed positions. A position has an offset for each shard, and its
 * text is opaque to clients.
 *
 * The plain form is "f1." followed by each shard's offset in hexadecimal, separated by dots, with
 * zero offsets left empty. The form "f2." adds "-" and a history mark after each offset. A mark has
 * six digits that identify the history of the log; they differ if a store was restored from a
 * backup and then diverged. Mark 0 means unknown, and is omitted.
 *
 * A mark comes from a Raft term and not from an id of the store, so nobody has to notice a restore,
 * and earlier positions stay valid.
 *
 * Threads: any thread may call these functions. They allocate no memory.
 */
#ifndef PROTO_POSITION_H
#define PROTO_POSITION_H

#include <stdint.h>

#define PR_POSITION_MAX(shards) (8u + 24u * (shards))
#define PR_MARK_MAX             0xffffffu

void pr_position_print(const uint64_t *offsets, uint32_t shard_count, char *out);
/* Prints a position with a history mark for each shard. Each mark is at most PR_MARK_MAX. */
void pr_position_print_marked(
	const uint64_t *offsets, const uint32_t *marks, uint32_t shard_count, char *out);
/* Parses a position in either form. History marks are checked for syntax, but not returned. Returns
 * false if the text is not a valid position for shard_count shards. */
bool pr_position_parse(const char *token, uint64_t *offsets, uint32_t shard_count);
/* Like pr_position_parse, and also returns each shard's history mark, or 0 if it has none. */
bool pr_position_parse_marked(
	const char *token, uint64_t *offsets, uint32_t *marks, uint32_t shard_count);

/* Removes the history marks from a position in place, for a node that does not understand them.
 * Returns false if the position has no marks. */
bool pr_position_unmark(char *token);

#endif
