#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cmd/trouped/assert_handler.h"
#include "tests/support/test.h"

/* What wait says of a process in which that function's assertion failed. */
static int end_of(const char *function)
{
	int status = 0;
	pid_t child = fork();
	assert_true(child >= 0);
	if (child == 0) {
		const struct rlimit none = {0};
		(void)setrlimit(RLIMIT_CORE, &none);
		(void)signal(SIGABRT, SIG_DFL);
		td_assertion_failed("called_", "./file/writer.h", 312, function);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	return status;
}

static void a_file_that_failed_before_is_a_failed_storage(void **state)
{
	(void)state;
	int status = end_of("rocksdb::IOStatus "
			    "rocksdb::WritableFileWriter::AssertFalseAndGetStatusForPrevError()");
	assert_true(WIFEXITED(status));
	assert_int_equal(WEXITSTATUS(status), TD_EXIT_STORAGE);
}

static void any_other_assertion_aborts(void **state)
{
	(void)state;
	int status = end_of("void rocksdb::DBImpl::MarkLogsSynced()");
	assert_true(WIFSIGNALED(status));
	assert_int_equal(WTERMSIG(status), SIGABRT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_file_that_failed_before_is_a_failed_storage),
		cmocka_unit_test(any_other_assertion_aborts),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
