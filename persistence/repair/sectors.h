/*
 * sectors.h - reads directly from the disk, bypassing the operating system's cache.
 *
 * If a read fails PS_SECTOR_TRIES times while probes of another file succeed in between, the sector
 * is bad and counts as damage. Otherwise the whole disk is failing, and may recover.
 */
#ifndef PERSISTENCE_REPAIR_SECTORS_H
#define PERSISTENCE_REPAIR_SECTORS_H

#include "runtime/base/err.h"

#define PS_SECTOR_TRIES 12u

/* Returns a descriptor for reads of aligned pages, or -1 with errno. */
int ps_sectors_open(const char *path);
/* Reads the first page of a file. Returns RT_E_IO if the disk fails, and RT_E_AGAIN if the read
 * cannot be attempted or the file is empty. */
rt_err ps_sectors_probe(const char *path, struct rt_errinfo *info);

#endif
