/*
 * health.h - what is wrong with a node's disk. Failed reads are noted here by the store, and the
 * shard threads add what they observe (sharding/region/disk_health.c).
 *
 * Threads: any.
 */
#ifndef PERSISTENCE_REPAIR_HEALTH_H
#define PERSISTENCE_REPAIR_HEALTH_H

#include <uv.h>

#include "persistence/store.h"

#define PS_NO_SHARD        UINT32_MAX
#define PS_FILE_NAME_BYTES 32u
/* Further damage is noted when it is found again. A file's repair can need that of the next file first, so
 * the list must hold all that a day may repair. */
#define PS_DAMAGES_MAX     512u

enum ps_ailment {
	PS_WELL,
	PS_WRITES_SLOW,
	PS_WRITES_HANG,
	PS_READS_SLOW,
	PS_READS_HANG,
	PS_READS_FAIL,
	PS_DAMAGED /* lasts until it is repaired (repair.h) */
};

struct ps_damage {
	char file[PS_FILE_NAME_BYTES]; /* the name of a table file, or "" */
	char text[RT_ERRINFO_TEXT + 24];
	uint32_t shard; /* of the first read that failed, or PS_NO_SHARD */
};

struct ps_health {
	_Atomic uint64_t failed_reads, io_errors;
	_Atomic uint64_t symptom_ms,
		lasts_ms; /* when the last one was seen, and for how long it counts */
	_Atomic enum ps_ailment ailment;
	uv_mutex_t lock; /* guards changes to the rest */
	char suspect
		[RT_ERRINFO_TEXT]; /* the last I/O error of a read, until the scrub looks into it */
	_Atomic uint32_t damage_count;
	struct ps_damage damages[PS_DAMAGES_MAX]; /* one for each file, the oldest first */
};

/* Notes a read that has failed with RT_E_IO or RT_E_CORRUPT, and ignores other results.
 * RT_E_CORRUPT starts a repair of the file whose path is in `why`, so it must mean damage. */
void ps_health_note_read(struct ps_store *store, uint32_t shard, rt_err err, const char *why);
uint64_t ps_health_failed_reads(const struct ps_store *store);
/* Counts the failed reads that were not caused by damage. */
uint64_t ps_health_io_errors(const struct ps_store *store);

/* Returns the shard and the file of the oldest damage, a shard that is being rebuilt, or "". The text is valid until this thread's next
 * call. */
const char *ps_health_damage(struct ps_store *store);
uint32_t ps_health_count_damage(const struct ps_store *store);
/* Returns true while damage that was found in the shard awaits its repair. Does not block. */
bool ps_health_is_damaged(struct ps_store *store, uint32_t shard);
/* Returns false if there are not so many. Only one thread may forget, so that its indexes stay valid. */
bool ps_health_get_damage(struct ps_store *store, uint32_t index, struct ps_damage *out);
void ps_health_forget_damage(struct ps_store *store, uint32_t index);
/* Copies the name of the first table file or blob file of the database that a message mentions. Returns
 * false, with an empty name, if there is none. */
bool ps_health_find_file(const char *text, char out[PS_FILE_NAME_BYTES]);
/* Returns true while a shard's index is being rebuilt after damage. */
bool ps_health_is_rebuilding(const struct ps_store *store, uint32_t shard);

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
