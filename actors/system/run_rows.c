/* run_rows.c - prints and parses the keys and queues of the rows of runs. */
#include "actors/system/run_rows.h"

#include <string.h>

#include "actors/call/call.h"
#include "actors/system/progress.h"
#include "runtime/base/assert.h"

#define OFFSET_DIGITS 12u
#define INDEX_DIGITS  3u
#define OP_DIGITS     3u
#define KEY_DIGITS    (AC_PROCESS_ALIAS_SIZE - 1)

static const char *const queue_names[] = {[AC_RUN_QUEUE_OPEN] = "/open",
	[AC_RUN_QUEUE_WAITING] = "/waiting",
	[AC_RUN_QUEUE_QUEUED] = "/queued",
	[AC_RUN_QUEUE_ENDED] = "/ended"};

static char *rows_put(char *at, struct rt_bytes text)
{
	return (char *)rt_bytes_put((uint8_t *)at, text);
}

static char *rows_put_number(char *at, char separator, uint64_t value, uint32_t digits)
{
	*at++ = separator;
	while (digits-- > 0) {
		*at++ = "0123456789abcdef"[value >> 4 * digits & 15];
	}
	return at;
}

struct rt_bytes ac_run_pid(const char *prefix, struct rt_bytes entity, char at[PS_PID_MAX])
{
	RT_ASSERT(strlen(prefix) + entity.size <= PS_PID_MAX);
	return rt_bytes_of(at, (size_t)(rows_put(rows_put(at, rt_bytes_str(prefix)), entity) - at));
}

struct rt_bytes ac_run_name_print(const struct ac_run_name *name, char at[PS_TIMER_NAME_MAX])
{
	char alias[AC_PROCESS_ALIAS_SIZE];
	char *end = rows_put(at, ac_run_process_in_rows(name->process, alias));
	if (name->offset != 0) {
		end = rows_put_number(end, '/', name->offset, OFFSET_DIGITS);
		end = rows_put_number(end, '.', name->index, INDEX_DIGITS);
	}
	if (name->offset != 0 && name->op != AC_RUN_NO_OP) {
		end = rows_put_number(end, '/', name->op, OP_DIGITS);
	}
	return rt_bytes_of(at, (size_t)(end - at));
}

struct rt_bytes ac_run_queue_print(
	struct rt_bytes process, enum ac_run_queue queue, char at[PS_QUEUE_MAX])
{
	char alias[AC_PROCESS_ALIAS_SIZE];
	RT_ASSERT(queue != AC_RUN_QUEUE_NONE);
	char *end = rows_put(at, rt_bytes_str(AC_RUNS_TYPE "/"));
	end = rows_put(end, ac_run_process_in_rows(process, alias));
	return rt_bytes_of(at, (size_t)(rows_put(end, rt_bytes_str(queue_names[queue])) - at));
}

/* Takes a separator and a number from the front of *rest. Returns false if they are not there. */
static bool rows_take_number(struct rt_bytes *rest, char separator, uint32_t digits, uint64_t *out)
{
	if (rest->size <= digits || rest->data[0] != (uint8_t)separator) {
		return false;
	}
	*out = 0;
	for (uint32_t i = 1; i <= digits; i++) {
		const int digit = rt_hex_digit(rest->data[i]);
		if (digit < 0) {
			return false;
		}
		*out = *out << 4 | (uint64_t)digit;
	}
	*rest = rt_bytes_of(rest->data + digits + 1, rest->size - digits - 1);
	return true;
}

bool ac_run_process_is_good(struct rt_bytes name)
{
	return ac_id_is_good(name) && name.size <= AC_PROCESS_NAME_MAX && name.data[0] != '$' &&
	       memchr(name.data, '/', name.size) == NULL;
}

uint32_t ac_run_process_key(struct rt_bytes process)
{
	struct rt_bytes rest = process;
	uint64_t key;
	return rows_take_number(&rest, '|', KEY_DIGITS, &key) ? (uint32_t)key
							      : ac_process_key_of(process);
}

struct rt_bytes ac_run_process_in_rows(struct rt_bytes name, char at[AC_PROCESS_ALIAS_SIZE])
{
	if (ac_run_process_is_good(name)) {
		return name;
	}
	(void)rows_put_number(at, '|', ac_run_process_key(name), KEY_DIGITS);
	return rt_bytes_of(at, AC_PROCESS_ALIAS_SIZE);
}

bool ac_run_name_parse(struct rt_bytes text, struct ac_run_name *out)
{
	const uint8_t *slash = text.size > 0 ? memchr(text.data, '/', text.size) : NULL;
	const size_t size = slash != NULL ? (size_t)(slash - text.data) : text.size;
	struct rt_bytes rest = rt_bytes_of(slash, text.size - size);
	uint64_t index = 0, op = AC_RUN_NO_OP;
	*out = (struct ac_run_name){.process = rt_bytes_of(text.data, size)};
	const bool good = rest.size == 0 ||
			  (rows_take_number(&rest, '/', OFFSET_DIGITS, &out->offset) &&
				  rows_take_number(&rest, '.', INDEX_DIGITS, &index) &&
				  (rest.size == 0 || rows_take_number(&rest, '/', OP_DIGITS, &op)));
	out->index = (uint32_t)index;
	out->op = (uint32_t)op;
	return good && size > 0 && size <= AC_PROCESS_NAME_MAX;
}

enum ac_run_queue ac_run_queue_parse(struct rt_bytes text)
{
	for (enum ac_run_queue queue = AC_RUN_QUEUE_OPEN; queue <= AC_RUN_QUEUE_ENDED; queue++) {
		if (text.size > strlen(queue_names[queue]) &&
			rt_bytes_has_suffix(text, queue_names[queue])) {
			return queue;
		}
	}
	return AC_RUN_QUEUE_NONE;
}
