/*
 * routes.c - the HTTP handlers of the flight example, and their route table. Writes send commands
 * to the aggregates; reads query the read model "schedule".
 */
#include <string.h>

#include "cmd/examples/flight/application.h"
#include "cmd/examples/flight/flight.h"
#include "cmd/examples/flight/http.pb-c.h"
#include "cmd/examples/flight/leg.h"
#include "runtime/base/date.h"

#define DAY              1440
#define OFFSET_HOURS_MAX 14 /* largest UTC offset of any time zone (Kiribati) */

static char *flight_http_text(const char *borrowed)
{
	return (char *)(uintptr_t)borrowed;
}

/* ---- helpers for all commands ---- */

/* If the command was refused, responds and returns true: with 404 if something does not exist, and
 * with 409 if a business rule refused. */
static bool flight_http_respond_refused(
	const struct troupe_http_answer *answer, struct troupe_http *http)
{
	static const char *const absent[] = {FLIGHT_NO_ROTATION, FLIGHT_NO_LEG, FLIGHT_NO_AIRPLANE,
		FLIGHT_UNASSIGNED, FLIGHT_NOT_FLOWN};
	int status = 409;
	for (size_t i = 0; i < sizeof(absent) / sizeof(absent[0]); i++) {
		status = strcmp(answer->error, absent[i]) == 0 ? 404 : status;
	}
	if (answer->refused) {
		troupe_http_fail(http, status, "%s", answer->error);
	}
	return answer->refused;
}

static void respond_done(const struct troupe_http_answer *answer, struct troupe_http *http)
{
	if (!flight_http_respond_refused(answer, http)) {
		Flight__Http__Done done = FLIGHT__HTTP__DONE__INIT;
		done.sequencenr = answer->seq;
		troupe_http_respond(http, 200, &done.base);
	}
}

/* A route handler that is called twice: at step 0 it sends a command to the entity that the path
 * names, and at the next step it responds with the result. */
static void flight_http_run(const struct troupe_http_request *request, struct troupe_http *http,
	const char *type, const char *name, const ProtobufCMessage *command)
{
	if (request->step == 0) {
		troupe_http_command(http, type, request->path[0], name, command);
	} else {
		respond_done(&request->answer, http);
	}
}

static bool flight_http_check_minutes(struct troupe_http *http, const char *field, uint32_t minutes)
{
	if (minutes > FLIGHT_MINUTES_MAX) {
		troupe_http_invalid(http, field, "must be at most %u", FLIGHT_MINUTES_MAX);
	}
	return minutes <= FLIGHT_MINUTES_MAX;
}

static bool check_length(struct troupe_http *http, const char *field, const char *value)
{
	bool fits = strlen(value) <= FLIGHT_LABEL_MAX;
	if (!fits) {
		troupe_http_invalid(http, field, "must be at most %u bytes", FLIGHT_LABEL_MAX);
	}
	return fits;
}

/* ---- rotations ---- */
static void flight_http_create_rotation(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	const Flight__Http__NewRotation *body = (const void *)request->body;
	if (request->step == 0) {
		Flight__CreateRotation command = FLIGHT__CREATE_ROTATION__INIT;
		command.label = body->label;
		if (check_length(http, "label", body->label)) {
			troupe_http_command(
				http, "rotation", request->uuid, "CreateRotation", &command.base);
		}
	} else if (!flight_http_respond_refused(&request->answer, http)) {
		Flight__Http__RotationMade made = FLIGHT__HTTP__ROTATION_MADE__INIT;
		made.rotationid = flight_http_text(request->uuid);
		made.sequencenr = request->answer.seq;
		troupe_http_respond(http, 201, &made.base);
	}
}

static void flight_http_remove_rotation(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	Flight__RemoveRotation command = FLIGHT__REMOVE_ROTATION__INIT;
	flight_http_run(request, http, "rotation", "RemoveRotation", &command.base);
}

static void flight_http_remove_leg(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	Flight__RemoveLegFromRotation command = FLIGHT__REMOVE_LEG_FROM_ROTATION__INIT;
	command.leg_id = flight_http_text(request->path[1]);
	flight_http_run(request, http, "rotation", "RemoveLegFromRotation", &command.base);
}

/* ---- legs ---- */

/* Skips optional zero seconds, such as ":00" or ":00.000", and returns the text after them. */
static const char *skip_seconds(const char *at)
{
	if (strncmp(at, ":00", 3) == 0) {
		at += 3;
		if (*at == '.' || *at == ',') {
			do {
				at++;
			} while (*at == '0');
		}
	}
	return at;
}

