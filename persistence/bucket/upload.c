/*
 * upload.c - creates an object with one request, or with a multipart upload if it is large.
 *
 * The caller knows the object's first bytes last. S3 accepts parts in any order, so part 1 stays in
 * memory until the end, and nothing is written to a local disk.
 */
#include "persistence/bucket/bucket_core.h"
#include "runtime/base/array.h"
#include "runtime/base/text.h"

/* S3 takes up to 10,000 parts of 5 MiB to 5 GiB. Doubling their size at this pace reaches 4.8 TiB,
 * and needs little memory for the usual sizes. */
#define PART_BYTES     ((size_t)16 << 20)
#define PARTS_PER_SIZE 1250u
#define PARTS_MAX      10000u

struct ps_upload {
	struct ps_bucket *bucket;
	char *name;
	char *query; /* "uploadId=..." while a multipart upload is open, and otherwise NULL */
	struct pr_buffer first, current;
	uint32_t number;        /* of the part in `current` */
	struct pr_buffer later; /* the XML that lists the parts from number 2 on */
};

struct ps_upload *ps_upload_new(struct ps_bucket *bucket, const char *name)
{
	struct ps_upload *upload = RT_MUST(malloc(sizeof(*upload)));
	*upload = (struct ps_upload){.bucket = bucket,
		.name = RT_MUST(strdup(name)),
		.number = 2,
		.first.limit = SIZE_MAX / 2,
		.current.limit = SIZE_MAX / 2};
	return upload;
}

void ps_upload_free(struct ps_upload *upload)
{
	if (upload == NULL) {
		return;
	}
	if (upload->query != NULL) {
		const struct ps_request request = {.method = "DELETE",
			.name = upload->name,
			.query = upload->query,
			.once = true};
		const rt_err err = ps_bucket_call(upload->bucket, &request, NULL);
		RT_MAYBE(err == RT_OK); /* Otherwise the bucket's lifecycle rule aborts it. */
	}
	pr_buffer_clear(&upload->first);
	pr_buffer_clear(&upload->current);
	pr_buffer_clear(&upload->later);
	free(upload->query);
	free(upload->name);
	free(upload);
}

static rt_err upload_lacks(
	const struct ps_upload *upload, const char *what, struct rt_errinfo *info)
{
	return rt_errinfo_set(info, RT_E_UNAVAILABLE, "upload %s/%s: the response has no valid %s",
		upload->bucket->url, upload->name, what);
}

static rt_err upload_open(struct ps_upload *upload, struct rt_errinfo *info)
{
	const struct ps_request request = {
		.method = "POST", .name = upload->name, .query = "uploads="};
	RT_TRY(ps_bucket_call(upload->bucket, &request, info));
	char *id = ps_xml_find(&upload->bucket->body, "UploadId");
	if (id == NULL) {
		return upload_lacks(upload, "UploadId", info);
	}
	char *encoded = ps_request_encode(id, "");
	upload->query = rt_text_format("uploadId=%s", encoded);
	free(encoded);
	free(id);
	return RT_OK;
}

/* Uploads a part, and appends its entry to `list`. */
static rt_err upload_part(struct ps_upload *upload, uint32_t number, const struct pr_buffer *part,
	struct pr_buffer *list, struct rt_errinfo *info)
{
	if (number > PARTS_MAX) {
		return rt_errinfo_set(info, RT_E_TOOLARGE, "%s/%s would be larger than 4.8 TiB",
			upload->bucket->url, upload->name);
	}
	RT_TRY(upload->query == NULL ? upload_open(upload, info) : RT_OK);
	char *query = rt_text_format("partNumber=%u&%s", number, upload->query);
	const struct ps_request request = {.method = "PUT",
		.name = upload->name,
		.query = query,
		.patient = upload->number > 2,
		.body = rt_bytes_of(part->data, part->size)};
	const rt_err err = ps_bucket_call(upload->bucket, &request, info);
	free(query);
	RT_TRY(err);
	const char *tag = ps_request_header(upload->bucket, "ETag");
	if (tag == NULL || strpbrk(tag, "<&") != NULL) {
		return upload_lacks(upload, "ETag", info);
	}
	pr_buffer_printf(
		list, "<Part><PartNumber>%u</PartNumber><ETag>%s</ETag></Part>", number, tag);
	return RT_OK;
}

/* Moves bytes into a part until it has `capacity` bytes. */
static void upload_fill(struct pr_buffer *part, size_t capacity, struct rt_bytes *bytes)
{
	const size_t size =
		capacity - part->size < bytes->size ? capacity - part->size : bytes->size;
	if (size > 0) {
		pr_buffer_add(part, rt_bytes_chars(*bytes), size);
		*bytes = rt_bytes_of(bytes->data + size, bytes->size - size);
	}
}

