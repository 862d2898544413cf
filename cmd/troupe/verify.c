/* verify.c - troupe verify: checks the store and the SQLite views of a stopped node by opening them
 * directly. */
#include <dirent.h>
#include <inttypes.h>
#include <stdlib.h>

#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/stored_kinds.h"
#include "cmd/troupe/terminal.h"
#include "persistence/files.h"
#include "persistence/store.h"
#include "persistence/view/view.h"

static void print_progress(void *arg, const char *line)
{
	(void)arg;
	tr_terminal_error("%s", line);
}

/* Checks the live generation of each view in `dir`, and returns the number of views. */
static uint32_t verify_views(const char *dir, struct ps_verify_report *report)
{
	struct dirent **entries = NULL;
	uint32_t views = 0;
	const int count = scandir(dir, &entries, NULL, alphasort);
	for (int i = 0; i < count; i++) {
		const char *name = entries[i]->d_name;
		char *path = ps_path(dir, name);
		struct rt_errinfo info = {0};
		bool checked = false;
		const rt_err err =
			name[0] == '.' ? RT_E_NOTFOUND : ps_view_verify(path, &checked, &info);
		views += err != RT_E_NOTFOUND;
		report->problems += err == RT_E_CORRUPT;
		if (err == RT_E_CORRUPT) {
			tr_terminal_error("the view %s is damaged: %s; start the node, which "
					  "rebuilds it or says why not",
				name, info.text);
		} else if (err == RT_OK && !checked) {
			tr_terminal_error("the view %s has no checksums, so only its structure was "
					  "checked; a rebuild adds them",
				name);
		} else if (err != RT_OK && err != RT_E_NOTFOUND) {
			tr_terminal_error("the view %s was not checked: %s", name, info.text);
		}
		free(path);
		free(entries[i]);
	}
	free((void *)entries);
	return views;
}

/* Verifies the store and the views in `dir`, which is a data directory or the directory of --view.
 * The data directory of a node with only the role `view` has no store. */
static rt_err verify_all(const char *dir, struct ps_verify_report *report, struct rt_errinfo *info)
{
	char *store = ps_path(dir, "db"), *views = ps_path(dir, "views");
	char *scratch = ps_path(dir, "tmp"); /* exists only if the node has had a store */
	rt_err err = RT_OK;
	if (ps_exists(store) || ps_exists(scratch)) {
		err = ps_store_verify(dir, print_progress, NULL, report, info);
		if (err == RT_OK || err == RT_E_CORRUPT) {
			(void)verify_views(views, report);
		}
	} else if (verify_views(ps_exists(views) ? views : dir, report) > 0) {
		tr_terminal_error("%s has no store, so only its views were checked", dir);
	} else {
		err = ps_store_verify(dir, print_progress, NULL, report, info);
	}
	free(store);
	free(scratch);
	free(views);
	return err;
}

enum tr_exit tr_verify(const struct tr_options *options)
{
	if (options->kinds) {
		return tr_stored_kinds_count(options->words[0]);
	}
	struct ps_verify_report report = {0};
	struct rt_errinfo info = {0};
	rt_err err = verify_all(options->words[0], &report, &info);
	if (err != RT_OK) {
		tr_terminal_error("%s: %s", options->words[0], rt_errinfo_text(&info, err));
	}
	if (err != RT_OK && err != RT_E_CORRUPT) {
		return tr_exit_of_store(err);
	}
	bool sound = err == RT_OK && report.problems == 0;
	printf("{\"ok\":%s,\"records\":%" PRIu64 ",\"events\":%" PRIu64 ",\"entities\":%" PRIu64
	       ",\"snapshots\":%" PRIu64 ",\"problems\":%" PRIu64 "}\n",
		sound ? "true" : "false", report.records, report.events, report.entities,
		report.snapshots, report.problems);
	return sound ? TR_DONE : TR_REFUSED;
}
