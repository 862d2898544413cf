#include <troupe/given.h>

#include "shop.h"

static void an_order_is_paid_in_full(void)
{
	struct troupe_test *t = troupe_test_aggregate(&order.aggregate, "1");
	troupe_given(t, TROUPE_MESSAGE(shop__placed, .customer = "ann", .total = 8));
	troupe_when(t, TROUPE_MESSAGE(shop__confirm));
	troupe_when(t, TROUPE_MESSAGE(shop__pay, .amount = 7));
	troupe_then_refused(t, "the total is 8");
	troupe_when(t, TROUPE_MESSAGE(shop__pay, .amount = 8));
	troupe_then(t, TROUPE_MESSAGE(shop__paid, .amount = 8));
	troupe_then_no_timer(t, "remind");
	troupe_test_free(t);
}

static void an_unpaid_order_is_reminded_and_a_shipped_one_mailed(void)
{
	const char *url = "https://mail.example/send";
	struct troupe_test *t = troupe_test_aggregate(&order.aggregate, "1");
	troupe_given(t, TROUPE_MESSAGE(shop__placed, .customer = "ann", .total = 8));
	troupe_when(t, TROUPE_MESSAGE(shop__confirm));
	troupe_then_timer(t, "remind", TROUPE_DAYS(3), "Remind", NULL);
	troupe_when_time_passes(t, TROUPE_DAYS(3));
	troupe_then_effect(t, "POST", url, TROUPE_QUOTE({"order": "1", "kind": "reminder"}));
	troupe_when_effect_ends(t, NULL);
	troupe_when(t, TROUPE_MESSAGE(shop__pay, .amount = 8));
	troupe_when(t, TROUPE_MESSAGE(shop__ship));
	troupe_then_effect(t, "POST", url, TROUPE_QUOTE({"order": "1", "kind": "shipped"}));
	troupe_test_free(t);
}

static void a_cancelled_order_takes_no_stock(void)
{
	struct troupe_test *t = troupe_test_application(&troupe_application);
	troupe_test_entity(t, "stock", "tea");
	troupe_given(t, TROUPE_MESSAGE(shop__added, .quantity = 3));
	troupe_test_entity(t, "order", "1");
	troupe_when(t, TROUPE_JSON(t, shop__place, {"customer": "ann", "lines": [
		{"sku": "tea", "quantity": 2, "price": 4}, {"sku": "cup", "quantity": 1, "price": 9}]}));
	troupe_when_delivered(t);
	troupe_then(t, TROUPE_MESSAGE(shop__cancelled, .reason = "only 0 left"));
	troupe_then_view(t, "orders", "all", NULL,
		TROUPE_QUOTE([{"id": "1", "customer": "ann", "total": 17, "status": "cancelled"}]));
	troupe_test_entity(t, "stock", "tea");
	troupe_then_state(t, TROUPE_MESSAGE(shop__stock, .available = 3));
	troupe_test_free(t);
}

int main(void)
{
	an_order_is_paid_in_full();
	an_unpaid_order_is_reminded_and_a_shipped_one_mailed();
	a_cancelled_order_takes_no_stock();
}
