/* version.c - describes this build, and validates and compares the builds that other nodes
 * report. */
#include "sharding/cluster/version.h"

#include <stdio.h>
#include <string.h>

#include "actors/catalog/features.h"
#include "persistence/store.h"
#include "proto/status_fields.h"
#include "runtime/base/version.h"

void sh_version_add_json(struct pr_buffer *text)
{
	pr_json_text(text, PR_FIELD(version), rt_version());
	pr_json_text(text, PR_FIELD(commit), rt_version_commit());
	pr_json_uint(text, PR_FIELD(storeFormat), PS_STORE_FORMAT);
	pr_buffer_str(text, ",");
}

void sh_version_print(const char *program)
{
	printf("%s %s (commit %s, store format %u)\n", program, rt_version(), rt_version_commit(),
		PS_STORE_FORMAT);
}

Troupe__Cluster__Build sh_version_build(void)
{
	Troupe__Cluster__Build build = TROUPE__CLUSTER__BUILD__INIT;
	build.version = (char *)(uintptr_t)rt_version(); /* protobuf-c only reads it */
	build.commit = (char *)(uintptr_t)rt_version_commit();
	build.store_format = PS_STORE_FORMAT;
	build.feature_level = AC_FEATURE_LEVEL;
	return build;
}

static const Troupe__Cluster__Build *build_or_empty(const Troupe__Cluster__Build *build)
{
	static const Troupe__Cluster__Build empty = TROUPE__CLUSTER__BUILD__INIT;
	return build != NULL ? build : &empty;
}

static bool build_text_valid(const char *text)
{
	size_t size =
		strspn(text, "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.+-");
	return size <= SH_BUILD_TEXT_MAX && text[size] == '\0';
}

bool sh_build_valid(const Troupe__Cluster__Build *build)
{
	return build == NULL ||
	       (build_text_valid(build->version) && build_text_valid(build->commit));
}

bool sh_build_equal(const Troupe__Cluster__Build *one, const Troupe__Cluster__Build *other)
{
	one = build_or_empty(one);
	other = build_or_empty(other);
	return strcmp(one->version, other->version) == 0 &&
	       strcmp(one->commit, other->commit) == 0 &&
	       one->store_format == other->store_format &&
	       one->feature_level == other->feature_level;
}

uint32_t sh_build_level(const Troupe__Cluster__Build *build)
{
	return build_or_empty(build)->feature_level;
}

const char *sh_build_version(const Troupe__Cluster__Build *build)
{
	return build != NULL && build->version[0] != '\0' ? build->version : "0.7.0 or older";
}

void sh_version_explain(const char *needed, const char *found, char out[SH_MISMATCH_BYTES])
{
	snprintf(out, SH_MISMATCH_BYTES,
		"the cluster uses features of Troupe %.48s, which version %.48s lacks: install "
		"%.48s "
		"or later on the node",
		needed, found, needed);
}
