/* self.c - reads and writes the metadata row "self", which says which node of which cluster owns
 * the store, and the file with the join key. Also reads the stored feature level. */
#include "sharding/region/self.h"

#include <string.h>
#include <uv.h>

#include "actors/catalog/features.h"
#include "persistence/files.h"
#include "runtime/base/assert.h"
#include "runtime/base/version.h"
#include "sharding/cluster/version.h"
#include "sharding/region/region.h"

#define VERSION 1u

void sh_self_random(char out[SH_ID_CHARS + 1])
{
	uint8_t bytes[SH_ID_CHARS / 2];
	int failed = uv_random(NULL, NULL, bytes, sizeof(bytes), 0, NULL);
	RT_ASSERT(failed == 0);
	*rt_put_hex(out, rt_bytes_of(bytes, sizeof(bytes))) = '\0';
}

rt_err sh_self_join_key(const char *dir, char out[SH_ID_CHARS + 1], struct rt_errinfo *info)
{
	/* An unreadable file is treated like a missing one. */
	if (ps_file_read_text(dir, SH_JOINING, out, SH_ID_CHARS + 1) &&
		strspn(out, "0123456789abcdef") == SH_ID_CHARS) {
		return RT_OK;
	}
	sh_self_random(out);
	RT_TRY(ps_dir_make(dir, info));
	return ps_file_write(dir, SH_JOINING, out, info);
}

rt_err sh_self_joined(const char *dir, struct rt_errinfo *info)
{
	return ps_file_remove(dir, SH_JOINING, info);
}

void sh_self_encode(const struct sh_self *self, uint8_t out[SH_SELF_BYTES])
{
	out[0] = VERSION;
	out[1] = self->founder;
	uint8_t *at = rt_put_le(rt_put_le(out + 2, self->node, 8), self->incarnation, 8);
	memcpy(at, self->cluster, SH_ID_CHARS);
	memcpy(at + SH_ID_CHARS, self->key, SH_ID_CHARS);
}

static rt_err self_write_row(struct ps_store *store, const struct sh_self *self, bool is_refilling,
	struct rt_errinfo *info)
{
	uint8_t row[SH_SELF_BYTES];
	sh_self_encode(self, row);
	row[0] = is_refilling ? SH_SELF_REFILLING : VERSION;
	struct ps_meta_row meta = {rt_bytes_str("self"), rt_bytes_of(row, sizeof(row))};
	RT_TRY(ps_store_append(store, NULL, 0, &meta, 1, info));
	return ps_store_sync(store, info);
}

static rt_err read_row(struct rt_bytes row, struct sh_self *out, struct rt_errinfo *info)
{
	if (row.size != SH_SELF_BYTES ||
		(row.data[0] != VERSION && row.data[0] != SH_SELF_REFILLING) || row.data[1] > 1 ||
		rt_get_le(row.data + 2, 8) == 0) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"the store's record of this node's id and cluster is damaged");
	}
	*out = (struct sh_self){.founder = row.data[1] != 0,
		.node = rt_get_le(row.data + 2, 8),
		.incarnation = rt_get_le(row.data + 10, 8)};
	memcpy(out->cluster, row.data + 18, SH_ID_CHARS);
	memcpy(out->key, row.data + 18 + SH_ID_CHARS, SH_ID_CHARS);
	return RT_OK;
}

rt_err sh_self_open(
	struct ps_store *store, bool is_refilling, struct sh_self *out, struct rt_errinfo *info)
{
	struct rt_bytes row = {0};
	struct sh_self self = {.node = 1, .founder = true};
	rt_err err = ps_store_meta_get(store, rt_bytes_str("self"), &row, info);
	if (err == RT_OK) {
		err = read_row(row, &self, info);
		rt_bytes_free(row);
	} else if (err == RT_E_NOTFOUND) {
		err = RT_OK;
		sh_self_random(self.key);
		strncpy(self.cluster, ps_store_id(store), SH_ID_CHARS);
	}
	RT_TRY(err);
	self.incarnation++;
	RT_TRY(self_write_row(store, &self, is_refilling, info));
	*out = self;
	return RT_OK;
}

rt_err sh_self_feature_level(struct ps_store *store, uint32_t *out, struct rt_errinfo *info)
{
	Troupe__Cluster__ClusterTable *table = sh_region_stored_table(store);
	rt_err err = RT_OK;
	*out = table != NULL ? table->state->feature_level : SH_NO_TABLE;
	if (table != NULL && *out > AC_FEATURE_LEVEL) {
		char why[SH_MISMATCH_BYTES];
		sh_version_explain(table->state->needed_version, rt_version(), why);
		err = rt_errinfo_set(info, RT_E_VERSION, "%s", why);
	}
	troupe__cluster__cluster_table__free_unpacked(table, NULL);
	return err;
}
