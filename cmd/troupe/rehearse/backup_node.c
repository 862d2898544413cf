/* backup_node.c - restores a backup and runs a node on it for a rehearsal. The node listens only in
 * a private directory, and sends no effects. */
#include <sys/wait.h>

#include "cmd/troupe/rehearse/rehearsal.h"
#include "proto/pack.h"

/* Starts a process, and waits until it exits or, for a node, is ready. Returns false on failure. */
static bool restored_run(struct tr_rehearsal *rehearsal, const char *const *argv, const char *what)
{
	struct tr_subprocess *process = &rehearsal->node;
	struct rt_errinfo info = {0};
	char how[64];
	if (tr_subprocess_start(process, argv, &info) != RT_OK) {
		tr_rehearsal_fail(rehearsal, TR_UNAVAILABLE, "%s", info.text);
	}
	while (tr_rehearsal_wait(rehearsal, 10) && !process->child.ready &&
		!tr_child_reap(&process->child)) {
	}
	if (rehearsal->failure == TR_DONE && process->child.pid == 0) {
		const int status = process->child.status;
		(void)tr_subprocess_stop(process, 0, 0);
		if (status != 0) {
			tr_child_describe_exit(&process->child, how, sizeof(how));
			tr_subprocess_print_tail(process);
			tr_rehearsal_fail(rehearsal,
				WEXITSTATUS(status) == TR_USAGE ? TR_USAGE : TR_UNAVAILABLE,
				"--backup: %s %s", what, how);
		}
	}
	return rehearsal->failure == TR_DONE;
}

bool tr_backup_node_start(struct tr_rehearsal *rehearsal, char out_url[TR_SOCKET_PATH + 8])
{
	char trouped[PATH_MAX], peers[TR_SOCKET_PATH + 8];
	tr_child_find_trouped(NULL, trouped, sizeof(trouped));
	snprintf(out_url, sizeof(peers), "ipc://%s/node", rehearsal->sockets);
	snprintf(peers, sizeof(peers), "ipc://%s/peers", rehearsal->sockets);
	const struct tr_options *options = rehearsal->options;
	const char *const pairs[][2] = {{"--data", rehearsal->data},
		{"--keys", options->backup.keys}, {"--master-key", options->backup.master_key},
		{"--", options->rehearse.backup}};
	const char *restore[11] = {rehearsal->self, "restore"};
	for (size_t i = 0, count = 2; i < sizeof(pairs) / sizeof(pairs[0]); i++) {
		if (pairs[i][1] != NULL) {
			restore[count++] = pairs[i][0];
			restore[count++] = pairs[i][1];
		}
	}
	const char *const node[] = {trouped, "--data", rehearsal->data, "--rpc", out_url,
		"--cluster", peers, "--http", "none", "--examples", "no", NULL};
	return restored_run(rehearsal, restore, "troupe restore") &&
	       restored_run(rehearsal, node, trouped);
}

void tr_backup_node_declare(struct tr_rehearsal *rehearsal, const struct ac_type *type)
{
	Troupe__Work__Hello hello = TROUPE__WORK__HELLO__INIT;
	struct tr_request *request = &rehearsal->declaration;
	/* Casting away const is safe, because packing only reads the declaration. */
	hello.types = (Troupe__Work__Type *[]){(void *)(uintptr_t)ac_type_declaration(type)};
	hello.n_types = 1;
	const struct pr_call call = {.kind = TROUPE__KIND__KIND_WORK,
		.name = rt_bytes_str("hello"),
		.payload = pr_pack(&hello.base)};
	tr_source_call(&rehearsal->source, request, &call);
	rt_bytes_free(call.payload);
	while (request->pending && tr_rehearsal_wait(rehearsal, UINT32_MAX)) {
	}
	if (!request->pending && request->code != TROUPE_OK) {
		tr_rehearsal_fail_request(
			rehearsal, request, "declare a type to the backup's node");
	}
}
