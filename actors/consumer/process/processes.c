/* processes.c - creates a runner for each built-in process manager, and passes every
 * notification on to all runners. */
#include "actors/consumer/process/processes.h"

#include <stdlib.h>

#include "actors/catalog/features.h"
#include "actors/consumer/process/runner.h"
#include "runtime/base/array.h"

struct ac_processes {
	struct ac_process_runner **runners;
	uint32_t count, cap;
};

const struct troupe_process *ac_process_at(const struct ac_registry *registry, uint32_t index)
{
	for (uint32_t i = 0; i < ac_registry_application_count(registry); i++) {
		const struct troupe_process *const *process =
			ac_registry_application_at(registry, i)->processes;
		for (; process != NULL && *process != NULL; process++) {
			if (index-- == 0) {
				return *process;
			}
		}
	}
	return NULL;
}

bool ac_process_has_runs(const struct ac_registry *registry, const struct troupe_process *process)
{
	return ac_feature_is_on(registry, AC_FEATURE_RUNS) &&
	       ac_registry_module_of(process) != NULL;
}

struct ac_processes *ac_processes_open(const struct ac_processes_options *options)
{
	struct ac_processes *processes = RT_MUST(calloc(1, sizeof(*processes)));
	const struct troupe_process *process;
	for (uint32_t i = 0; (process = ac_process_at(options->registry, i)) != NULL; i++) {
		if (ac_registry_module_of(process) == NULL) {
			RT_ARRAY_GROW(processes->runners, processes->cap, processes->count + 1);
			processes->runners[processes->count++] =
				ac_process_runner_new(options, process);
		}
	}
	return processes;
}

void ac_processes_free(struct ac_processes *processes)
{
	if (processes == NULL) {
		return;
	}
	for (uint32_t i = 0; i < processes->count; i++) {
		ac_process_runner_free(processes->runners[i]);
	}
	free(processes->runners);
	free(processes);
}

void ac_processes_lead(struct ac_processes *processes, uint32_t shard, uint64_t upto)
{
	for (uint32_t i = 0; i < processes->count; i++) {
		ac_process_runner_lead(processes->runners[i], shard, upto);
	}
}

void ac_processes_record(struct ac_processes *processes, uint32_t shard, uint64_t offset,
	const struct ps_record *record)
{
	for (uint32_t i = 0; i < processes->count; i++) {
		ac_process_runner_record(processes->runners[i], shard, offset, record);
	}
}

void ac_processes_committed(struct ac_processes *processes, uint32_t shard, uint64_t upto)
{
	for (uint32_t i = 0; i < processes->count; i++) {
		ac_process_runner_committed(processes->runners[i], shard, upto);
	}
}

void ac_processes_leave(struct ac_processes *processes, uint32_t shard)
{
	for (uint32_t i = 0; i < processes->count; i++) {
		ac_process_runner_leave(processes->runners[i], shard);
	}
}

void ac_processes_stop(struct ac_processes *processes)
{
	for (uint32_t i = 0; i < processes->count; i++) {
		ac_process_runner_stop(processes->runners[i]);
	}
}

bool ac_processes_status(struct ac_processes *processes, struct pr_buffer *out)
{
	for (uint32_t i = 0; i < processes->count; i++) {
		pr_buffer_str(out, i == 0 ? "" : ",");
		ac_process_runner_status(processes->runners[i], out);
	}
	return processes->count == 0;
}

bool ac_processes_add_alerts(
	const struct ac_processes *processes, bool first, struct pr_buffer *out)
{
	for (uint32_t i = 0; i < processes->count; i++) {
		first = ac_process_runner_add_alerts(processes->runners[i], first, out);
	}
	return first;
}
