/*
 * ssim.h - a streaming parser for airline schedule files in IATA's SSIM format (chapter 7).
 *
 * The caller passes the file in chunks of any size. The parser calls the sink once for each leg on
 * each day, and once for each error or warning (see diagnostic.h). Rejected records are skipped and
 * counted; the caller decides whether the rest of the file is still usable.
 *
 * Records may end with LF, CRLF or CR. They may also follow each other without line endings, and
 * each record then counts as one line. If the first record lacks its trailing spaces, all records
 * may lack them.
 *
 * Memory: The parser needs only struct flight_ssim, however long the file or its lines are. The
 *         struct includes 1 MiB that small files barely touch, so allocate it with calloc.
 * Limits: A file may have FLIGHT_SSIM_LEGS_MAX dated legs. Duplicate records are detected among
 *         roughly the last 100,000 records.
 */
#ifndef CMD_EXAMPLES_FLIGHT_SSIM_H
#define CMD_EXAMPLES_FLIGHT_SSIM_H

#include "cmd/examples/flight/diagnostic.h"
#include "cmd/examples/flight/series.h"

#define FLIGHT_SSIM_LEGS_MAX 4194304u
#define FLIGHT_SEEN_SLOTS    131072u

struct flight_sink {
	void *arg;
	void (*leg)(void *arg, const struct flight_dated_leg *leg);
	void (*diagnostic)(void *arg, const struct flight_diagnostic *diagnostic);
};

struct flight_ssim {
	struct flight_sink sink;
	int32_t horizon;
	/* Number of type 3 records, including rejected records, and number of dated legs passed to
	 * the sink. */
	uint32_t leg_records, legs;
	bool rejected; /* true if the whole file is rejected */

	/* The current line: its first FLIGHT_RECORD_BYTES bytes, and what is known about the
	 * rest. */
	char record[FLIGHT_RECORD_BYTES];
	/* `size` counts the bytes in `record`, and `length` all bytes of the line. */
	uint32_t size, line, length;
	/* longer: the line has more bytes than a record. garbage: those extra bytes are not all
	 * spaces. return_pending: the last byte was a CR, which may end the line. */
	bool longer, garbage, return_pending;
	/* unbroken: the file has no line endings. returns: a CR alone ends a line. */
	bool unbroken, returns;
	bool trimmed; /* true if the file's records may lack their trailing spaces */

	/* State from the records before the current line. */
	bool begun, header, in_block, continues;
	/* Serial number of the last record, and the number of all-zero filler records since
	 * then. */
	uint32_t serial, zeros;
	struct flight_block block;
	/* Bytes 2 to 11 and 128 of the last leg record, which its segment records (type 4) must
	 * repeat. */
	char flight[11];
	int sequence;
	uint64_t seen[FLIGHT_SEEN_SLOTS]; /* hashes of leg records, to detect duplicates */
};

/* Initializes a parser; *ssim must be zeroed. horizon (days since 1970) is the last day of any
 * period whose end both the leg record and the carrier record leave open. If horizon is
 * FLIGHT_OPEN, such records are rejected. */
void flight_ssim_init(struct flight_ssim *ssim, const struct flight_sink *sink, int32_t horizon);
/* Parses the next chunk of the file. Returns false once the whole file is rejected; further input
 * is then ignored. */
bool flight_ssim_read(struct flight_ssim *ssim, const void *bytes, size_t size);
/* Finishes parsing; call it after the last chunk. Returns false if the file is rejected. */
bool flight_ssim_end(struct flight_ssim *ssim);

#endif
