/*
 * bucket.h - lists, reads, creates and removes the objects under one prefix of an S3 bucket.
 *
 * Endpoint, region and credentials come from the environment and from AWS's configuration files, as
 * docs/bucket.md describes. An object is never replaced.
 *
 * Threads:  one thread for each bucket.
 * Blocking: all requests wait for the network, and are retried with a backoff.
 * Failure:  RT_E_UNAVAILABLE if the server cannot be reached or rejects a request, and RT_E_INVAL
 *           if the settings are wrong. The message names the object, and never has a secret.
 */
#ifndef PERSISTENCE_BUCKET_BUCKET_H
#define PERSISTENCE_BUCKET_BUCKET_H

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

struct ps_bucket;
struct ps_upload;

/* Returns true if the text begins with s3://, in either letter case. */
bool ps_bucket_is_url(const char *text);
/* Parses s3://BUCKET or s3://BUCKET/PREFIX, and reads the settings. Sends no request. */
rt_err ps_bucket_open(const char *url, struct ps_bucket **out, struct rt_errinfo *info);
/* Does nothing if bucket is NULL. */
void ps_bucket_close(struct ps_bucket *bucket);

/* Visits each object directly under the prefix, with its name relative to the prefix. */
typedef void ps_bucket_visit_fn(void *arg, const char *name, uint64_t bytes);
rt_err ps_bucket_list(
	struct ps_bucket *bucket, ps_bucket_visit_fn *visit, void *arg, struct rt_errinfo *info);
/* Reads exactly `size` bytes. Returns RT_E_NOTFOUND if the object does not exist, and RT_E_CORRUPT
 * if it is too short. */
rt_err ps_bucket_read(struct ps_bucket *bucket, const char *name, uint64_t at, void *to,
	size_t size, struct rt_errinfo *info);
/* Succeeds if the object does not exist. */
rt_err ps_bucket_remove(struct ps_bucket *bucket, const char *name, struct rt_errinfo *info);
/* Returns RT_E_INVAL if the server replaces an object in spite of If-None-Match. Leaves a small
 * object with this name. */
rt_err ps_bucket_check_conditions(
	struct ps_bucket *bucket, const char *name, struct rt_errinfo *info);

/* Begins a new object, which nobody sees until it is finished. At most two parts of a multipart
 * upload are in memory. */
struct ps_upload *ps_upload_new(struct ps_bucket *bucket, const char *name);
rt_err ps_upload_append(struct ps_upload *upload, struct rt_bytes bytes, struct rt_errinfo *info);
/* Overwrites the object's first bytes with `head`, and creates the object. `head` must identify the
 * content, because it tells whether a request that lost its response has succeeded. Returns
 * RT_E_EXISTS if another object has this name. After other errors the object may exist or not. */
rt_err ps_upload_finish(struct ps_upload *upload, struct rt_bytes head, struct rt_errinfo *info);
/* Aborts the upload unless it is finished. Does nothing if upload is NULL. */
void ps_upload_free(struct ps_upload *upload);

#endif
