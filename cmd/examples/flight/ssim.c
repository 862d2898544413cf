/*
 * ssim.c - splits an SSIM file into records, checks their structure and order, and passes the dated
 * legs and the diagnostics to the sink. series.c parses the leg records.
 */
#include "cmd/examples/flight/ssim.h"

#include <string.h>

#include "cmd/examples/flight/leg.h"
#include "runtime/base/bytes.h"
#include "runtime/base/date.h"
#include "runtime/base/hash.h"

#define SERIAL_LAST 999999u /* the highest serial number; it wraps around to 2 */
#define SEEN_NEAR   8u      /* number of entries of `seen` that are probed for a hash */
#define SERIAL      195u
#define CHECK       188u

static const char title[] = "AIRLINE STANDARD SCHEDULE DATA SET";

void flight_ssim_init(struct flight_ssim *ssim, const struct flight_sink *sink, int32_t horizon)
{
	ssim->sink = *sink;
	ssim->horizon = horizon;
}

static void ssim_report(struct flight_ssim *ssim, struct flight_diagnostic diagnostic)
{
	diagnostic.line = ssim->line;
	ssim->rejected |= flight_code_severity(diagnostic.code) == FLIGHT_FILE_REJECTED;
	ssim->sink.diagnostic(ssim->sink.arg, &diagnostic);
}

static void ssim_say(struct flight_ssim *ssim, enum flight_code code, uint32_t column, size_t size)
{
	ssim_report(ssim, flight_diagnose(code, ssim->record, column, size));
}

/* ---- checks for all record types ---- */

static void say_length(struct flight_ssim *ssim)
{
	struct flight_diagnostic diagnostic = {.code = FLIGHT_E_LENGTH};
	(void)rt_put_decimal(diagnostic.found, ssim->length);
	ssim_report(ssim, diagnostic);
}

/* Pads a short record with spaces, but only if the file's first record was short too: an editor
 * that strips trailing spaces strips them from all records. */
static void add_blanks(struct flight_ssim *ssim)
{
	ssim->trimmed |= !ssim->header && !ssim->unbroken;
	if (ssim->trimmed && ssim->size < FLIGHT_RECORD_BYTES) {
		memset(ssim->record + ssim->size, ' ', FLIGHT_RECORD_BYTES - ssim->size);
		ssim->size = FLIGHT_RECORD_BYTES;
		ssim_say(ssim, FLIGHT_W_MISSING_BLANKS, 0, 0);
	}
}

/* Checks the record's length and characters. Returns false if the record is rejected. */
static bool check_bytes(struct flight_ssim *ssim)
{
	uint32_t control = 0;
	uint32_t foreign = 0;
	if (ssim->size < FLIGHT_RECORD_BYTES) {
		add_blanks(ssim);
	}
	if (ssim->size < FLIGHT_RECORD_BYTES || ssim->garbage) {
		say_length(ssim);
		return false;
	}
	for (uint32_t i = FLIGHT_RECORD_BYTES; i > 0; i--) {
		unsigned char c = (unsigned char)ssim->record[i - 1];
		control = c < ' ' || c == 0x7f ? i : control;
		foreign = c > 0x7f ? i : foreign;
	}
	if (control != 0) {
		ssim_say(ssim, FLIGHT_E_CONTROL_CHAR, control, 1);
		return false;
	}
	if (foreign != 0) {
		ssim_say(ssim, FLIGHT_W_NON_ASCII, foreign, 1);
	}
	if (ssim->longer) {
		ssim_say(ssim, FLIGHT_W_TRAILING_BLANKS, 0, 0);
	}
	return true;
}

static uint32_t serial_after(uint32_t serial, uint32_t records)
{
	uint32_t next = serial + records;
	return next <= SERIAL_LAST ? next : (next - 2) % (SERIAL_LAST - 1) + 2;
}