/* Parses a UTC offset: Z, +02:00, +0200 or +02. */
static bool flight_http_read_offset(const char *at, int32_t *out_minutes)
{
	*out_minutes = 0;
	if (*at == 'Z') {
		return at[1] == '\0';
	}
	size_t size = strlen(at);
	bool colon = size == 6 && at[3] == ':';
	if ((*at != '+' && *at != '-') || (size != 3 && size != 5 && !colon)) {
		return false;
	}
	int hours = rt_date_digits(at + 1, 2);
	int minutes = size == 3 ? 0 : rt_date_digits(at + (colon ? 4 : 3), 2);
	*out_minutes = (*at == '-' ? -1 : 1) * (hours * 60 + minutes);
	return hours >= 0 && hours <= OFFSET_HOURS_MAX && minutes >= 0 && minutes < 60;
}

/* Parses an ISO 8601 time into UTC minutes since 1970. Rejects a time without a UTC offset, because
 * it is ambiguous. */
static bool flight_http_read_time(const char *time, int32_t *out_minutes)
{
	int32_t day;
	int32_t offset;
	if (strlen(time) < 17 || !rt_date_parse(time, &day) || time[10] != 'T' || time[13] != ':') {
		return false;
	}
	int hour = rt_date_digits(time + 11, 2);
	int minute = rt_date_digits(time + 14, 2);
	bool good = flight_http_read_offset(skip_seconds(time + 16), &offset);
	int64_t minutes = (int64_t)day * DAY + hour * 60 + minute - offset;
	*out_minutes = (int32_t)minutes;
	return good && minutes <= INT32_MAX && hour >= 0 && hour < 24 && minute >= 0 && minute < 60;
}

static bool read_day(const char *day, int32_t *out_days)
{
	return strlen(day) == 10 && rt_date_parse(day, out_days);
}

/* Converts the request body to a leg. Returns the mask of flight_leg_faults and, shifted left by
 * FLIGHT_FIELDS, a mask of the times and dates that cannot be parsed. If any cannot be parsed, the
 * rules between the times are not checked. */
static uint32_t flight_http_read_leg(
	const Flight__Http__NewLeg *body, const char *id, Flight__Leg *leg)
{
	uint32_t unreadable = 0;
	flight__leg__init(leg);
	leg->leg_id = flight_http_text(id);
	leg->carrier = body->carrier;
	leg->number = body->flightnumber;
	leg->suffix = body->suffix;
	leg->departure_airport = body->departureairport;
	leg->arrival_airport = body->arrivalairport;
	unreadable |= !flight_http_read_time(body->departure, &leg->departure)
			      ? 1u << FLIGHT_DEPARTURE
			      : 0;
	unreadable |=
		!flight_http_read_time(body->arrival, &leg->arrival) ? 1u << FLIGHT_ARRIVAL : 0;
	unreadable |= !read_day(body->dayoforigin, &leg->day_of_origin) ? 1u << FLIGHT_ORIGIN : 0;
	uint32_t faults = flight_leg_faults(leg);
	if (unreadable != 0) {
		faults &= ~(1u << FLIGHT_DEPARTURE | 1u << FLIGHT_ARRIVAL | 1u << FLIGHT_ORIGIN);
	}
	return faults | unreadable << FLIGHT_FIELDS;
}

/* Reports each invalid field in `faults` to the client. Returns true if there is none. */
static bool check_leg(uint32_t faults, struct troupe_http *http)
{
	static const char *const names[FLIGHT_FIELDS] = {
		[FLIGHT_LEG_ID] = "legId",
		[FLIGHT_CARRIER] = "carrier",
		[FLIGHT_NUMBER] = "flightNumber",
		[FLIGHT_SUFFIX] = "suffix",
		[FLIGHT_FROM] = "departureAirport",
		[FLIGHT_TO] = "arrivalAirport",
		[FLIGHT_DEPARTURE] = "departure",
		[FLIGHT_ARRIVAL] = "arrival",
		[FLIGHT_ORIGIN] = "dayOfOrigin",
	};
	for (uint32_t i = 0; i < FLIGHT_FIELDS; i++) {
		bool unreadable = (faults >> FLIGHT_FIELDS >> i & 1) != 0;
		if ((faults >> i & 1) == 0 && !unreadable) {
			continue;
		}
		troupe_http_invalid(http, names[i], "%s",
			!unreadable ? flight_field_rules[i]
			: i == FLIGHT_ORIGIN
				? "must be a date like 2015-01-03"
				: "must be a time in whole minutes like 2015-01-04T02:00:00Z, or "
				  "with "
				  "the difference to UTC like 2015-01-03T16:00:00-10:00");
	}
	return faults == 0;
}

