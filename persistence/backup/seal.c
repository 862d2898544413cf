/* seal.c - the file with which a standby's promotion ends a backup. It has the next part's name, so
 * either that part or the seal is written, and releases that know no seals stop too. */
#include <inttypes.h>
#include <stdio.h>

#include "persistence/backup/storage.h"

#define SEAL_TEXT  "This backup has ended with the promotion of the standby "
#define SEAL_BYTES (sizeof(SEAL_TEXT) + 16u) /* less than any part */
#define ATTEMPTS   1000u

rt_err ps_seal_find(struct ps_backup *backup, struct rt_errinfo *info)
{
	struct ps_listing *listing = &backup->files->listing;
	const struct ps_listed *file =
		listing->count > 0 ? &listing->files[listing->count - 1] : NULL;
	char text[SEAL_BYTES + 1] = "";
	backup->sealed_by = 0;
	if (file == NULL || file->covered || file->bytes != SEAL_BYTES) {
		return RT_OK;
	}
	struct ps_backup_part seal = {.path = ps_names_part_path(backup->path, file)};
	const rt_err err = ps_storage_read(backup->files->storage, &seal, PS_READ_EXACT, 0,
		(struct iovec){text, SEAL_BYTES}, info);
	free(seal.path);
	if (err == RT_OK && rt_bytes_has_prefix(rt_bytes_str(text), SEAL_TEXT)) {
		backup->sealed_by = strtoull(text + strlen(SEAL_TEXT), NULL, 16);
		listing->count--;
		ps_listing_finish(listing);
	}
	return err;
}

rt_err ps_backup_find_seal(struct ps_backup *backup, struct rt_errinfo *info)
{
	return ps_storage_list(backup, info);
}

rt_err ps_backup_check_unsealed(const struct ps_backup *backup, struct rt_errinfo *info)
{
	return backup->sealed_by == 0
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_EXISTS,
				 "%s has ended with backup %u, because a standby was promoted and "
				 "has replaced the cluster %s. Stop that cluster, and back the new "
				 "one up to a new directory or prefix",
				 backup->path, backup->files->listing.highest, backup->cluster);
}

/* Only a listing shows success: the name may have been free because its part was merged. */
rt_err ps_backup_seal(struct ps_backup *backup, uint64_t standby, struct rt_errinfo *info)
{
	char text[SEAL_BYTES + 1];
	snprintf(text, sizeof(text), SEAL_TEXT "%016" PRIx64 "\n", standby);
	RT_TRY(ps_storage_list(backup, info));
	for (uint32_t i = 0; backup->sealed_by == 0 && i < ATTEMPTS; i++) {
		const uint32_t number = backup->files->listing.highest + 1;
		const rt_err err = ps_storage_put_new(backup,
			&(struct ps_listed){.from = number, .number = number}, rt_bytes_str(text),
			info);
		RT_TRY(err == RT_E_EXISTS ? RT_OK : err);
		RT_TRY(ps_storage_list(backup, info));
	}
	if (backup->sealed_by == 0) {
		return rt_errinfo_set(info, RT_E_FENCED,
			"%s: a troupe backup keeps writing there first; stop it", backup->path);
	}
	return backup->sealed_by == standby ? RT_OK
					    : rt_errinfo_set(info, RT_E_EXISTS,
						      "another standby of %s has been promoted. If "
						      "that one is lost, use troupe restore",
						      backup->path);
}
