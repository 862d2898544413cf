/* leg.c - validates a leg, and converts legs and UUIDs between messages and their compact form. */
#include "cmd/examples/flight/leg.h"

#include <string.h>

#include "runtime/base/bytes.h"

#define DAY         1440
#define ELAPSED_MAX 2880 /* a leg must take less than this many minutes (two days) */

const char *const flight_field_rules[FLIGHT_FIELDS] = {
	[FLIGHT_LEG_ID] = "must be a UUID in lower case",
	[FLIGHT_CARRIER] = "must be 2 or 3 capital letters or digits",
	[FLIGHT_NUMBER] = "must be 1 to 9999",
	[FLIGHT_SUFFIX] = "must be a capital letter, or nothing",
	[FLIGHT_FROM] = "must be 3 capital letters",
	[FLIGHT_TO] = "must be 3 capital letters",
	[FLIGHT_DEPARTURE] = "must be a UTC time",
	[FLIGHT_ARRIVAL] = "must be after departure, by less than 48 hours",
	[FLIGHT_ORIGIN] = "must be from 7 days before the UTC day of departure to a day after",
};

static bool leg_is_capital(char c)
{
	return c >= 'A' && c <= 'Z';
}

bool flight_airport_valid(const char *code)
{
	return strlen(code) == 3 && leg_is_capital(code[0]) && leg_is_capital(code[1]) &&
	       leg_is_capital(code[2]);
}

static bool is_carrier(const char *code)
{
	size_t size = strlen(code);
	for (size_t i = 0; i < size; i++) {
		if (!leg_is_capital(code[i]) && !(code[i] >= '0' && code[i] <= '9')) {
			return false;
		}
	}
	return size == 2 || size == 3;
}

static bool is_suffix(const char *suffix)
{
	return suffix[0] == '\0' || (leg_is_capital(suffix[0]) && suffix[1] == '\0');
}

static int32_t day_of(int32_t minutes)
{
	return minutes >= 0 ? minutes / DAY : -((DAY - 1 - minutes) / DAY);
}

static int64_t origin_of(const Flight__Leg *message)
{
	return (int64_t)message->day_of_origin - day_of(message->departure);
}

/* Returns false for a time so extreme that adding a flight time or a day could overflow. */
static bool is_time(int32_t minutes)
{
	return minutes > INT32_MIN + 16 * DAY && minutes < INT32_MAX - 16 * DAY;
}

uint32_t flight_leg_faults(const Flight__Leg *message)
{
	uint8_t id[16];
	int64_t elapsed = (int64_t)message->arrival - message->departure;
	const bool good[FLIGHT_FIELDS] = {
		[FLIGHT_LEG_ID] = flight_uuid_read(id, message->leg_id),
		[FLIGHT_CARRIER] = is_carrier(message->carrier),
		[FLIGHT_NUMBER] = message->number >= 1 && message->number <= 9999,
		[FLIGHT_SUFFIX] = is_suffix(message->suffix),
		[FLIGHT_FROM] = flight_airport_valid(message->departure_airport),
		[FLIGHT_TO] = flight_airport_valid(message->arrival_airport),
		[FLIGHT_DEPARTURE] = is_time(message->departure),
		[FLIGHT_ARRIVAL] = elapsed > 0 && elapsed < ELAPSED_MAX,
		[FLIGHT_ORIGIN] = is_time(message->departure) && origin_of(message) >= -7 &&
				  origin_of(message) <= 1,
	};
	uint32_t faults = 0;
	for (uint32_t i = 0; i < FLIGHT_FIELDS; i++) {
		faults |= good[i] ? 0 : 1u << i;
	}
	return faults;
}

bool flight_leg_read(struct flight_leg *leg, const Flight__Leg *message)
{
	if (flight_leg_faults(message) != 0) {
		return false;
	}
	*leg = (struct flight_leg){
		.departure = message->departure,
		.elapsed = (uint16_t)(message->arrival - message->departure),
		.number = (uint16_t)message->number,
		.suffix = message->suffix[0],
		.origin = (int8_t)origin_of(message),
	};
	memcpy(leg->from, message->departure_airport, sizeof(leg->from));
	memcpy(leg->to, message->arrival_airport, sizeof(leg->to));
	memcpy(leg->carrier, message->carrier, strlen(message->carrier));
	return flight_uuid_read(leg->id, message->leg_id);
}

int32_t flight_leg_day(const struct flight_leg *leg)
{
	return day_of(leg->departure) + leg->origin;
}

void flight_leg_write(
	const struct flight_leg *leg, Flight__Leg *message, struct flight_leg_texts *texts)
{
	*texts = (struct flight_leg_texts){.suffix = {leg->suffix}};
	flight_uuid_write(leg->id, texts->id);
	memcpy(texts->carrier, leg->carrier, sizeof(leg->carrier));
	memcpy(texts->from, leg->from, sizeof(leg->from));
	memcpy(texts->to, leg->to, sizeof(leg->to));
	flight__leg__init(message);
	message->leg_id = texts->id;
	message->carrier = texts->carrier;
	message->number = leg->number;
	message->suffix = texts->suffix;
	message->departure_airport = texts->from;
	message->arrival_airport = texts->to;
	message->day_of_origin = flight_leg_day(leg);
	message->departure = leg->departure;
	message->arrival = flight_leg_arrival(leg);
}

/* ---- UUIDs --------------------------------------------------------------------------------- */

static bool hyphen_before(size_t byte)
{
	return byte == 4 || byte == 6 || byte == 8 || byte == 10;
}

bool flight_uuid_read(uint8_t id[16], const char *text)
{
	for (size_t i = 0; i < 16; i++) {
		if (hyphen_before(i) && *text++ != '-') {
			return false;
		}
		int high = rt_hex_digit(text[0]);
		int low = high < 0 ? -1 : rt_hex_digit(text[1]);
		if (low < 0) {
			return false;
		}
		id[i] = (uint8_t)(high << 4 | low);
		text += 2;
	}
	return *text == '\0';
}

void flight_uuid_write(const uint8_t id[16], char text[37])
{
	for (size_t i = 0; i < 16; i++) {
		if (hyphen_before(i)) {
			*text++ = '-';
		}
		text = rt_put_hex(text, rt_bytes_of(&id[i], 1));
	}
	*text = '\0';
}