static void respond_overlap(const struct troupe_http_answer *answer, struct troupe_http *http)
{
	const Flight__Overlap *overlap = (const void *)answer->message;
	Flight__Http__InTheWay reply = FLIGHT__HTTP__IN_THE_WAY__INIT;
	reply.error = flight_http_text(answer->error);
	reply.with = overlap->leg_ids;
	reply.n_with = overlap->n_leg_ids;
	troupe_http_respond(http, 409, &reply.base);
}

static void flight_http_add_leg(const struct troupe_http_request *request, struct troupe_http *http)
{
	const struct troupe_http_answer *answer = &request->answer;
	if (request->step == 0) {
		const Flight__Http__NewLeg *body = (const void *)request->body;
		Flight__Leg leg;
		Flight__AddLegToRotation command = FLIGHT__ADD_LEG_TO_ROTATION__INIT;
		command.leg = &leg;
		if (check_leg(flight_http_read_leg(body, request->uuid, &leg), http)) {
			troupe_http_command(http, "rotation", request->path[0], "AddLegToRotation",
				&command.base);
		}
	} else if (answer->refused && strcmp(answer->error, FLIGHT_OVERLAP) == 0) {
		respond_overlap(answer, http);
	} else if (!flight_http_respond_refused(answer, http)) {
		Flight__Http__LegMade made = FLIGHT__HTTP__LEG_MADE__INIT;
		made.legid = flight_http_text(request->uuid);
		made.sequencenr = answer->seq;
		troupe_http_respond(http, 201, &made.base);
	}
}

/* ---- airplanes ---- */

static bool check_airplane(const Flight__Http__NewAirplane *body, struct troupe_http *http)
{
	return flight_http_check_minutes(
		       http, "minimalGroundMinutes", body->minimalgroundminutes) &&
	       check_length(http, "registration", body->registration);
}

static void register_airplane(const struct troupe_http_request *request, struct troupe_http *http,
	const char *registration)
{
	Flight__AddAirplaneToRegistration command = FLIGHT__ADD_AIRPLANE_TO_REGISTRATION__INIT;
	command.airplane_id = flight_http_text(request->uuid);
	troupe_http_command(
		http, "registration", registration, "AddAirplaneToRegistration", &command.base);
}

static void create_airplane_now(
	const struct troupe_http_request *request, struct troupe_http *http, uint32_t minutes)
{
	const Flight__Http__NewAirplane *body = (const void *)request->body;
	Flight__CreateAirplane command = FLIGHT__CREATE_AIRPLANE__INIT;
	command.registration = body->registration;
	command.minimal_ground_minutes =
		body->minimalgroundminutes > 0 ? body->minimalgroundminutes : minutes;
	troupe_http_command(http, "airplane", request->uuid, "CreateAirplane", &command.base);
}

/* Creates an airplane. First adds it to the entity of its registration (tail number), under both
 * the spelling as written and that in upper case. A minimum ground time that is set for the
 * registration later then reaches the airplane; one that was set earlier comes back in that
 * entity's reply. */
static void flight_http_create_airplane(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	const Flight__Http__NewAirplane *body = (const void *)request->body;
	const struct troupe_http_answer *answer = &request->answer;
	char capitals[FLIGHT_LABEL_MAX + 1];
	uint32_t *minutes = request->keep;
	bool other = flight_registration_capitals(body->registration, capitals);
	uint32_t registrations = body->registration[0] == '\0' ? 0 : other ? 2 : 1;
	if (request->step == 0 ? !check_airplane(body, http)
			       : flight_http_respond_refused(answer, http)) {
		return;
	}
	if (request->step > 0 && request->step <= registrations) {
		uint32_t set = ((const Flight__Registration *)(const void *)answer->message)
				       ->minimal_ground_minutes;
		*minutes = set > 0 ? set : *minutes;
	}
	if (request->step < registrations) {
		register_airplane(
			request, http, request->step == 0 ? body->registration : capitals);
	} else if (request->step == registrations) {
		create_airplane_now(request, http, *minutes);
	} else {
		Flight__Http__AirplaneMade made = FLIGHT__HTTP__AIRPLANE_MADE__INIT;
		made.airplaneid = flight_http_text(request->uuid);
		made.sequencenr = answer->seq;
		troupe_http_respond(http, 201, &made.base);
	}
}