/* Warns about a gap in the serial numbers, which may or may not count all-zero filler records. A
 * record without a valid serial number is assumed to have the expected one. */
static void check_serial(struct flight_ssim *ssim, bool good)
{
	uint32_t next = serial_after(ssim->serial, 1);
	int serial = good ? rt_date_digits(ssim->record + SERIAL - 1, 6) : -1;
	if (serial < 0) {
		ssim->serial = next;
		if (good) {
			ssim_say(ssim, FLIGHT_W_SERIAL_FORMAT, SERIAL, 6);
		}
		return;
	}
	if (ssim->header && (uint32_t)serial != next &&
		(uint32_t)serial != serial_after(ssim->serial, 1 + ssim->zeros)) {
		ssim_say(ssim, FLIGHT_W_SERIAL_GAP, SERIAL, 6);
	}
	ssim->serial = (uint32_t)serial;
}

/* ---- records -------------------------------------------------------------------------------- */

static void read_header(struct flight_ssim *ssim)
{
	if (memcmp(ssim->record + 1, title, sizeof(title) - 1) != 0) {
		ssim_say(ssim, FLIGHT_W_HEADER_TITLE, 2, sizeof(title) - 1);
	}
}

static int32_t read_validity(struct flight_ssim *ssim, uint32_t column)
{
	int32_t day = FLIGHT_OPEN;
	if (!flight_date_parse(ssim->record + column - 1, &day)) {
		ssim_say(ssim, FLIGHT_E_DATE, column, 7);
	}
	return day;
}

static void ssim_read_carrier(struct flight_ssim *ssim)
{
	char mode = ssim->record[1];
	if (ssim->in_block) {
		ssim_say(ssim, FLIGHT_E_TRUNCATED, 0, 0);
		return;
	}
	if (mode != 'L' && mode != 'U') {
		ssim_say(ssim, FLIGHT_E_TIME_MODE, 2, 1);
		return;
	}
	ssim->block = (struct flight_block){.local = mode == 'L',
		.from = read_validity(ssim, 15),
		.to = read_validity(ssim, 22)};
	memcpy(ssim->block.carrier, ssim->record + 2, 3);
	if (ssim->block.to == FLIGHT_OPEN) {
		ssim->block.to = ssim->horizon;
	}
	memset(ssim->flight, 0, sizeof(ssim->flight));
	ssim->in_block = true;
}

/* Remembers the record. Returns true if an earlier one differed only in its serial number. */
static bool is_repeated(struct flight_ssim *ssim)
{
	/* The hash is never 0, which marks an empty entry of `seen`. */
	uint64_t hash = rt_hash(ssim->record, CHECK + 6) | 1;
	uint64_t *last = NULL;
	for (uint32_t i = 0; i < SEEN_NEAR; i++) {
		last = &ssim->seen[(hash >> 1 ^ i) % FLIGHT_SEEN_SLOTS];
		if (*last == hash) {
			return true;
		}
		if (*last == 0) {
			break;
		}
	}
	*last = hash;
	return false;
}

/* Warns unless the legs of a flight are numbered consecutively: 01, 02, ... */
static void follow_flight(struct flight_ssim *ssim)
{
	char flight[sizeof(ssim->flight)];
	int sequence = rt_date_digits(ssim->record + 11, 2);
	memcpy(flight, ssim->record + 1, 10);
	flight[10] = ssim->record[127];
	bool same = memcmp(flight, ssim->flight, sizeof(flight)) == 0;
	if (sequence != 1 && (!same || sequence != ssim->sequence + 1)) {
		ssim_say(ssim, FLIGHT_W_LEG_SEQUENCE, 12, 2);
	}
	memcpy(ssim->flight, flight, sizeof(flight));
	ssim->sequence = sequence;
}

