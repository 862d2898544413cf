/* Any bytes: a table of assignments or none; what comes out is clean text, and legs with a key. */
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "cmd/examples/flight_loader/assignment.h"
#include "proto/utf8.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

static void check_cell(const char *cell)
{
	struct rt_bytes text = rt_bytes_str(cell);
	RT_ASSERT(pr_utf8_valid(text) && rt_text_trim(text).size == text.size);
	for (size_t i = 0; i < text.size; i++) {
		RT_ASSERT(text.data[i] >= ' ' && text.data[i] != 0x7f);
	}
}

static void check_leg(const struct flight_dated_leg *leg)
{
	char text[LD_ROW_CHARS];
	ld_row_print(leg, text);
	RT_ASSERT(leg->number >= 1 && leg->number <= 9999 && leg->std < 1440);
	RT_ASSERT(strlen(leg->carrier) >= 2 && strlen(leg->suffix) <= 1);
	RT_ASSERT(strlen(leg->departure_airport) == 3 && strlen(leg->arrival_airport) == 3);
}

static void check_fault(const struct flight_diagnostic *fault)
{
	RT_ASSERT(fault->expected != NULL && strlen(fault->found) <= FLIGHT_FOUND_MAX);
	RT_ASSERT(pr_utf8_valid(rt_bytes_str(fault->found)));
}

static void check_rows(struct ld_csv *table)
{
	const char *cells[LD_COLUMNS_MAX];
	struct flight_diagnostic fault;
	struct ld_assignment asked;
	enum ld_got got;
	uint32_t line = 0;
	while ((got = ld_csv_next(table, cells, &fault)) != LD_END) {
		RT_ASSERT(fault.line > line);
		line = fault.line;
		if (got == LD_FAULTY) {
			check_fault(&fault);
			continue;
		}
		for (size_t i = 0; ld_row_columns[i] != NULL; i++) {
			check_cell(cells[i]);
		}
		if (ld_row_read(cells, &asked, &fault)) {
			check_leg(&asked.leg);
		} else {
			check_fault(&fault);
		}
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	/* Most of the time it has a header. */
	static const char header[] = "rotation,airplane,carrier,flight,suffix,dep,day,arr,std\n";
	static int fd = -1;
	struct ld_csv *table = NULL;
	struct flight_diagnostic fault = {0};
	struct rt_errinfo info = {0};
	char path[32];
	fd = fd < 0 ? memfd_create("table", MFD_CLOEXEC) : fd;
	RT_ASSERT(fd >= 0 && ftruncate(fd, 0) == 0 && lseek(fd, 0, SEEK_SET) == 0);
	snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
	if (size > 0 && data[0] % 4 != 0) {
		RT_ASSERT(write(fd, header, sizeof(header) - 1) == (ssize_t)sizeof(header) - 1);
	}
	size_t skipped = size > 0;
	RT_ASSERT(write(fd, data + skipped, size - skipped) == (ssize_t)(size - skipped));
	if (ld_csv_open(path, ld_row_columns, &table, &fault, &info) == RT_OK) {
		check_rows(table);
		(void)ld_csv_check(table, &info);
		ld_csv_close(table);
	}
	return 0;
}
