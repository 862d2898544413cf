/*
 * mix.h - what a load calls: commands and queries with their weights, and to which entities.
 *
 * A call follows from the seed and its number alone, whichever thread sends it and when.
 *
 * Memory: borrows the texts of its operations. Threads: any may draw.
 */
#ifndef CMD_TROUPE_BENCH_MIX_H
#define CMD_TROUPE_BENCH_MIX_H

#include <troupe/client.h>

#include "cmd/troupe/bench/template.h"
#include "proto/json.h"
#include "proto/wire.h"

#define TR_OPERATIONS_MAX 64u
#define TR_PREFIX_MAX     100u
#define TR_DEPOSIT_MIN    8u
#define TR_DEPOSIT_MAX    1000u

struct tr_operation {
	enum troupe_kind kind;
	char type[PR_TYPE_MAX + 1]; /* "": the mix's */
	char name[PR_NAME_MAX + 1];
	double weight;
	bool json;
	struct tr_template payload;
};

struct tr_operations {
	struct tr_operation at[TR_OPERATIONS_MAX];
	uint32_t count;
};

struct tr_mix {
	struct tr_operations setup; /* each to every entity, before the load */
	struct tr_operations load;
	char type[PR_TYPE_MAX + 1], prefix[TR_PREFIX_MAX + 1];
	struct tr_keys keys;
	uint64_t seed;
	/* Set by tr_mix_prepare. */
	double weights;
	size_t size_max; /* of payloads with placeholders */
	struct pr_buffer escaped_prefix;
	uint8_t deposit[TR_DEPOSIT_MAX + 32];
};

/* One call, which points into this. */
struct tr_drawn {
	struct troupe_call call;
	uint32_t operation; /* its index */
	char id[PR_ID_MAX + 1];
};

/* Adds "[WEIGHT] [TYPE/]NAME [JSON]". RT_E_INVAL: info says what is wrong with it. */
RT_NODISCARD rt_err tr_operations_add(struct tr_operations *operations, enum troupe_kind kind,
	struct rt_bytes text, struct rt_errinfo *info);
void tr_operations_done(struct tr_operations *operations);

/* The load of a mix without operations: deposits of so many bytes, to accounts that are opened. */
void tr_mix_deposits(struct tr_mix *mix, size_t size);
/* After the last change, before the first draw. */
RT_NODISCARD rt_err tr_mix_prepare(struct tr_mix *mix, uint32_t entities, struct rt_errinfo *info);
/* The call of that number, from 0. Those of the set-up go through all entities, one operation after
 * the other. room: size_max bytes for the payload. */
void tr_mix_draw(
	const struct tr_mix *mix, bool setup, uint64_t number, char *buffer, struct tr_drawn *out);
void tr_mix_done(struct tr_mix *mix);

#endif
