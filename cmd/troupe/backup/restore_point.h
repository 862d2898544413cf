/*
 * restore_point.h - which records of a backup belong to the moment that somebody has named.
 *
 * A shard has its records up to `least` in any case, and further ones up to `most` until the first
 * whose time is later than the moment's.
 */
#ifndef CMD_TROUPE_BACKUP_RESTORE_POINT_H
#define CMD_TROUPE_BACKUP_RESTORE_POINT_H

#include "persistence/backup/backup.h"
#include "persistence/record.h"

/* One record of a backup. */
struct tr_stored {
	uint32_t shard;
	uint64_t offset;
	struct rt_bytes bytes;
	struct ps_record record;
};

struct tr_term {
	uint64_t number;
	uint32_t mark;
};

struct tr_point {
	uint64_t *least, *most; /* of each shard */
	uint32_t *marks;        /* likewise, of a position that has them; else zeroes */
	struct tr_term *terms;  /* where there are marks: of the record that was asked for last */
	uint64_t time_ms;
	uint64_t seq; /* a sequence number was named; 0: none */
};

/* at: as typed; NULL: the moment of the last backup. RT_E_INVAL: why it is no moment of this one. */
RT_NODISCARD rt_err tr_point_read(
	struct ps_backup *backup, const char *at, struct tr_point *out, struct rt_errinfo *info);
void tr_point_done(struct tr_point *point);
/* Fills stored->record from its bytes. RT_E_CORRUPT. */
RT_NODISCARD rt_err tr_stored_decode(struct tr_stored *stored, struct rt_errinfo *info);
/* To be asked for the records of a shard in their order, from the first on. RT_E_INVAL: the position
 * is of another history. */
RT_NODISCARD rt_err tr_point_includes(
	struct tr_point *point, const struct tr_stored *stored, bool *out, struct rt_errinfo *info);

#endif
