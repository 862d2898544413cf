/* standby_dir.c - reads and writes a standby's description, and takes its locks. */
#include "cmd/troupe/backup/standby_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <uv.h>

#include "cmd/text.h"
#include "persistence/files.h"
#include "runtime/base/assert.h"
#include "runtime/base/file.h"

#define ID_BITS 52u /* every reader of JSON can hold such a number */

bool tr_standby_exists(const char *data)
{
	return ps_file_size(data, "/" PS_STANDBY_STATE) > 0;
}

rt_err tr_standby_read(const char *data, struct tr_standby_state *out, struct rt_errinfo *info)
{
	if (!tr_standby_exists(data)) {
		return rt_errinfo_set(info, RT_E_NOTFOUND, "%s is not a standby; %s", data,
			ps_file_size(data, "/db/CURRENT") > 0
				? "it has the data of a node, for trouped --data"
				: "name the --data of troupe restore --follow");
	}
	char *path = ps_path(data, PS_STANDBY_STATE);
	json_error_t error;
	json_t *state = json_load_file(path, 0, &error);
	*out = (struct tr_standby_state){.id = cmd_count_of(state, "id"),
		.delay_ms = cmd_count_of(state, "delayMs"),
		.number = cmd_count_of(state, "backup"),
		.crc = cmd_count_of(state, "checksum"),
		.time_ms = cmd_count_of(state, "timeMs"),
		.records = cmd_count_of(state, "records"),
		.caught_up_ms = cmd_count_of(state, "caughtUpMs"),
		.sweeping = cmd_flag_of(state, "sweeping")};
	snprintf(out->backup, sizeof(out->backup), "%s", cmd_text_of(state, "follows"));
	snprintf(out->keys, sizeof(out->keys), "%s", cmd_text_of(state, "keys"));
	snprintf(out->master_key, sizeof(out->master_key), "%s", cmd_text_of(state, "masterKey"));
	snprintf(out->cluster, sizeof(out->cluster), "%s", cmd_text_of(state, "cluster"));
	snprintf(out->error.text, sizeof(out->error.text), "%s", cmd_text_of(state, "error"));
	json_decref(state);
	free(path);
	return out->backup[0] != '\0'
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_CORRUPT,
				 "cannot read %s/" PS_STANDBY_STATE ": %s", data,
				 error.text[0] != '\0' ? error.text : "it names no backup");
}

void tr_standby_print(const struct tr_standby_state *state, struct pr_buffer *out)
{
	pr_buffer_str(out, "{");
	pr_json_uint(out, "id", state->id);
	pr_json_text(out, "follows", state->backup);
	pr_json_text(out, "keys", state->keys);
	pr_json_text(out, "masterKey", state->master_key);
	pr_json_text(out, "cluster", state->cluster);
	pr_json_uint(out, "delayMs", state->delay_ms);
	pr_json_uint(out, "backup", state->number);
	pr_json_uint(out, "checksum", state->crc);
	pr_json_uint(out, "timeMs", state->time_ms);
	pr_json_uint(out, "records", state->records);
	pr_json_uint(out, "caughtUpMs", state->caught_up_ms);
	pr_json_bool(out, "sweeping", state->sweeping);
	pr_json_text(out, "error", state->error.text);
}

rt_err tr_standby_write(
	const char *data, const struct tr_standby_state *state, struct rt_errinfo *info)
{
	struct pr_buffer text = {0};
	char *dir = ps_path(data, PS_STANDBY_DIR);
	tr_standby_print(state, &text);
	pr_buffer_add(&text, "}\n", sizeof("}\n"));
	const rt_err err =
		ps_file_write(dir, &PS_STANDBY_STATE[sizeof(PS_STANDBY_DIR)], text.data, info);
	pr_buffer_clear(&text);
	free(dir);
	return err;
}

rt_err tr_standby_identify(const char *data, uint64_t *out_id, struct rt_errinfo *info)
{
	struct tr_standby_state state = {0};
	RT_TRY(tr_standby_read(data, &state, info));
	while (state.id == 0) {
		RT_ASSERT(uv_random(NULL, NULL, &state.id, sizeof(state.id), 0, NULL) == 0);
		state.id >>= 64 - ID_BITS;
	}
	*out_id = state.id;
	return tr_standby_write(data, &state, info);
}

rt_err tr_standby_check(const struct tr_standby_state *state, const struct ps_backup *backup,
	struct rt_errinfo *info)
{
	bool same = strcmp(state->cluster, backup->cluster) == 0 &&
		    ps_backup_last(backup)->number >= state->number;
	for (uint32_t i = 0; i < backup->part_count; i++) {
		same = same && (backup->parts[i].number != state->number ||
				       backup->parts[i].crc == state->crc);
	}
	return same ? RT_OK
		    : rt_errinfo_set(info, RT_E_EXISTS,
			      "%s does not continue backup %u of the cluster %s, which the standby "
			      "has; restore it into a new directory",
			      backup->path, (unsigned)state->number, state->cluster);
}

rt_err tr_standby_remove(const char *data, struct rt_errinfo *info)
{
	/* The store goes first, so that a standby is still found after an interruption. */
	const char *const names[] = {PS_STANDBY_DIR "/db", PS_STANDBY_DIR};
	rt_err err = RT_OK;
	for (size_t i = 0; err == RT_OK && i < 2; i++) {
		char *path = ps_path(data, names[i]);
		err = rt_tree_remove(path) == 0 || errno == ENOENT
			      ? RT_OK
			      : ps_file_failed(info, "remove", path, -errno);
		free(path);
	}
	return err == RT_OK ? ps_dir_sync(data, info) : err;
}

/* ---- locks ---- */

rt_err tr_standby_open_locks(const char *data, int *out_fd, struct rt_errinfo *info)
{
	char *path = ps_path(data, PS_STANDBY_DIR "/locks");
	*out_fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	const rt_err err = *out_fd >= 0 ? RT_OK : ps_file_failed(info, "open", path, -errno);
	free(path);
	return err;
}

static bool standby_set_lock(int fd, int command, short type, enum tr_standby_lock lock)
{
	return fcntl(fd, command, &(struct flock){.l_type = type, .l_start = lock, .l_len = 1}) ==
	       0;
}

bool tr_standby_try_lock(int fd, enum tr_standby_lock lock)
{
	return standby_set_lock(fd, F_OFD_SETLK, F_WRLCK, lock);
}

bool tr_standby_is_locked(int fd, enum tr_standby_lock lock)
{
	struct flock holder = {.l_type = F_WRLCK, .l_start = lock, .l_len = 1};
	return fcntl(fd, F_OFD_GETLK, &holder) == 0 && holder.l_type != F_UNLCK;
}

rt_err tr_standby_take_store(int fd, struct rt_errinfo *info)
{
	return standby_set_lock(fd, F_OFD_SETLKW, F_WRLCK, TR_STANDBY_QUEUE) &&
			       standby_set_lock(fd, F_OFD_SETLKW, F_WRLCK, TR_STANDBY_STORE) &&
			       standby_set_lock(fd, F_OFD_SETLK, F_UNLCK, TR_STANDBY_QUEUE)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_IO, "cannot lock the standby: %m");
}

void tr_standby_leave_store(int fd)
{
	(void)standby_set_lock(fd, F_OFD_SETLK, F_UNLCK, TR_STANDBY_STORE);
}