static void flight_http_assign(const struct troupe_http_request *request, struct troupe_http *http)
{
	const Flight__Http__Assignment *body = (const void *)request->body;
	Flight__AssignRotationToAirplane command = FLIGHT__ASSIGN_ROTATION_TO_AIRPLANE__INIT;
	command.rotation_id = body->rotationid;
	if (body->rotationid[0] == '\0') {
		troupe_http_invalid(http, "rotationId", "must not be empty");
	} else {
		flight_http_run(
			request, http, "airplane", "AssignRotationToAirplane", &command.base);
	}
}

static void flight_http_add_rotation(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	Flight__AddRotationToAirplane command = FLIGHT__ADD_ROTATION_TO_AIRPLANE__INIT;
	command.rotation_id = flight_http_text(request->path[1]);
	flight_http_run(request, http, "airplane", "AddRotationToAirplane", &command.base);
}

static void take_rotation(const struct troupe_http_request *request, struct troupe_http *http)
{
	Flight__RemoveRotationFromAirplane command = FLIGHT__REMOVE_ROTATION_FROM_AIRPLANE__INIT;
	command.rotation_id = flight_http_text(request->path[1]);
	flight_http_run(request, http, "airplane", "RemoveRotationFromAirplane", &command.base);
}

static void flight_http_unassign(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	Flight__UnassignRotation command = FLIGHT__UNASSIGN_ROTATION__INIT;
	flight_http_run(request, http, "airplane", "UnassignRotation", &command.base);
}

static void set_airplane_minutes(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	Flight__SetAirplaneMinimalGroundTime command =
		FLIGHT__SET_AIRPLANE_MINIMAL_GROUND_TIME__INIT;
	command.minutes = ((const Flight__Http__Minutes *)(const void *)request->body)->minutes;
	if (flight_http_check_minutes(http, "minutes", command.minutes)) {
		flight_http_run(
			request, http, "airplane", "SetAirplaneMinimalGroundTime", &command.base);
	}
}

static void flight_http_remove_airplane(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	Flight__RemoveAirplane command = FLIGHT__REMOVE_AIRPLANE__INIT;
	flight_http_run(request, http, "airplane", "RemoveAirplane", &command.base);
}

static void set_airport_minutes(const struct troupe_http_request *request, struct troupe_http *http)
{
	Flight__SetAirportMinimalGroundTime command = FLIGHT__SET_AIRPORT_MINIMAL_GROUND_TIME__INIT;
	command.minutes = ((const Flight__Http__Minutes *)(const void *)request->body)->minutes;
	if (!flight_airport_valid(request->path[0])) {
		troupe_http_invalid(http, "code", "must be 3 capital letters");
	} else if (flight_http_check_minutes(http, "minutes", command.minutes)) {
		flight_http_run(
			request, http, "airport", "SetAirportMinimalGroundTime", &command.base);
	}
}

/* ---- queries to the read model ---- */
static void flight_http_show(
	const struct troupe_http_request *request, struct troupe_http *http, const char *query)
{
	const struct troupe_http_answer *answer = &request->answer;
	if (request->step == 0) {
		troupe_http_forward(http, "schedule", query);
	} else if (!answer->found || answer->refused) {
		troupe_http_fail(http, answer->found ? 409 : 404, "%s", answer->error);
	} else {
		troupe_http_respond_text(http, 200, NULL, answer->json, answer->json_size);
	}
}

static void show_check(
	const struct troupe_http_request *request, struct troupe_http *http, const char *query)
{
	const char *format = troupe_http_parameter(http, "format");
	if (request->step > 0 && request->answer.found && !request->answer.refused &&
		format != NULL && strcmp(format, "lines") == 0) {
		troupe_http_respond_text(http, 200, "text/plain; charset=utf-8",
			request->answer.json, request->answer.json_size);
	} else {
		flight_http_show(request, http, query);
	}
}

static void show_continuity(const struct troupe_http_request *request, struct troupe_http *http)
{
	show_check(request, http, "continuity");
}

static void show_ground_time(const struct troupe_http_request *request, struct troupe_http *http)
{
	show_check(request, http, "ground-time");
}

static void show_designators(const struct troupe_http_request *request, struct troupe_http *http)
{
	show_check(request, http, "designators");
}

