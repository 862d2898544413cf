/*
 * splices.h - collects replacements within the events of one record, and turns them into a
 * RecordPatch (persistence/sweep/sweep.proto).
 *
 * Threads: one thread at a time.
 */
#ifndef ACTORS_SWEEP_SPLICES_H
#define ACTORS_SWEEP_SPLICES_H

#include "persistence/record.h"
#include "proto/json.h"

/* A list of byte replacements. A zeroed struct is an empty list. */
struct ac_splices {
	struct ac_splice {
		struct rt_bytes old; /* the bytes to replace; points into the record */
		size_t at, size;     /* where the new bytes are in `inserted` */
	} *list;
	size_t count, cap;
	struct pr_buffer inserted;
};
void ac_splices_done(struct ac_splices *splices);

/* Replaces a JSON value, a whole protobuf field, or a value of the record's metadata. A replacement
 * that lies inside another one is ignored. */
void ac_splices_add(struct ac_splices *splices, struct rt_bytes old, struct rt_bytes insert);
/* Removes the event's tags that contain the text as a whole word. */
void ac_splices_drop_tags(
	struct ac_splices *splices, const struct ps_event *event, struct rt_bytes word);
bool ac_text_has_word(struct rt_bytes text, struct rt_bytes word);

/* Returns the malloc'd RecordPatch, and empties the list. It also corrects the lengths of the
 * protobuf fields around each replacement. Sets *out_growth to how much longer the record gets. */
struct rt_bytes ac_splices_pack(struct ac_splices *splices, uint64_t offset,
	const struct ps_record *record, bool drops_metadata, ptrdiff_t *out_growth);

#endif