static void send_legs(struct flight_ssim *ssim, const struct flight_series *series)
{
	struct flight_dated_leg leg;
	int32_t day = series->from;
	uint32_t before = ssim->legs;
	while (flight_series_next(series, &day, &leg)) {
		if (ssim->legs == FLIGHT_SSIM_LEGS_MAX) {
			ssim_say(ssim, FLIGHT_E_TOO_MANY, 0, 0);
			return;
		}
		ssim->legs++;
		leg.line = ssim->line;
		ssim->sink.leg(ssim->sink.arg, &leg);
	}
	if (ssim->legs == before) {
		ssim_say(ssim, FLIGHT_W_NO_OPERATION, 15, 14);
	}
}

static void ssim_read_leg(struct flight_ssim *ssim)
{
	struct flight_series series;
	struct flight_diagnostic wrong;
	follow_flight(ssim);
	if (!flight_series_parse(ssim->record, &ssim->block, &series, &wrong)) {
		ssim_report(ssim, wrong);
		return;
	}
	if (memcmp(ssim->record + 2, ssim->block.carrier, 3) != 0) {
		ssim_say(ssim, FLIGHT_W_CARRIER_MISMATCH, 3, 3);
	}
	if (is_repeated(ssim)) {
		ssim_say(ssim, FLIGHT_W_DUPLICATE_LEG, 0, 0);
	}
	send_legs(ssim, &series);
}

/* Checks that a segment record belongs to the leg before it. The segment's data is not used. */
static void read_segment(struct flight_ssim *ssim)
{
	if (memcmp(ssim->record + 1, ssim->flight, 10) != 0 ||
		ssim->record[27] != ssim->flight[10]) {
		ssim_say(ssim, FLIGHT_W_ORPHAN_SEGMENT, 3, 7);
	}
}

static void read_trailer(struct flight_ssim *ssim)
{
	int check = rt_date_digits(ssim->record + CHECK - 1, 6);
	if (check < 0 || serial_after((uint32_t)check, 1) != ssim->serial) {
		ssim_say(ssim, FLIGHT_W_TRAILER_CHECK, CHECK, 6);
	}
	if (memcmp(ssim->record + 2, ssim->block.carrier, 3) != 0) {
		ssim_say(ssim, FLIGHT_W_TRAILER_CARRIER, 3, 3);
	}
	ssim->continues = ssim->record[193] == 'C';
	ssim->in_block = false;
}

static void read_typed(struct flight_ssim *ssim)
{
	char type = ssim->record[0];
	if (type >= '3' && type <= '5' && !ssim->in_block) {
		ssim_say(ssim, FLIGHT_E_CARRIER_MISSING, 0, 0);
	} else if (type == '1' && !ssim->header) {
		read_header(ssim);
	} else if (type == '2') {
		ssim_read_carrier(ssim);
	} else if (type == '3') {
		ssim_read_leg(ssim);
	} else if (type == '4') {
		read_segment(ssim);
	} else if (type == '5') {
		read_trailer(ssim);
	} else {
		ssim_say(ssim, FLIGHT_E_RECORD_TYPE, 1, 1);
	}
}

static void read_record(struct flight_ssim *ssim)
{
	if (!ssim->header && ssim->record[0] != '1') {
		ssim_say(ssim, FLIGHT_E_HEADER_MISSING, 1, 1);
		return;
	}
	bool good = check_bytes(ssim);
	check_serial(ssim, good);
	ssim->leg_records += ssim->record[0] == '3';
	if (good) {
		read_typed(ssim);
	}
	ssim->header = true;
	ssim->zeros = 0;
}

/* ---- lines ---------------------------------------------------------------------------------- */

/* Returns true if the line contains no character other than `c`. */
static bool is_all(const struct flight_ssim *ssim, char c)
{
	uint32_t same = 0;
	while (same < ssim->size && ssim->record[same] == c) {
		same++;
	}
	return same == ssim->size;
}