static void flight_http_show_rotation(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	flight_http_show(request, http, "rotation");
}

static void flight_http_list_rotations(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	flight_http_show(request, http, "rotations");
}

static void flight_http_show_airplane(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	flight_http_show(request, http, "airplane");
}

static void flight_http_show_stats(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	flight_http_show(request, http, "stats");
}

/* ---- the route table ---- */
static const struct troupe_http_field check_parameters[] = {
	{"limit", "maximum number of violations, up to 10000 (default: 100)"},
	{"after", "cursor: \"next\" from the previous page"},
	{"rotation", "only violations of the rotation with this id"},
	{"format", "\"lines\": all of them as sorted lines of text; else JSON"},
	{0},
};
static const struct troupe_http_field rotations_parameters[] = {
	{"label", "only rotations with this label"},
	{"limit", "maximum number of rotations, up to 10000 (default: 100)"},
	{"after", "cursor: \"next\" from the previous page"},
	{"details", "\"true\": with their legs and airplanes"},
	{0},
};

const struct troupe_route flight_routes[] = {
	{"POST", "/rotations", "Creates a rotation.", &flight__http__new_rotation__descriptor,
		&flight__http__rotation_made__descriptor, NULL, flight_http_create_rotation},
	{"POST", "/rotations/{id}/legs",
		"Adds a leg; 409 with the conflicting legs if it overlaps others.",
		&flight__http__new_leg__descriptor, &flight__http__leg_made__descriptor, NULL,
		flight_http_add_leg},
	{"DELETE", "/rotations/{id}/legs/{legId}", "Takes a leg out.", NULL,
		&flight__http__done__descriptor, NULL, flight_http_remove_leg},
	{"DELETE", "/rotations/{id}", "Removes a rotation for good.", NULL,
		&flight__http__done__descriptor, NULL, flight_http_remove_rotation},
	{"POST", "/airplanes", "Adds an airplane.", &flight__http__new_airplane__descriptor,
		&flight__http__airplane_made__descriptor, NULL, flight_http_create_airplane},
	{"PUT", "/airplanes/{id}/rotation",
		"Lets an airplane fly a rotation, instead of all others.",
		&flight__http__assignment__descriptor, &flight__http__done__descriptor, NULL,
		flight_http_assign},
	{"DELETE", "/airplanes/{id}/rotation", "Unassigns all rotations from an airplane.", NULL,
		&flight__http__done__descriptor, NULL, flight_http_unassign},
	{"PUT", "/airplanes/{id}/rotations/{rotationId}",
		"Lets an airplane fly a rotation, beside others.", NULL,
		&flight__http__done__descriptor, NULL, flight_http_add_rotation},
	{"DELETE", "/airplanes/{id}/rotations/{rotationId}",
		"Takes one of its rotations from an airplane.", NULL,
		&flight__http__done__descriptor, NULL, take_rotation},
	{"PUT", "/airplanes/{id}/minimal-ground-time", "Sets an airplane's minimum ground time.",
		&flight__http__minutes__descriptor, &flight__http__done__descriptor, NULL,
		set_airplane_minutes},
	{"DELETE", "/airplanes/{id}", "Removes an airplane for good.", NULL,
		&flight__http__done__descriptor, NULL, flight_http_remove_airplane},
	{"PUT", "/airports/{code}/minimal-ground-time",
		"Sets the time that every airplane needs on the ground there.",
		&flight__http__minutes__descriptor, &flight__http__done__descriptor, NULL,
		set_airport_minutes},
	{"GET", "/checks/continuity",
		"Legs that depart from another airport than the one before arrived at.", NULL, NULL,
		check_parameters, show_continuity},
	{"GET", "/checks/ground-time", "Consecutive legs with too little ground time.", NULL, NULL,
		check_parameters, show_ground_time},
	{"GET", "/checks/designators", "Flight designators that several legs have.", NULL, NULL,
		check_parameters, show_designators},
	{"GET", "/rotations/{id}", "A rotation with its legs and airplanes.", NULL, NULL, NULL,
		flight_http_show_rotation},
	{"GET", "/rotations", "Rotations by label.", NULL, NULL, rotations_parameters,
		flight_http_list_rotations},
	{"GET", "/airplanes/{id}", "An airplane.", NULL, NULL, NULL, flight_http_show_airplane},
	{"GET", "/stats", "Returns the schedule's size and lag.", NULL, NULL, NULL,
		flight_http_show_stats},
	{0},
};
