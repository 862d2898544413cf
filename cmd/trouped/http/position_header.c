/* position_header.c - parses and writes the values of the headers X-Position and X-Depends-On. */
#include "cmd/trouped/http/position_header.h"

#include <string.h>

#include "cmd/trouped/http/router.h"

#define TOKENS_MAX 64u

/* ---- writing ---- */

/* Returns true if the byte needs no %XX escape. A colon needs one, since it separates the id from
 * the sequence number in TYPE|ID:SEQ. */
static bool xposition_is_plain(uint8_t byte)
{
	return byte > ' ' && byte < 0x7f && byte != '%' && byte != ',' && byte != ':' &&
	       byte != '"' && byte != '\\';
}

static void xposition_add_name(struct pr_buffer *out, struct rt_bytes name)
{
	size_t added = 0;
	for (size_t i = 0; i < name.size; i++) {
		if (!xposition_is_plain(name.data[i])) {
			pr_buffer_add(out, (const char *)name.data + added, i - added);
			pr_buffer_printf(out, "%%%02X", name.data[i]);
			added = i + 1;
		}
	}
	pr_buffer_add(out, (const char *)name.data + added, name.size - added);
}

void td_position_write(
	struct pr_buffer *out, struct rt_bytes type, struct rt_bytes id, uint64_t seq)
{
	pr_buffer_str(out, out->size > 0 ? "," : "");
	xposition_add_name(out, type);
	pr_buffer_str(out, "|");
	xposition_add_name(out, id);
	pr_buffer_str(out, ":");
	pr_buffer_number(out, seq);
}

/* ---- parsing ---- */
void td_position_begin(struct td_position *position, const char *text)
{
	memset(position, 0, sizeof(*position));
	position->rest = rt_bytes_str(text);
}

static void xposition_add(struct td_position *position, struct pr_shard_offset place, uint32_t mark)
{
	if (position->offsets[place.shard] < place.offset) {
		position->offsets[place.shard] = place.offset;
		position->marks[place.shard] = mark;
	}
}

void td_position_add(struct td_position *position, struct pr_shard_offset place)
{
	xposition_add(position, place, 0);
}

static struct rt_bytes without_blanks(struct rt_bytes item)
{
	while (item.size > 0 && (item.data[0] == ' ' || item.data[0] == '\t')) {
		item = rt_bytes_of(item.data + 1, item.size - 1);
	}
	while (item.size > 0 &&
		(item.data[item.size - 1] == ' ' || item.data[item.size - 1] == '\t')) {
		item.size--;
	}
	return item;
}

/* Returns the index of the digits after the item's last colon, or item.size if there are none. */
static size_t xposition_number_at(struct rt_bytes item)
{
	size_t at = item.size;
	while (at > 0 && item.data[at - 1] >= '0' && item.data[at - 1] <= '9') {
		at--;
	}
	return at > 0 && item.data[at - 1] == ':' ? at : item.size;
}

/* Returns the size of the next item, up to its comma. A comma between TYPE| and :SEQ belongs to the
 * id, because older releases did not escape commas. */
static size_t item_size(struct rt_bytes text)
{
	bool entity = false;
	size_t begin = 0;
	for (size_t i = 0; i < text.size; i++) {
		entity = entity || text.data[i] == '|';
		if (text.data[i] == ',') {
			struct rt_bytes last =
				without_blanks(rt_bytes_of(text.data + begin, i - begin));
			if (!entity || xposition_number_at(last) < last.size) {
				return i;
			}
			begin = i + 1;
		}
	}
	return text.size;
}

static struct rt_bytes xposition_take_item(struct rt_bytes *rest)
{
	size_t size = item_size(*rest);
	struct rt_bytes item = without_blanks(rt_bytes_of(rest->data, size));
	size += size < rest->size ? 1 : 0;
	*rest = rt_bytes_of(rest->data + size, rest->size - size);
	return item;
}

/* Percent-decodes `text` into `out`. A % that starts no escape is literal, as older releases wrote
 * it. Returns false if the name is empty or too long. */
static bool read_name(struct rt_bytes text, char *out, size_t room, struct rt_bytes *name)
{
	size_t size = 0;
	for (size_t i = 0; i < text.size; i++) {
		int byte = td_decode_byte((const char *)text.data + i, text.size - i);
		if (size == room) {
			return false;
		}
		out[size++] = byte >= 0 ? (char)byte : (char)text.data[i];
		i += byte >= 0 ? 2 : 0;
	}
	*name = rt_bytes_of(out, size);
	return size > 0;
}

static bool read_event(struct td_position *position, struct rt_bytes item, size_t bar)
{
	size_t digits = xposition_number_at(item);
	size_t size = item.size - digits;
	if (size == 0 || size > 18 || digits < bar + 2) {
		return false;
	}
	position->seq = 0;
	for (size_t i = digits; i < item.size; i++) {
		position->seq = position->seq * 10 + (uint64_t)(item.data[i] - '0');
	}
	char *type = position->name, *id = position->name + PR_TYPE_MAX;
	return position->seq > 0 &&
	       read_name(rt_bytes_of(item.data, bar), type, PR_TYPE_MAX, &position->type) &&
	       read_name(rt_bytes_of(item.data + bar + 1, digits - bar - 2), id, PR_ID_MAX,
		       &position->id);
}

/* Adds the offsets of a feed position token, which may cover up to SH_SHARDS_MAX shards. */
static bool add_token(struct td_position *position, struct rt_bytes item)
{
	uint64_t offsets[SH_SHARDS_MAX];
	uint32_t marks[SH_SHARDS_MAX];
	char token[PR_POSITION_MAX(SH_SHARDS_MAX)];
	if (item.size >= sizeof(token) || ++position->tokens > TOKENS_MAX) {
		return false;
	}
	memcpy(token, item.data, item.size);
	token[item.size] = '\0';
	if (!pr_position_parse_marked(token, offsets, marks, SH_SHARDS_MAX)) {
		return false;
	}
	for (uint32_t i = 0; i < SH_SHARDS_MAX; i++) {
		xposition_add(position, (struct pr_shard_offset){i, offsets[i]}, marks[i]);
	}
	return true;
}

static bool add_place(struct td_position *position, struct rt_bytes item)
{
	struct pr_shard_offsets positions;
	if (pr_shard_offsets_parse(item, SH_SHARDS_MAX, &positions) != NULL) {
		return false;
	}
	for (uint32_t i = 0; i < positions.count; i++) {
		td_position_add(position, positions.at[i]);
	}
	return true;
}

enum td_position_read td_position_next(struct td_position *position)
{
	while (position->rest.size > 0) {
		struct rt_bytes item = xposition_take_item(&position->rest);
		const uint8_t *bar = item.size > 0 ? memchr(item.data, '|', item.size) : NULL;
		if (bar != NULL) {
			return read_event(position, item, (size_t)(bar - item.data))
				       ? TD_POSITION_EVENT
				       : TD_POSITION_MALFORMED;
		}
		if (item.size == 0 || (item.data[0] == 'f' ? !add_token(position, item)
							   : !add_place(position, item))) {
			return TD_POSITION_MALFORMED;
		}
	}
	return TD_POSITION_END;
}
