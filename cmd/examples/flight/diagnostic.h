/* diagnostic.h - the errors and warnings about a schedule file. Each has a stable code. */
#ifndef CMD_EXAMPLES_FLIGHT_DIAGNOSTIC_H
#define CMD_EXAMPLES_FLIGHT_DIAGNOSTIC_H

#include <stddef.h>
#include <stdint.h>

enum flight_severity {
	FLIGHT_WARNING,
	FLIGHT_RECORD_REJECTED, /* lenient mode skips the record; otherwise the file is rejected */
	FLIGHT_FILE_REJECTED
};

/* An X macro with one row for each diagnostic: its code, its severity and its message. */
#define FLIGHT_CODES(X)                                                                         \
	X(E_EMPTY, FLIGHT_FILE_REJECTED, "the file is empty")                                   \
	X(E_HEADER_MISSING, FLIGHT_FILE_REJECTED, "the first record is not a header (type 1)")  \
	X(E_CARRIER_MISSING, FLIGHT_FILE_REJECTED,                                              \
		"no carrier record (type 2) precedes this record")                              \
	X(E_TIME_MODE, FLIGHT_FILE_REJECTED, "the time mode is neither L nor U")                \
	X(E_TRUNCATED, FLIGHT_FILE_REJECTED, "the trailer (type 5) of the carrier is missing")  \
	X(E_TOO_MANY, FLIGHT_FILE_REJECTED, "more dated legs than can be loaded at once")       \
	X(E_LENGTH, FLIGHT_RECORD_REJECTED, "the record does not have 200 bytes")               \
	X(E_CONTROL_CHAR, FLIGHT_RECORD_REJECTED, "a control character in the record")          \
	X(E_RECORD_TYPE, FLIGHT_RECORD_REJECTED, "the record type is not allowed here")         \
	X(E_FLIGHT_NUMBER, FLIGHT_RECORD_REJECTED, "not a flight designator")                   \
	X(E_DATE, FLIGHT_RECORD_REJECTED, "not a date, or an open date that nothing defines")   \
	X(E_PERIOD, FLIGHT_RECORD_REJECTED, "the period ends before it begins")                 \
	X(E_DAYS, FLIGHT_RECORD_REJECTED, "not valid days of operation")                        \
	X(E_FREQUENCY, FLIGHT_RECORD_REJECTED,                                                  \
		"not a frequency, or fortnightly in an open-ended period")                      \
	X(E_STATION, FLIGHT_RECORD_REJECTED, "not an airport")                                  \
	X(E_TIME, FLIGHT_RECORD_REJECTED, "not a time of the day")                              \
	X(E_OFFSET, FLIGHT_RECORD_REJECTED, "not a UTC offset")                                 \
	X(E_ELAPSED, FLIGHT_RECORD_REJECTED, "the leg takes no time, or more than two days")    \
	X(E_ASSIGNMENT_HEADER, FLIGHT_FILE_REJECTED,                                            \
		"no line names the columns "                                                    \
		"rotation, airplane, carrier, flight, suffix, dep, day, arr, std")              \
	X(E_ASSIGNMENT_ROW, FLIGHT_RECORD_REJECTED, "the row is not a valid leg assignment")    \
	X(E_NO_MATCH, FLIGHT_FILE_REJECTED,                                                     \
		"no row of the assignment has its leg in the schedule")                         \
	X(W_HEADER_TITLE, FLIGHT_WARNING, "the header lacks the standard SSIM title")           \
	X(W_TRAILING_BLANKS, FLIGHT_WARNING, "extra spaces follow the record")                  \
	X(W_MISSING_BLANKS, FLIGHT_WARNING, "the record lacks its trailing spaces")             \
	X(W_SERIAL_GAP, FLIGHT_WARNING, "the serial number does not follow the one before")     \
	X(W_SERIAL_FORMAT, FLIGHT_WARNING, "not a serial number")                               \
	X(W_TRAILER_CHECK, FLIGHT_WARNING, "the trailer's serial number check fails")           \
	X(W_TRAILER_CARRIER, FLIGHT_WARNING, "the trailer is another carrier's")                \
	X(W_CONTINUATION_EXPECTED, FLIGHT_WARNING, "the file ends before an announced carrier") \
	X(W_ORPHAN_SEGMENT, FLIGHT_WARNING, "segment data without its leg")                     \
	X(W_CARRIER_MISMATCH, FLIGHT_WARNING, "the leg's carrier is not its block's")           \
	X(W_LEG_SEQUENCE, FLIGHT_WARNING, "the leg before this one is missing")                 \
	X(W_DUPLICATE_LEG, FLIGHT_WARNING, "the record duplicates an earlier one")              \
	X(W_NO_OPERATION, FLIGHT_WARNING, "the leg operates on no day of its period")           \
	X(W_NON_ASCII, FLIGHT_WARNING, "a byte that is not ASCII")                              \
	X(W_UNMATCHED, FLIGHT_WARNING, "the schedule has no such leg, or no more of them")

#define FLIGHT_CODE_ENUM(code, severity, text) FLIGHT_##code,
enum flight_code {
	FLIGHT_CODES(FLIGHT_CODE_ENUM) FLIGHT_CODE_COUNT
};
#undef FLIGHT_CODE_ENUM

#define FLIGHT_FOUND_MAX 40u
struct flight_diagnostic {
	enum flight_code code;
	uint32_t line;        /* line number, counted from 1 */
	uint32_t column;      /* counted from 1; 0 if the diagnostic is about the whole record */
	const char *name;     /* column name, if the input is a table; otherwise NULL */
	const char *expected; /* message that replaces the code's default text, or NULL */
	/* The offending input as printable text; "" if showing it would not help. */
	char found[FLIGHT_FOUND_MAX + 1];
};

const char *flight_code_name(enum flight_code code); /* returns, for example, "E_DATE" */
const char *flight_code_text(enum flight_code code);
enum flight_severity flight_code_severity(enum flight_code code);

/* Returns a diagnostic that quotes `size` bytes of record, starting at `column` (counted from 1). A
 * long quote is truncated. The caller must set the line number. */
struct flight_diagnostic flight_diagnose(
	enum flight_code code, const char *record, uint32_t column, size_t size);

#endif
