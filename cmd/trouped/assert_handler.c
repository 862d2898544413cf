/* assert_handler.c - turns the RocksDB assertions that only mean a storage failure into exit code
 * 70 or a restart, and aborts on all others. */
#include "cmd/trouped/assert_handler.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/trouped/shutdown.h"
#include "runtime/base/log.h"

#define CUT_FILE "a table file of the store is shorter than it was"

void td_assertion_failed(const char *what, const char *file, unsigned line, const char *function)
{
	if (strstr(function, "GetStatusForPrevError") != NULL) {
		rt_log(RT_LOG_ERROR, "trouped",
			"storage failed, exiting immediately: a file of the store could not be "
			"written");
		_exit(TD_EXIT_STORAGE); /* exit() would wait for other threads' locks. */
	}
	if (strstr(function, "FilePrefetchBuffer::CalculateOffsetAndLen") != NULL) {
		rt_log(RT_LOG_ERROR, "trouped", "restarting for a repair: " CUT_FILE);
		td_shutdown_on_restart(NULL, CUT_FILE);
		td_shutdown_restart_if_asked();
		_exit(TD_EXIT_STORAGE);
	}
	(void)fprintf(
		stderr, "trouped: %s:%u: %s: Assertion `%s' failed.\n", file, line, function, what);
	(void)fflush(stderr);
	abort();
}
