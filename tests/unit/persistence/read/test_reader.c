/* Which job comes next. */
#include "persistence/read/read_share.h"
#include "persistence/read/reader.h"
#include "runtime/sched/thread.h"
#include "tests/support/test.h"

#define JOBS 40u

struct job {
	struct ps_job job; /* first */
	char name;
};

static uv_sem_t blocked, go, ended;
static char order[JOBS + 1];
static unsigned ran, done_count;

static void work(struct ps_job *job, struct ps_store *store)
{
	(void)store;
	order[ran++] = ((struct job *)job)->name; /* one reader thread */
	/* The job '-' works for long enough to earn low-priority jobs their turn. */
	const uint64_t until_ns = uv_hrtime() + PS_READ_SHARE * PS_READ_SHARE_SLICE_NS;
	while (order[ran - 1] == '-' && uv_hrtime() < until_ns) {
	}
}

static void block(struct ps_job *job, struct ps_store *store)
{
	(void)job;
	(void)store;
	uv_sem_post(&blocked);
	uv_sem_wait(&go);
}

static void done(struct ps_job *job)
{
	(void)job;
	done_count++;
	uv_sem_post(&ended);
}

/* What the thread does with jobs that came while it was busy. */
static void run(const char *names, const char *expected)
{
	struct rt_system *system;
	struct ps_reader *reader;
	struct job first = {.job = {.work = block, .done = done}};
	struct job jobs[JOBS] = {0};
	size_t count = strlen(names);
	assert_true(count <= JOBS);
	ran = done_count = 0;
	memset(order, 0, sizeof(order));
	uv_sem_init(&blocked, 0);
	uv_sem_init(&go, 0);
	uv_sem_init(&ended, 0);
	assert_err(rt_system_new(&(struct rt_system_options){.threads = 1}, &system, NULL), RT_OK);
	assert_err(ps_reader_start(NULL, 1, &reader, NULL), RT_OK);
	assert_int_equal(ps_reader_threads(reader), 1);
	assert_err(rt_system_start(system, NULL), RT_OK);
	struct rt_thread *worker = rt_system_thread(system, 0);
	assert_err(ps_reader_submit(reader, worker, &first.job), RT_OK);
	uv_sem_wait(&blocked);
	for (size_t i = 0; i < count; i++) {
		jobs[i] = (struct job){.job = {.work = work, .done = done}, .name = names[i]};
		jobs[i].job.low_priority = names[i] >= 'A' && names[i] <= 'Z';
		assert_err(ps_reader_submit(reader, worker, &jobs[i].job), RT_OK);
	}
	uv_sem_post(&go);
	for (size_t i = 0; i <= count; i++) {
		uv_sem_wait(&ended);
	}
	ps_reader_stop(reader);
	rt_system_stop(system);
	rt_system_free(system);
	assert_string_equal(order, expected);
	assert_int_equal(done_count, count + 1);
	uv_sem_destroy(&blocked);
	uv_sem_destroy(&go);
	uv_sem_destroy(&ended);
}

static void jobs_run_as_they_were_submitted(void **state)
{
	(void)state;
	run("abcdef", "abcdef");
	run("ABCDEF", "ABCDEF");
	run("", "");
}

static void patient_jobs_let_others_pass(void **state)
{
	(void)state;
	run("ABa", "aAB");
	run("AaB", "aAB");
}

static void a_low_priority_job_is_not_starved(void **state)
{
	(void)state;
	run("A-ab", "-Aab");
}

static void low_priority_jobs_get_a_quarter_of_the_time_however_long_they_are(void **state)
{
	(void)state;
	for (int64_t long_ns = 100000; long_ns <= 10000000; long_ns *= 10) {
		struct ps_read_share share = {0};
		int64_t spent_ns[2] = {0};
		for (int i = 0; i < 1000000; i++) {
			const bool low_priority = ps_read_share_take(&share);
			const int64_t took_ns = low_priority ? long_ns : 9000;
			ps_read_share_note(&share, low_priority, took_ns);
			spent_ns[low_priority] += took_ns;
		}
		assert_in_range(
			1000 * spent_ns[true] / (spent_ns[false] + spent_ns[true]), 240, 260);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(jobs_run_as_they_were_submitted),
		cmocka_unit_test(patient_jobs_let_others_pass),
		cmocka_unit_test(a_low_priority_job_is_not_starved),
		cmocka_unit_test(low_priority_jobs_get_a_quarter_of_the_time_however_long_they_are),
	};
	return cmocka_run_group_tests_name("persistence/reader", tests, NULL, NULL);
}
