/*
 * health.h - tracks the problems of a node's disk. The store records failed reads here, and the
 * shard threads add the symptoms that they observe (sharding/region/disk_health.c).
 *
 * Threads: any thread may call these functions.
 */
#ifndef PERSISTENCE_REPAIR_HEALTH_H
#define PERSISTENCE_REPAIR_HEALTH_H

#include <uv.h>

#include "persistence/store.h"

#define PS_NO_SHARD        UINT32_MAX
#define PS_FILE_NAME_BYTES 32u
/* Maximum damaged files in the list; any more are recorded when they are found again. Repairing a
 * file can require repairing the next one first, so the list must hold a whole day's repairs. */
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
	uint32_t shard; /* the shard of the first read that failed, or PS_NO_SHARD */
};

struct ps_health {
	_Atomic uint64_t failed_reads, io_errors;
	/* When the last symptom was seen, and how long the ailment lasts after that. */
	_Atomic uint64_t symptom_ms, lasts_ms;
	_Atomic enum ps_ailment ailment;
	uv_mutex_t lock;               /* guards changes to the fields below */
	char suspect[RT_ERRINFO_TEXT]; /* the last read I/O error, until the scrub checks it */
	_Atomic uint32_t damage_count;
	struct ps_damage damages[PS_DAMAGES_MAX]; /* one for each file, the oldest first */
};

/* Records a read that failed with RT_E_IO or RT_E_CORRUPT, and ignores other results. Pass
 * RT_E_CORRUPT only for real damage, because it starts a repair of the file that `why` names. */
void ps_health_note_read(struct ps_store *store, uint32_t shard, rt_err err, const char *why);
uint64_t ps_health_failed_reads(const struct ps_store *store);
/* Returns the number of failed reads that were not caused by damage. */
uint64_t ps_health_io_errors(const struct ps_store *store);

/* Describes the oldest unrepaired damage, or else a shard whose index is being rebuilt. Returns ""
 * if there is neither. The text is valid until this thread's next call. */
const char *ps_health_damage(struct ps_store *store);
uint32_t ps_health_count_damage(const struct ps_store *store);
/* Returns true while damage that was found in the shard awaits its repair. Does not block. */
bool ps_health_is_damaged(struct ps_store *store, uint32_t shard);
/* Copies the entry at `index` of the damage list, or returns false if there is none. Only one
 * thread may call ps_health_forget_damage, so that its indexes stay valid. */
bool ps_health_get_damage(struct ps_store *store, uint32_t index, struct ps_damage *out);
void ps_health_forget_damage(struct ps_store *store, uint32_t index);
/* Copies the name of the first table file or blob file of the database that a message mentions.
 * Returns false, with an empty name, if there is none. */
bool ps_health_find_file(const char *text, char out[PS_FILE_NAME_BYTES]);
/* Returns true while a shard's index is being rebuilt after damage. */
bool ps_health_is_rebuilding(const struct ps_store *store, uint32_t shard);

/* Returns the total time that the journal's writer has waited for the indexer or for checkpoints,
 * which move records into RocksDB. */
uint64_t ps_health_stall_ns(const struct ps_store *store);

/* Records one sign of a disk problem (`ailment`). The problem counts as present for 10 s after its
 * last sign. That time doubles, up to 640 s, if the problem returns within 10 minutes. */
void ps_health_note_symptom(struct ps_store *store, enum ps_ailment ailment, uint64_t now_ms);
enum ps_ailment ps_health_ailment(const struct ps_store *store, uint64_t now_ms);
/* Returns true if the store is damaged, or has had a symptom in the last 5 s. */
bool ps_health_is_acute(const struct ps_store *store, uint64_t now_ms);
/* Returns a clause such as "its writes hang", or "" for PS_WELL. */
const char *ps_ailment_text(enum ps_ailment ailment);

#endif
