/*
 * copy_command.h - the built-in commands that append past events with their original timestamps.
 *
 * "$Copy" (`troupe restore --only`) has a stored record as its payload (persistence/record.h).
 *
 * "$Import" (`troupe import`) has an EventPage (troupe.proto) with the entity's next events,
 * encoded as they are stored. An event with `index` 0 begins a record, and gives it its time,
 * metadata and trace. A record whose `by` (the sender's name) is AC_RETENTION_BY comes from a carry
 * command: its events alone give the state. An entity without events may begin with such a record
 * or with a tombstone, at any sequence number. An empty page only checks that importing is
 * possible. The records of one call are not atomic and have no command id, so after a failure the
 * caller must read the entity to learn how far the import got. With BAD_REQUEST, the response's
 * `seq` identifies the invalid event.
 *
 * "$Retract" is an "$Import" of a tombstone, for `troupe import --replace`. The next sweep frees
 * the id, and nothing that belongs to the entity is erased elsewhere.
 *
 * Process managers ignore copied events, except those of "$ImportAndReact". They recognize copies
 * by the prefix of `by`, which no token name can have. A copied record keeps the original's
 * timestamp, so the time of the copy is stored in the field that normally holds the response.
 */
#ifndef ACTORS_CALL_COPY_COMMAND_H
#define ACTORS_CALL_COPY_COMMAND_H

#include "persistence/record.h"

#define AC_COPY_COMMAND             "$Copy"
#define AC_IMPORT_COMMAND           "$Import"
#define AC_IMPORT_AND_REACT_COMMAND "$ImportAndReact"
#define AC_RETRACT_COMMAND          "$Retract"
#define AC_RETRACT_BY               AC_COPY_BY "$replace"
/* As the payload of STATE "$Import": the entity takes only an import's commands, or all again. */
#define AC_IMPORT_HOLD              "h"
#define AC_IMPORT_RELEASE           "r"
#define AC_IMPORT_TRIAL_BYTES       (64u << 20) /* most bytes of one entity's events in a trial */
#define AC_IMPORT_EVENTS_MAX        2000u       /* most events in one import call */
/* The prefix of a copied record's `by`, in place of AC_COPY_BY, if process managers are to react to
 * the record. */
#define AC_REACT_BY                 "import:"
/* The prefix of a copied record's `by`. The token's name follows. */
#define AC_COPY_BY                  "copy:"
/* A copied record keeps the original's timestamp, so its response field stores when the copy was
 * written: Unix ms, little endian, in this many bytes. */
#define AC_COPY_TIME_BYTES          8u

/* The rows of the entities that an import holds (actors/entity/import_hold.h), and their error. */
#define AC_REPLACING_QUEUE "$replacing"
#define AC_REPLACING_PID   AC_REPLACING_QUEUE "|all"
#define AC_BEING_REPLACED \
	"an import is replacing the entity; if it was interrupted, run it again with --replace"

static inline bool ac_import_is_command(struct rt_bytes name)
{
	return rt_bytes_is(name, AC_IMPORT_COMMAND) || rt_bytes_is(name, AC_RETRACT_COMMAND) ||
	       rt_bytes_is(name, AC_IMPORT_AND_REACT_COMMAND);
}

/* Returns true if the name is $Copy, $Import, $ImportAndReact or $Retract. */
static inline bool ac_copy_is_command(struct rt_bytes name)
{
	return name.size > 0 && name.data[0] == '$' &&
	       (rt_bytes_is(name, AC_COPY_COMMAND) || ac_import_is_command(name));
}

/* Returns true if `by`, a record's sender, marks the record as a copy whose events process managers
 * ignore. */
static inline bool ac_copy_is_by(struct rt_bytes by)
{
	return rt_bytes_has_prefix(by, AC_COPY_BY);
}

static inline bool ac_copy_is_any_by(struct rt_bytes by)
{
	return ac_copy_is_by(by) || rt_bytes_has_prefix(by, AC_REACT_BY);
}

/* Returns true if the record was copied or imported, and so has its original's timestamp. */
static inline bool ac_copy_is_record(const struct ps_record *record)
{
	return ac_copy_is_any_by(record->by);
}

/* Returns when a command's record was written. For a record that was copied from a backup or
 * imported, that is the time of the copy, which the record stores in place of a response. */
static inline uint64_t ac_copy_written_ms(const struct ps_record *record)
{
	return ac_copy_is_record(record) && record->answer.size == AC_COPY_TIME_BYTES
		       ? rt_get_le(record->answer.data, AC_COPY_TIME_BYTES)
		       : record->time_ms;
}

#endif
