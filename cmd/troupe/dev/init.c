/* init.c - `troupe init`: writes a small project from the files in templates/. */
#include <jansson.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"

static const char tr_init_app_py[] = {
#embed "templates/python/app.py" suffix(, 0)
};
static const char tr_init_test_py[] = {
#embed "templates/python/test_app.py" suffix(, 0)
};
static const char tr_init_app_ts[] = {
#embed "templates/typescript/app.ts" suffix(, 0)
};
static const char tr_init_counter_ts[] = {
#embed "templates/typescript/counter.ts" suffix(, 0)
};
static const char tr_init_test_ts[] = {
#embed "templates/typescript/counter.test.ts" suffix(, 0)
};
static const char tr_init_tsconfig[] = {
#embed "templates/typescript/tsconfig.json" suffix(, 0)
};
static const char tr_init_app_java[] = {
#embed "templates/java/App.java" suffix(, 0)
};
static const char tr_init_counter_java[] = {
#embed "templates/java/Counter.java" suffix(, 0)
};
static const char tr_init_test_java[] = {
#embed "templates/java/CounterTest.java" suffix(, 0)
};
static const char tr_init_pom[] = {
#embed "templates/java/pom.xml" suffix(, 0)
};
static const char tr_init_gradle[] = {
#embed "templates/java/build.gradle" suffix(, 0)
};

struct template_file {
	const char *name, *text;
	bool optional; /* an existing file of this name is kept */
};

static const struct template_file python_files[] = {{"app.py", tr_init_app_py, false},
	{"test_app.py", tr_init_test_py, false}, {".gitignore", ".venv/\n__pycache__/\n", true},
	{0}};
static const struct template_file typescript_files[] = {{"app.ts", tr_init_app_ts, false},
	{"counter.ts", tr_init_counter_ts, false}, {"counter.test.ts", tr_init_test_ts, false},
	{"tsconfig.json", tr_init_tsconfig, true}, {".gitignore", "node_modules/\n", true}, {0}};

static bool init_exists(const char *name)
{
	struct stat status;
	return lstat(name, &status) == 0;
}

