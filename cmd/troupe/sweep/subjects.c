/* subjects.c - the list of subjects of an erasure: the people whose data is erased. */
#include "cmd/troupe/sweep/sweep.h"
#include "runtime/base/assert.h"

struct tr_subjects *tr_subjects_new(void)
{
	struct tr_subjects *subjects = RT_MUST(calloc(1, sizeof(*subjects)));
	subjects->known.entry_size = sizeof(struct rt_bytes);
	return subjects;
}

void tr_subjects_free(struct tr_subjects *subjects)
{
	for (size_t i = 0; i < subjects->count; i++) {
		free(subjects->names[i]);
	}
	ps_pid_table_clear(&subjects->known);
	free(subjects);
}

bool tr_subjects_add(struct tr_subjects *subjects, struct rt_bytes name)
{
	const size_t bytes = subjects->bytes + name.size + 4;
	if (ps_pid_table_find(&subjects->known, name) != NULL) {
		return true;
	}
	if (subjects->count == AC_SUBJECTS_MAX || bytes > (size_t)TR_SUBJECTS_KIB * 1024) {
		return false;
	}
	(void)ps_pid_table_put(&subjects->known, name);
	subjects->bytes = bytes;
	subjects->names[subjects->count++] = RT_MUST(strndup(rt_bytes_chars(name), name.size));
	return true;
}
