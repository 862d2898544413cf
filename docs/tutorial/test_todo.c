#include <troupe/given.h>

#include "todo.pb-c.h"

extern const struct troupe_rules todo;

int main(void)
{
	struct troupe_test *t = troupe_test_aggregate(&todo.aggregate, "home");
	troupe_given(t, TROUPE_MESSAGE(todo__item_added, .number = 1, .text = "milk"));

	troupe_when(t, TROUPE_MESSAGE(todo__add, .text = "bread"));
	troupe_then(t, TROUPE_MESSAGE(todo__item_added, .number = 2, .text = "bread"));

	troupe_when(t, TROUPE_MESSAGE(todo__finish, .number = 3));
	troupe_then_refused(t, "there is no item 3");
	troupe_test_free(t);
}
