/* Any bytes: a schedule or refused; what comes out are legs that a rotation can take. */
#include <stdlib.h>
#include <string.h>

#include "cmd/examples/flight/ssim.h"
#include "runtime/base/assert.h"

struct seen {
	uint32_t legs, last_line, last_diagnosed;
	bool rejected;
};

static void check_leg(void *arg, const struct flight_dated_leg *leg)
{
	struct seen *seen = arg;
	RT_ASSERT(!seen->rejected);
	RT_ASSERT(leg->line >= seen->last_line);
	RT_ASSERT(leg->arrival > leg->departure && leg->arrival - leg->departure < 2 * 1440);
	RT_ASSERT(leg->number >= 1 && leg->number <= 9999 && leg->std < 1440);
	RT_ASSERT(strlen(leg->carrier) >= 2 && strlen(leg->suffix) <= 1);
	RT_ASSERT(strlen(leg->departure_airport) == 3 && strlen(leg->arrival_airport) == 3);
	RT_ASSERT(leg->day_of_origin >= leg->day - 7 && leg->day_of_origin <= leg->day + 1);
	seen->last_line = leg->line;
	seen->legs++;
}

static void check_diagnostic(void *arg, const struct flight_diagnostic *diagnostic)
{
	struct seen *seen = arg;
	RT_ASSERT(!seen->rejected && diagnostic->line >= seen->last_diagnosed);
	RT_ASSERT(diagnostic->line > 0 && diagnostic->column <= FLIGHT_RECORD_BYTES);
	RT_ASSERT(strlen(diagnostic->found) <= FLIGHT_FOUND_MAX);
	seen->last_diagnosed = diagnostic->line;
	seen->rejected = flight_code_severity(diagnostic->code) == FLIGHT_FILE_REJECTED;
}

/* The first two bytes say how the rest is cut into pieces, and whether there is a horizon. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size < 2) {
		return 0;
	}
	size_t piece = data[0] + 1u;
	struct seen seen = {0};
	struct flight_sink sink = {.arg = &seen, .leg = check_leg, .diagnostic = check_diagnostic};
	struct flight_ssim *ssim = calloc(1, sizeof(*ssim));
	RT_ASSERT(ssim != NULL);
	flight_ssim_init(ssim, &sink, data[1] % 2 == 0 ? FLIGHT_OPEN : 20605);
	bool good = true;
	for (size_t at = 2; at < size && good; at += piece) {
		good = flight_ssim_read(ssim, data + at, size - at < piece ? size - at : piece);
	}
	good = flight_ssim_end(ssim);
	RT_ASSERT(good == !seen.rejected && seen.legs == ssim->legs);
	free(ssim);
	return 0;
}
