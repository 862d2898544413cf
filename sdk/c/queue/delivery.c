/* delivery.c - decodes and encodes the messages of the queue feed. */
#include "sdk/c/queue/delivery.h"

static bool is_entity(struct rt_bytes type, struct rt_bytes id, uint64_t seq)
{
	return type.size > 0 && type.size <= PR_TYPE_MAX && id.size > 0 && id.size <= PR_ID_MAX &&
	       seq > 0 && seq < UINT64_MAX;
}

bool pr_head_read(struct rt_bytes body, struct pr_head *out)
{
	*out = (struct pr_head){.seq = 0};
	struct pr_field field;
	int got;
	while ((got = pr_field_next(&body, &field)) > 0) {
		bool good = field.number == 1   ? pr_field_text(&field, &out->type)
			    : field.number == 2 ? pr_field_text(&field, &out->id)
			    : field.number == 3 ? pr_field_u64(&field, &out->seq)
						: true;
		if (!good) {
			return false;
		}
	}
	return got == 0 && is_entity(out->type, out->id, out->seq);
}

static bool delivery_field(const struct pr_field *field, struct pr_delivery *out)
{
	struct pr_event event;
	struct pr_head head;
	switch (field->number) {
	case 1:
		return pr_field_text(field, &out->sender) &&
		       field->bytes.size <= PR_DELIVERY_SENDER_MAX;
	case 2:
		return pr_field_u64(field, &out->incarnation);
	case 3:
		return pr_field_u64(field, &out->number);
	case PR_DELIVERY_EVENT:
		out->events++;
		return field->wire == PR_WIRE_BYTES && pr_event_read(field->bytes, &event) &&
		       is_entity(event.type, event.id, event.seq);
	case PR_DELIVERY_HEAD:
		out->heads++;
		return field->wire == PR_WIRE_BYTES && pr_head_read(field->bytes, &head);
	default:
		return true;
	}
}

bool pr_delivery_read(struct rt_bytes message, struct pr_delivery *out)
{
	*out = (struct pr_delivery){.number = 0};
	struct pr_field field;
	int got;
	while ((got = pr_field_next(&message, &field)) > 0) {
		if (!delivery_field(&field, out)) {
			return false;
		}
	}
	return got == 0;
}

uint8_t *pr_delivery_front_put(uint8_t *at, const struct pr_delivery *delivery)
{
	at = pr_bytes_put(at, 1, delivery->sender);
	at = pr_number_put(at, 2, delivery->incarnation);
	return pr_number_put(at, 3, delivery->number);
}

static size_t head_body_size(const struct pr_head *head)
{
	return 2 + head->type.size + 1 + pr_varint_size(head->id.size) + head->id.size + 1 +
	       pr_varint_size(head->seq);
}

uint8_t *pr_head_put(uint8_t *at, const struct pr_head *head)
{
	at = pr_item_begin(at, PR_DELIVERY_HEAD, head_body_size(head));
	at = pr_item_put(at, 1, head->type);
	at = pr_item_put(at, 2, head->id);
	return pr_number_put(at, 3, head->seq);
}
