// Personal fields, a command that deletes its entity, and a carry command (personal-data.md, removing.md).
import { aggregate, t } from "troupe";
import { given } from "troupe/testing";

// docs: markers
const ofCustomer = { subject: "customer", by: "customerId" };

const order = aggregate("order", {
  state: { address: t.string.default("") },
  commands: { Ship: {} },
  events: { Placed: { customerId: t.string, address: t.string, age: t.int }, Shipped: { address: t.string } },
  personal: {
    Placed: { address: ofCustomer, age: { ...ofCustomer, standIn: 0 } },
    Shipped: { address: ofCustomer }, // belongs to the customerId of the order's latest event that has one
    $metadata: { ip: ofCustomer },
  },
  decide: { Ship: ({ address }, _, { emit }) => emit("Shipped", { address }) },
  evolve: { Placed: (state, { address }) => (state.address = address), Shipped() {} },
});
// docs: end

const meter = aggregate("meter", {
  state: { reading: t.int.default(0) },
  commands: { Scrap: {}, CarryOver: {} },
  events: { Scrapped: {}, CarriedOver: { reading: t.int } },
  decide: {
    // docs: delete
    Scrap(_, __, { emit, deleteEntity }) {
      deleteEntity();
      return emit("Scrapped");
    },
    // docs: end
    // docs: carry
    CarryOver: ({ reading }, _, { emit }) => emit("CarriedOver", { reading }), // evolve sets the reading from it
    // docs: end
  },
  evolve: { Scrapped() {}, CarriedOver: (state, { reading }) => (state.reading = reading) },
});

given(order, { Placed: { customerId: "42", address: "1 High St", age: 30 } })
  .when("Ship")
  .emits({ Shipped: { address: "1 High St" } });
given(meter, { CarriedOver: { reading: 7 } }).when("CarryOver").emits({ CarriedOver: { reading: 7 } });
// docs: delete-test
given(meter).when("Scrap").emits({ Scrapped: {} }).isDeleted();
// docs: end
