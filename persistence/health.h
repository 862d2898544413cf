/*
 * health.h - what is wrong with a node's disk. Failed reads are noted here by the store, and the
 * shard threads add what they observe (sharding/region/disk_health.c).
 *
 * Threads: any.
 */
#ifndef PERSISTENCE_HEALTH_H
#define PERSISTENCE_HEALTH_H

#include "persistence/store.h"

#define PS_NO_SHARD UINT32_MAX

enum ps_ailment {
	PS_WELL,
	PS_WRITES_SLOW,
	PS_WRITES_HANG,
	PS_READS_HANG,
	PS_READS_FAIL,
	PS_DAMAGED /* lasts until the store is closed */
};

struct ps_health {
	_Atomic uint64_t failed_reads;
	_Atomic uint64_t symptom_ms,
		lasts_ms; /* when the last one was seen, and for how long it counts */
	_Atomic enum ps_ailment ailment;
	_Atomic bool is_damaged, has_damage_text;
	char damage[RT_ERRINFO_TEXT + 24]; /* written once, before `has_damage_text` */
};

/* Notes a read that has failed with RT_E_IO or RT_E_CORRUPT, and ignores other results. */
void ps_health_note_read(struct ps_store *store, uint32_t shard, rt_err err, const char *why);
uint64_t ps_health_failed_reads(const struct ps_store *store);
/* Returns the shard and the file of the first failed checksum, or "". */
const char *ps_health_damage(const struct ps_store *store);

/* Grows while the writer waits for the indexer or for a checkpoint. */
uint64_t ps_health_stall_ns(const struct ps_store *store);

/* The ailment lasts for 10 s after its last symptom, and twice as long after each relapse. */
void ps_health_note_symptom(struct ps_store *store, enum ps_ailment ailment, uint64_t now_ms);
enum ps_ailment ps_health_ailment(const struct ps_store *store, uint64_t now_ms);
/* Returns true if the store is damaged, or has had a symptom in the last 5 s. */
bool ps_health_is_acute(const struct ps_store *store, uint64_t now_ms);
/* Returns a clause such as "its writes hang", or "" for PS_WELL. */
const char *ps_ailment_text(enum ps_ailment ailment);

#endif
