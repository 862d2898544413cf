/* Modules with projections: compiled here, loaded by the registry. */
/* Threads: one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "actors/catalog/registry.h"
#include "tests/support/test.h"

static const char source[] =
	"#include <troupe/projection.h>\n"
	"static const struct troupe_column columns[] = {{\"id\", TROUPE_TEXT, TROUPE_KEY}, {0}};\n"
	"static const struct troupe_table tables[] = {{\"ids\", columns, 0}, {0}};\n"
	"static bool project(const struct troupe_view_event *event, struct troupe_tx *tx)\n"
	"{ (void)event; (void)tx; return true; }\n"
	"static const struct troupe_projection ids = {.name = NAME, .version = 1,\n"
	"	.tables = tables, .project = project};\n"
	"static const struct troupe_projection *const all[] = {&ids, 0};\n"
	"const struct troupe_projections troupe_projections = {ABI, all};\n";

/* dir/NAME.so, of that interface version. */
static void compile(const char *dir, const char *name, const char *abi)
{
	char path[128];
	char command[512];
	snprintf(path, sizeof(path), "%s/%s.c", dir, name);
	FILE *file = fopen(path, "w");
	assert_non_null(file);
	fputs(source, file);
	fclose(file);
	snprintf(command, sizeof(command),
		"cc -shared -fPIC -Iproto/include '-DNAME=\"%s\"' -DABI=%s -o %s/%s.so %s", name,
		abi, dir, name, path);
	assert_int_equal(system(command), 0);
	snprintf(path, sizeof(path), "%s/%s.so", dir, name);
	assert_int_equal(chmod(path, 0755), 0);
}

static void loads_projections_from_modules(void **state)
{
	(void)state;
	char dir[] = "/tmp/troupe-module-XXXXXX";
	char path[128];
	struct ac_registry *registry;
	struct rt_errinfo info = {0};
	assert_non_null(mkdtemp(dir));
	compile(dir, "ids", "TROUPE_PROJECTION_ABI");
	compile(dir, "future", "99");
	registry = ac_registry_new();
	snprintf(path, sizeof(path), "%s/ids.so", dir);
	assert_err(ac_registry_load(registry, path, &info), RT_OK);
	assert_non_null(ac_registry_projection(registry, "ids"));
	assert_null(ac_registry_projection(registry, "other"));
	assert_int_equal(ac_registry_projection_count(registry), 1);
	assert_err(ac_registry_load(registry, path, &info), RT_E_EXISTS);
	snprintf(path, sizeof(path), "%s/future.so", dir);
	assert_err(ac_registry_load(registry, path, &info), RT_E_VERSION);
	assert_non_null(strstr(info.text, "projection interface 99"));
	ac_registry_free(registry);
	snprintf(path, sizeof(path), "rm -rf '%s'", dir);
	assert_int_equal(system(path), 0);
}

static void refuses_what_is_no_projection(void **state)
{
	(void)state;
	static const struct troupe_projection nothing = {.name = "Bad Name", .version = 1};
	struct ac_registry *registry;
	struct rt_errinfo info = {0};
	registry = ac_registry_new();
	assert_err(ac_registry_add_projection(registry, &nothing, &info), RT_E_INVAL);
	ac_registry_free(registry);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(loads_projections_from_modules),
		cmocka_unit_test(refuses_what_is_no_projection),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
