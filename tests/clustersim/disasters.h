/*
 * disasters.h - worlds with sweeps in which all nodes are lost at once. The product's own code then
 * recovers one node's disk, or restores a backup from real files, and the world goes on as a new cluster.
 */
#ifndef TESTS_CLUSTERSIM_DISASTERS_H
#define TESTS_CLUSTERSIM_DISASTERS_H

#include "tests/clustersim/sweeps.h"

/* What a restore says it has done. */
struct cs_restored {
	uint64_t ends[CS_SHARDS];
	const uint64_t *backed_up; /* the ends of the newest backup */
	uint64_t meta_end;         /* of the chosen one */
	const char *report;        /* tr_erasures_report, as JSON */
};

/* Returns how many of the committed records the disk of node 1 has. */
uint64_t cs_disaster_model_common(const struct cs *cs, uint32_t shard);
/* Checks the disk of node 1 against the truth, and takes the truth and its models back to that disk.
 * `restored` is NULL after a recovery. */
void cs_disaster_model_rewind(struct cs *cs, const struct cs_restored *restored);

#endif