rt_err ps_upload_append(struct ps_upload *upload, struct rt_bytes bytes, struct rt_errinfo *info)
{
	upload_fill(&upload->first, PART_BYTES, &bytes);
	for (;;) {
		upload_fill(&upload->current, PART_BYTES << (upload->number - 1) / PARTS_PER_SIZE,
			&bytes);
		if (upload->first.failed || upload->current.failed) {
			return rt_errinfo_set(
				info, RT_E_NOMEM, "no memory for a part of an upload");
		}
		if (bytes.size == 0) {
			return RT_OK;
		}
		RT_TRY(upload_part(
			upload, upload->number++, &upload->current, &upload->later, info));
		upload->current.size = 0;
	}
}

/* Uploads the last part and the first, and writes the document that completes the upload. */
static rt_err upload_rest(struct ps_upload *upload, struct pr_buffer *list, struct rt_errinfo *info)
{
	pr_buffer_str(list,
		"<CompleteMultipartUpload xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">");
	if (upload->current.size > 0) {
		RT_TRY(upload_part(upload, upload->number, &upload->current, &upload->later, info));
	}
	RT_TRY(upload_part(upload, 1, &upload->first, list, info));
	pr_buffer_add(list, upload->later.data, upload->later.size);
	pr_buffer_str(list, "</CompleteMultipartUpload>");
	return list->failed || upload->later.failed ? RT_E_NOMEM : RT_OK;
}

/* Sends the request that creates the object. If an attempt has succeeded and lost its response, the
 * retry is rejected, so the object itself must tell whose it is. */
static rt_err upload_create(struct ps_upload *upload, const struct ps_request *request,
	struct rt_bytes head, struct rt_errinfo *info)
{
	rt_err err = ps_bucket_call(upload->bucket, request, info);
	if (err == RT_OK && upload->query != NULL) {
		char *result = ps_xml_find(&upload->bucket->body, "CompleteMultipartUploadResult");
		err = result != NULL ? RT_OK : upload_lacks(upload, "result", info);
		free(result);
	}
	if (err == RT_OK || upload->bucket->status == 0 || upload->bucket->status >= 500) {
		return err;
	}
	uint8_t *found = RT_MUST(calloc(1, head.size));
	const rt_err read = ps_bucket_read(upload->bucket, upload->name, 0, found, head.size,
		err == RT_E_EXISTS ? info : NULL);
	const bool ours = read == RT_OK && memcmp(found, head.data, head.size) == 0;
	free(found);
	return ours                                    ? RT_OK
	       : read == RT_OK || read == RT_E_CORRUPT ? RT_E_EXISTS
						       : RT_E_UNAVAILABLE;
}

rt_err ps_upload_finish(struct ps_upload *upload, struct rt_bytes head, struct rt_errinfo *info)
{
	struct pr_buffer list = {0};
	const bool multipart = upload->current.size > 0;
	RT_ASSERT(head.size <= upload->first.size);
	rt_bytes_put(upload->first.data, head);
	rt_err err = multipart ? upload_rest(upload, &list, info) : RT_OK;
	const struct pr_buffer *body = multipart ? &list : &upload->first;
	const struct ps_request request = {.method = multipart ? "POST" : "PUT",
		.name = upload->name,
		.query = upload->query,
		.header = PS_REQUEST_IF_ABSENT,
		.body = rt_bytes_of(body->data, body->size)};
	err = err == RT_OK ? upload_create(upload, &request, head, info) : err;
	if (err == RT_OK) {
		free(upload->query);
		upload->query = NULL;
	}
	pr_buffer_clear(&list);
	return err;
}

/* Tries to create an object with a multipart upload, whose condition a server may ignore although it
 * honours that of a PUT. */
static rt_err upload_probe(
	struct ps_bucket *bucket, struct ps_request request, struct rt_errinfo *info)
{
	struct ps_upload *upload = ps_upload_new(bucket, request.name);
	struct pr_buffer list = {0};
	rt_err err = ps_upload_append(upload, request.body, info);
	err = err == RT_OK ? upload_rest(upload, &list, info) : err;
	if (err == RT_OK) {
		request.method = "POST";
		request.query = upload->query;
		request.body = rt_bytes_of(list.data, list.size);
		err = ps_bucket_call(bucket, &request, info);
	}
	pr_buffer_clear(&list);
	ps_upload_free(upload);
	return err;
}

rt_err ps_bucket_check_conditions(
	struct ps_bucket *bucket, const char *name, struct rt_errinfo *info)
{
	const struct ps_request request = {.method = "PUT",
		.name = name,
		.header = PS_REQUEST_IF_ABSENT,
		.body = rt_bytes_str(
			"Troupe checks with this object that none can be replaced.\n")};
	rt_err err = ps_bucket_call(bucket, &request, info);
	err = err == RT_OK ? ps_bucket_call(bucket, &request, info) : err;
	err = err == RT_E_EXISTS ? upload_probe(bucket, request, info) : err;
	if (err != RT_OK && (err == RT_E_EXISTS || bucket->status != 501)) {
		return err == RT_E_EXISTS ? RT_OK : err;
	}
	return rt_errinfo_set(info, RT_E_INVAL,
		"%s does not support conditional writes (If-None-Match), so two writers could "
		"spoil the backup. Upgrade the server, or back up to a directory and copy that",
		bucket->base);
}
