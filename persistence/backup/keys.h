/*
 * keys.h - creates and reads the key files of encrypted backup sets. Private to this directory.
 *
 * A key file holds 64 hexadecimal digits. It is never overwritten, because a copy of the backup may
 * depend on it.
 */
#ifndef PERSISTENCE_BACKUP_KEYS_H
#define PERSISTENCE_BACKUP_KEYS_H

#include "persistence/backup/backup.h"
#include "persistence/backup/cipher.h"

/* Creates a key in the directory `keys` for the backup set that begins with `part`, and sets
 * part->key. The key is durable on return. A key left by an interrupted backup is reused. */
RT_NODISCARD rt_err ps_keys_create(const char *keys, struct ps_backup_part *part,
	struct ps_cipher **out, struct rt_errinfo *info);

#endif
