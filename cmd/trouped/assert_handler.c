/* assert_handler.c - turns the RocksDB assertion that only means a storage failure into exit code
 * 70, and aborts on all others. */
#include "cmd/trouped/assert_handler.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "runtime/base/log.h"

void td_assertion_failed(const char *what, const char *file, unsigned line, const char *function)
{
	if (strstr(function, "GetStatusForPrevError") != NULL) {
		rt_log(RT_LOG_ERROR, "trouped",
			"storage failed, exiting immediately: a file of the store could not be "
			"written");
		_exit(TD_EXIT_STORAGE); /* exit would wait for locks of other threads. */
	}
	(void)fprintf(stderr, "%s:%u: %s: assertion failed: %s\n", file, line, function, what);
	(void)fflush(stderr);
	abort();
}
