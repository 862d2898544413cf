// The examples of timers.md and effects.md.
import { aggregate, t } from "troupe";
import { given } from "troupe/testing";

const trial = aggregate("trial", {
  state: {},
  commands: { Begin: { email: t.string }, Buy: {}, Warn: { email: t.string }, Mailed: { ok: t.boolean } },
  events: { Warned: { arrived: t.boolean } },
  decide: {
    // docs: timer
    Begin: (_, { email }, { timer }) => timer("end", { days: 14 }, "Warn", { email }),
    Buy: (_, __, { clearTimer }) => clearTimer("end"),
    // docs: end
    // docs: effect
    Warn: (_, { email }, { effect }) =>
      effect({ url: "https://api.mail.example/v1/send", json: { to: email }, outcome: "Mailed" }),
    Mailed: (_, { ok }, { emit }) => emit("Warned", { arrived: ok }),
    // docs: end
  },
  evolve: { Warned: () => undefined },
});

const email = "ann@example.com";

// docs: test-timer
given(trial).when("Begin", { email }).after({ days: 14 }).fires({ Warn: { email } });
// docs: end
// docs: test-effect
given(trial).when("Warn", { email }).answered({ status: 202 }).emits({ Warned: { arrived: true } });
// docs: end
given(trial).when("Begin", { email }).when("Buy").after({ days: 14 }).fires();