static enum tr_exit init_write(const char *name, const char *text)
{
	for (const char *slash = strchr(name, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
		char directory[64];
		(void)snprintf(directory, sizeof(directory), "%.*s", (int)(slash - name), name);
		(void)mkdir(directory, 0777); /* A failure shows when the file is opened. */
	}
	FILE *file = fopen(name, "wxe");
	const bool written = file != NULL && fputs(text, file) >= 0;
	if (file == NULL || fclose(file) != 0 || !written) {
		return TR_FAIL(TR_USAGE, "cannot write %s: %m", name);
	}
	printf("wrote %s\n", name);
	return TR_DONE;
}

/* Copies the missing `members` into object[section], and releases `members`. */
static void init_complete(json_t *object, const char *section, json_t *members)
{
	if (json_object_update_missing(json_object_get(object, section), members) != 0) {
		(void)json_object_set(object, section, members);
	}
	json_decref(members);
}

/* Adds devDependencies and scripts to package.json, whether `npm install` or the user created it.
 * Never adds a dependency on troupe, because npm would try to fetch that from its registry. */
static enum tr_exit init_package(json_t *package)
{
	json_t *scripts = json_object_get(package, "scripts");
	const char *test = json_string_value(json_object_get(scripts, "test"));
	if (test != NULL && strstr(test, "no test specified") != NULL) {
		(void)json_object_del(scripts, "test"); /* the placeholder that `npm init` writes */
	}
	init_complete(
		package, "scripts", json_pack("{ss ss}", "test", "node --test", "check", "tsc"));
	init_complete(package, "engines", json_pack("{ss}", "node", ">=26"));
	init_complete(package, "devDependencies",
		json_pack("{ss ss}", "@types/node", "^26.6.0", "typescript", "^7.1.2"));
	FILE *file = fopen("package.json", "we");
	const bool written = file != NULL && json_dumpf(package, file, JSON_INDENT(2)) == 0 &&
			     fputc('\n', file) != EOF;
	if (file == NULL || fclose(file) != 0 || !written) {
		return TR_FAIL(TR_USAGE, "cannot write package.json: %m");
	}
	printf("wrote package.json\n");
	return TR_DONE;
}

static enum tr_exit init_write_all(const struct template_file *files)
{
	for (const struct template_file *file = files; file->name != NULL; file++) {
		if (!file->optional && init_exists(file->name)) {
			return TR_FAIL(TR_USAGE,
				"%s exists already, so nothing was written; run troupe init in an "
				"empty directory",
				file->name);
		}
	}
	enum tr_exit code = TR_DONE;
	for (const struct template_file *file = files; code == TR_DONE && file->name != NULL;
		file++) {
		code = init_exists(file->name) ? TR_DONE : init_write(file->name, file->text);
	}
	return code;
}

/* Node.js runs the template's files only as ES modules. A package.json with nothing but what
 * `npm install` writes gets that type. Any other may have CommonJS code, which would break. */
static enum tr_exit init_require_modules(json_t *package)
{
	if (json_object_size(package) == (json_object_get(package, "dependencies") != NULL)) {
		(void)json_object_set_new(package, "type", json_string("module"));
	}
	const char *type = json_string_value(json_object_get(package, "type"));
	if (type == NULL || strcmp(type, "module") != 0) {
		return TR_FAIL(TR_USAGE,
			"the template needs \"type\": \"module\" in package.json, so nothing was "
			"written; first run: npm pkg set type=module");
	}
	return TR_DONE;
}

static enum tr_exit init_typescript(void)
{
	json_error_t error = {.text = "expected an object"};
	json_t *package = init_exists("package.json") ? json_load_file("package.json", 0, &error)
						      : json_object();
	enum tr_exit code = TR_DONE;
	if (!json_is_object(package)) {
		code = TR_FAIL(TR_USAGE,
			"package.json is not a JSON object, so nothing was written: line %d: %s",
			error.line, error.text);
	}
	code = code == TR_DONE ? init_require_modules(package) : code;
	code = code == TR_DONE ? init_write_all(typescript_files) : code;
	code = code == TR_DONE ? init_package(package) : code;
	if (code == TR_DONE) {
		if (!init_exists("node_modules/troupe")) {
			printf("\nFirst install Troupe's package here, from its file: npm install "
			       "PATH/troupe-*.npm.tgz\n");
		}
		printf("\nNext:\n  npm install && npm test\n  npx --no-install troupe dev "
		       "app.ts\n");
	}
	json_decref(package);
	return code;
}

static enum tr_exit init_java(bool gradle)
{
	const struct template_file files[] = {
		{gradle ? "build.gradle" : "pom.xml", gradle ? tr_init_gradle : tr_init_pom, false},
		{"src/main/java/app/App.java", tr_init_app_java, false},
		{"src/main/java/app/Counter.java", tr_init_counter_java, false},
		{"src/test/java/app/CounterTest.java", tr_init_test_java, false},
		{".gitignore", gradle ? ".gradle/\nbuild/\n" : "target/\n", true}, {0}};
	const enum tr_exit code = init_write_all(files);
	if (code == TR_DONE) {
		printf("\nTroupe's jars are not in Maven Central. Unless you have installed them:\n"
		       "  mkdir -p ~/.m2 && tar -xf PATH/troupe-*.maven.tgz -C ~/.m2\n"
		       "\nNext:\n  %s test\n  troupe dev %s\n",
			gradle ? "gradle" : "mvn", files[1].name);
	}
	return code;
}

enum tr_exit tr_init(const struct tr_options *options)
{
	const char *language = options->words[0];
	if (strcasecmp(language, "typescript") == 0) {
		return init_typescript();
	}
	const bool gradle = strcasecmp(language, "java-gradle") == 0;
	if (gradle || strcasecmp(language, "java") == 0) {
		return init_java(gradle);
	}
	if (strcasecmp(language, "python") != 0) {
		return TR_FAIL(TR_USAGE,
			"expected python, typescript, java or java-gradle, found \"%.60s\"",
			language);
	}
	const enum tr_exit code = init_write_all(python_files);
	if (code == TR_DONE) {
		printf("\nNext:\n  pip install pytest && pytest\n  troupe dev app.py\n");
	}
	return code;
}
