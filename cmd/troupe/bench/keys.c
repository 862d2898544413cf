/* keys.c - the uniform, sequential, Zipf and hot-spot distributions of a load test. */
#include "cmd/troupe/bench/keys.h"

#include <math.h>
#include <stdio.h>

#include "cmd/troupe/bench/number.h"

static rt_err keys_read_share(struct rt_bytes *text, double *out, struct rt_errinfo *info)
{
	const struct rt_bytes all = *text;
	double percent = 0;
	if (tr_number_parse(text, &percent, NULL) != RT_OK || !rt_scan_word(text, "%") ||
		percent <= 0 || percent > 100) {
		return rt_scan_expected("a share above 0% and up to 100%", all, info);
	}
	*out = percent / 100;
	return RT_OK;
}

static rt_err keys_read_more(struct rt_bytes *text, struct tr_keys *out, struct rt_errinfo *info)
{
	const struct rt_bytes all = *text;
	if (out->kind == TR_KEYS_ZIPF) {
		RT_TRY(tr_number_parse(text, &out->exponent, info));
		return out->exponent > 0 && out->exponent <= 10
			       ? RT_OK
			       : rt_scan_expected("an exponent above 0 and up to 10", all, info);
	}
	RT_TRY(keys_read_share(text, &out->hot_entities, info));
	if (!rt_scan_word(text, ":")) {
		return rt_scan_expected(
			"the shares of entities and of calls, such as 10%:90%", all, info);
	}
	return keys_read_share(text, &out->hot_calls, info);
}

rt_err tr_keys_read(struct rt_bytes text, struct tr_keys *out, struct rt_errinfo *info)
{
	*out = (struct tr_keys){.exponent = 0.99, .hot_entities = 0.1, .hot_calls = 0.9};
	if (rt_scan_word(&text, "sequential")) {
		out->kind = TR_KEYS_SEQUENTIAL;
	} else if (rt_scan_word(&text, "zipf") || rt_scan_word(&text, "zipfian")) {
		out->kind = TR_KEYS_ZIPF;
	} else if (rt_scan_word(&text, "hot") || rt_scan_word(&text, "hotspot")) {
		out->kind = TR_KEYS_HOT;
	} else if (!rt_scan_word(&text, "uniform")) {
		return rt_scan_expected(
			"uniform, sequential, zipf[:EXPONENT] or hot[:10%:90%]", text, info);
	}
	if (out->kind >= TR_KEYS_ZIPF && rt_scan_word(&text, ":")) {
		RT_TRY(keys_read_more(&text, out, info));
	}
	return tr_number_expect_end(text, info);
}

void tr_keys_print(const struct tr_keys *keys, char *out, size_t capacity)
{
	if (keys->kind == TR_KEYS_ZIPF) {
		snprintf(out, capacity, "zipf:%g", keys->exponent);
	} else if (keys->kind == TR_KEYS_HOT) {
		snprintf(out, capacity, "hot:%g%%:%g%%", keys->hot_entities * 100,
			keys->hot_calls * 100);
	} else {
		snprintf(out, capacity, "%s",
			keys->kind == TR_KEYS_UNIFORM ? "uniform" : "sequential");
	}
}

/* Returns the integral of x^-exponent from 1 to x. */
static double keys_area(double exponent, double x)
{
	return exponent == 1 ? log(x) : expm1((1 - exponent) * log(x)) / (1 - exponent);
}

static double keys_area_inverse(double exponent, double area)
{
	return exp(exponent == 1 ? area : log1p((1 - exponent) * area) / (1 - exponent));
}

void tr_keys_spread(struct tr_keys *keys, uint32_t count)
{
	keys->count = count;
	keys->hot_count = (uint32_t)fmax(1, round(keys->hot_entities * count));
	keys->zipf_low = keys_area(keys->exponent, 1.5) - 1;
	keys->zipf_high = keys_area(keys->exponent, count + 0.5);
}

/* Draws by rejection-inversion (Hoermann and Derflinger). The curve is convex, so its area from k -
 * 1/2 to k + 1/2 is at least k^-exponent. Exactly that much of the area is accepted for k. */
static uint32_t keys_zipf(const struct tr_keys *keys, struct rt_random *random)
{
	for (;;) {
		double area = keys->zipf_low +
			      tr_keys_random_unit(random) * (keys->zipf_high - keys->zipf_low);
		double x = keys_area_inverse(keys->exponent, area);
		double rank = fmin(fmax(round(x), 1), keys->count);
		if (x >= rank || area >= keys_area(keys->exponent, rank + 0.5) -
						 pow(rank, -keys->exponent)) {
			return (uint32_t)rank - 1;
		}
	}
}

uint32_t tr_keys_draw(const struct tr_keys *keys, uint64_t number, struct rt_random *random)
{
	switch (keys->kind) {
	case TR_KEYS_SEQUENTIAL:
		return (uint32_t)(number % keys->count);
	case TR_KEYS_ZIPF:
		return keys_zipf(keys, random);
	case TR_KEYS_HOT:
		if (keys->hot_count == keys->count ||
			tr_keys_random_unit(random) < keys->hot_calls) {
			return rt_random_below(random, keys->hot_count);
		}
		return keys->hot_count + rt_random_below(random, keys->count - keys->hot_count);
	default:
		return rt_random_below(random, keys->count);
	}
}
