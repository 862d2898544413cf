/* row.c - encodes a lock or a verdict as a timer row, which is how a record stores it. */
#include "actors/together/together_core.h"

struct rt_bytes ac_row_copy(struct rt_bytes bytes)
{
	uint8_t *copy = RT_MUST(malloc(bytes.size + 1));
	rt_bytes_put(copy, bytes);
	return rt_bytes_of(copy, bytes.size);
}

void ac_row_put(const struct ps_together *of, struct ps_timer row, struct pr_buffer *out)
{
	uint8_t key[AC_TXN_KEY], small[1024];
	char name[2 * AC_TXN_KEY];
	ac_txn_key(of, key);
	rt_put_hex(name, rt_bytes_of(key, sizeof(key)));
	row.name = rt_bytes_of(name, sizeof(name));
	row.pid = rt_bytes_str(PS_TOGETHER_PID);
	if (row.what.size > 0) {
		row.queue = rt_bytes_str(PS_TOGETHER_QUEUE);
		row.due_ms = 1; /* 0 would clear the row; timers in this queue never fire. */
	}
	const size_t size = ps_timer_size(&row);
	uint8_t *packed = size <= sizeof(small) ? small : RT_MUST(malloc(size));
	ps_timer_put(packed, &row);
	pr_buffer_add(out, (const char *)packed, size);
	RT_ASSERT(!out->failed);
	free(packed == small ? NULL : packed);
}
