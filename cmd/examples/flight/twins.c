/*
 * twins.c - formats flight designators, and maintains the groups of legs that share a designator.
 */
#include <string.h>
#include <troupe/aggregate.h>

#include "cmd/examples/flight/schedule.h"
#include "runtime/base/bytes.h"
#include "runtime/base/container.h"
#include "runtime/base/date.h"
#include "runtime/base/hash.h"

/* ---- designators --------------------------------------------------------------------------- */

static char *add_chars(char *at, const char *chars, size_t max)
{
	for (size_t i = 0; i < max && chars[i] != '\0'; i++) {
		*at++ = chars[i];
	}
	return at;
}

void flight_designator(const struct flight_leg *leg, char out[FLIGHT_DESIGNATOR])
{
	char *at = add_chars(out, leg->carrier, sizeof(leg->carrier));
	at = rt_put_decimal(at, leg->number);
	at = add_chars(at, &leg->suffix, 1);
	*at++ = '/';
	at = add_chars(at, leg->from, sizeof(leg->from));
	*at++ = '/';
	rt_date_print(flight_leg_day(leg), at);
}

static bool same_designator(const struct flight_leg *a, const struct flight_leg *b)
{
	return a->number == b->number && a->suffix == b->suffix &&
	       memcmp(a->carrier, b->carrier, sizeof(a->carrier)) == 0 &&
	       memcmp(a->from, b->from, sizeof(a->from)) == 0 &&
	       flight_leg_day(a) == flight_leg_day(b);
}

static uint32_t hash_designator(const struct flight_leg *leg)
{
	uint64_t flight = (uint64_t)leg->number << 8 | (uint8_t)leg->suffix;
	uint64_t places = 0;
	memcpy(&places, leg->carrier, sizeof(leg->carrier));
	memcpy((char *)&places + sizeof(leg->carrier), leg->from, sizeof(leg->from));
	uint64_t day = (uint32_t)flight_leg_day(leg);
	return (uint32_t)rt_hash_mix(rt_hash_mix(places) ^ (flight << 32 | day));
}

/* ---- groups --------------------------------------------------------------------------------- */

int flight_twins_compare(const struct flight_node *a, const struct flight_node *b)
{
	return strcmp(RT_CONTAINER(a, struct flight_twins, node)->designator,
		RT_CONTAINER(b, struct flight_twins, node)->designator);
}

struct flight_twins *flight_schedule_twins(
	const struct flight_schedule *schedule, const char *designator)
{
	struct flight_twins key;
	size_t size = strlen(designator);
	if (size >= sizeof(key.designator)) {
		return NULL;
	}
	memcpy(key.designator, designator, size + 1);
	struct flight_node *node = flight_order_next(&schedule->twins, &key.node, true);
	return node != NULL && flight_twins_compare(node, &key.node) == 0
		       ? RT_CONTAINER(node, struct flight_twins, node)
		       : NULL;
}

struct flight_flown *flight_schedule_twin(const struct flight_schedule *schedule,
	const struct flight_twins *twins, const struct flight_flown *after)
{
	const struct flight_link *link = after == NULL ? NULL : &after->link;
	while ((link = flight_table_next(&schedule->legs, twins->hash, link)) != NULL) {
		struct flight_flown *flown = RT_CONTAINER(link, struct flight_flown, link);
		char designator[FLIGHT_DESIGNATOR];
		flight_designator(&flown->leg, designator);
		if (strcmp(designator, twins->designator) == 0) {
			return flown;
		}
	}
	return NULL;
}

/* Returns true if another leg has the same designator: carrier, flight number, suffix, departure
 * airport and day. `leg` itself must not be in schedule->legs. */
static bool has_twin(const struct flight_schedule *schedule, const struct flight_leg *leg)
{
	const struct flight_link *link = NULL;
	uint32_t hash = hash_designator(leg);
	while ((link = flight_table_next(&schedule->legs, hash, link)) != NULL) {
		if (same_designator(&RT_CONTAINER(link, struct flight_flown, link)->leg, leg)) {
			return true;
		}
	}
	return false;
}

void flight_twins_enter(struct flight_schedule *schedule, struct flight_flown *flown)
{
	const struct flight_leg *leg = &flown->leg;
	bool alone = !has_twin(schedule, leg);
	flight_table_add(&schedule->legs, &flown->link, hash_designator(leg));
	if (alone) {
		return;
	}
	char designator[FLIGHT_DESIGNATOR];
	flight_designator(leg, designator);
	struct flight_twins *twins = flight_schedule_twins(schedule, designator);
	if (twins == NULL) {
		twins = troupe_alloc(sizeof(*twins));
		*twins = (struct flight_twins){.hash = hash_designator(leg), .count = 1};
		memcpy(twins->designator, designator, sizeof(designator));
		flight_order_add(&schedule->twins, &twins->node);
		schedule->twins_count++;
	}
	twins->count++;
}

void flight_twins_leave(struct flight_schedule *schedule, struct flight_flown *flown)
{
	flight_table_remove(&schedule->legs, &flown->link);
	if (!has_twin(schedule, &flown->leg)) {
		return;
	}
	char designator[FLIGHT_DESIGNATOR];
	flight_designator(&flown->leg, designator);
	struct flight_twins *twins = flight_schedule_twins(schedule, designator);
	if (--twins->count == 1) {
		flight_order_remove(&schedule->twins, &twins->node);
		schedule->twins_count--;
		troupe_free(twins);
	}
}
