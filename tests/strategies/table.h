/*
 * table.h - the read model of tests/strategies/: per entity how many events were taken and the hash
 * over them, and how late they were.
 *
 * Threads: any; one lock. Failure: an event that leaves a gap ends the process with code 3, since
 * no strategy may let one through.
 */
#ifndef TESTS_STRATEGIES_TABLE_H
#define TESTS_STRATEGIES_TABLE_H

#include <stddef.h>
#include <stdint.h>

#define TABLE_ENTITIES 65536u

/* Events of entities named PREFIX and a number count, expected of them in all. */
void table_open(const char *prefix, uint64_t expected);
/* -1: not ours. */
int64_t table_number(const char *id, size_t size);
uint64_t table_seq(int64_t number);
/* payload: a packed Added. False: it was taken before. */
bool table_take(
	int64_t number, uint64_t seq, const void *payload, size_t payload_size, uint64_t time_ms);
/* What is taken from here on is taken back by table_roll_back. */
void table_begin(void);
void table_roll_back(void);

bool table_complete(void);
/* False: nothing new for so long. */
bool table_wait(uint32_t idle_s);
void table_count_request(void);
/* Lines "entity count hex16" into the file, figures to standard output. */
bool table_report(const char *path, const char *more);

#endif