static void end_line(struct flight_ssim *ssim)
{
	ssim->line++;
	bool rest = ssim->unbroken && ssim->size < FLIGHT_RECORD_BYTES;
	if (ssim->size > 0 && !rest && is_all(ssim, '0')) {
		ssim->zeros++;
		ssim->begun = true;
	} else if (ssim->garbage || !is_all(ssim, ' ')) { /* skip blank and empty lines */
		read_record(ssim);
		ssim->begun = true;
	}
	ssim->size = ssim->length = 0;
	ssim->longer = ssim->garbage = ssim->return_pending = false;
}

/* Returns true if the file's first record is an SSIM header (type 1), and `c` can only be the start
 * of the next record (type 0 or 2). This detects files without line breaks. */
static bool is_second(const struct flight_ssim *ssim, char c)
{
	return ssim->line == 0 && ssim->record[0] == '1' && (c == '0' || c == '2');
}

static void add_byte(struct flight_ssim *ssim, char c)
{
	ssim->unbroken |= ssim->length == FLIGHT_RECORD_BYTES && is_second(ssim, c);
	if (ssim->unbroken && ssim->size == FLIGHT_RECORD_BYTES) {
		end_line(ssim);
	}
	ssim->length++;
	if (ssim->size < FLIGHT_RECORD_BYTES) {
		ssim->record[ssim->size++] = c;
	} else {
		ssim->longer = true;
		ssim->garbage |= c != ' ';
	}
}

/* Appends bytes to the current line. A CR in mid-line is an ordinary byte, unless the file's first
 * line ended with a lone CR. For a line that is already garbage, only the length is updated. */
static void add_to_line(struct flight_ssim *ssim, const char *bytes, size_t size)
{
	if (ssim->garbage && !ssim->returns) {
		ssim->length += (uint32_t)size;
		return;
	}
	for (size_t i = 0; i < size && !ssim->rejected; i++) {
		if (ssim->return_pending) {
			ssim->returns |= is_second(ssim, bytes[i]);
			if (ssim->returns) {
				end_line(ssim);
			} else {
				add_byte(ssim, '\r');
			}
		}
		ssim->return_pending = bytes[i] == '\r';
		if (!ssim->return_pending) {
			add_byte(ssim, bytes[i]);
		}
	}
}

bool flight_ssim_read(struct flight_ssim *ssim, const void *bytes, size_t size)
{
	const char *at = bytes;
	const char *end = at + size;
	while (at < end && !ssim->rejected) {
		const char *newline = memchr(at, '\n', (size_t)(end - at));
		add_to_line(ssim, at, (size_t)((newline == NULL ? end : newline) - at));
		if (newline == NULL || ssim->rejected) {
			break;
		}
		end_line(ssim);
		at = newline + 1;
	}
	return !ssim->rejected;
}

/* Returns the code for a file that ends too early, or FLIGHT_CODE_COUNT for a complete file. */
static enum flight_code what_is_missing(const struct flight_ssim *ssim)
{
	return !ssim->begun                     ? FLIGHT_E_EMPTY
	       : !ssim->header                  ? FLIGHT_E_HEADER_MISSING
	       : ssim->in_block                 ? FLIGHT_E_TRUNCATED
	       : ssim->block.carrier[0] == '\0' ? FLIGHT_E_CARRIER_MISSING
	       : ssim->continues                ? FLIGHT_W_CONTINUATION_EXPECTED
						: FLIGHT_CODE_COUNT;
}

bool flight_ssim_end(struct flight_ssim *ssim)
{
	if (!ssim->rejected && (ssim->size > 0 || ssim->return_pending)) {
		end_line(ssim);
	}
	if (!ssim->rejected) {
		enum flight_code missing = what_is_missing(ssim);
		ssim->line += ssim->line == 0; /* report an empty file at line 1 */
		if (missing != FLIGHT_CODE_COUNT) {
			ssim_say(ssim, missing, 0, 0);
		}
	}
	return !ssim->rejected;
}
