// Approval with a deadline: a request expires unless somebody answers it within three days.
import { aggregate, processManager, t } from "troupe";
export const request = aggregate("request", {
  state: {},
  commands: { Ask: { amount: t.int }, Answer: { verdict: t.enum("approved", "rejected") } },
  events: { Asked: { amount: t.int }, Answered: { verdict: t.enum("approved", "rejected") } },
  decide: { Ask: (_, data, { emit }) => emit("Asked", data), Answer: (_, data, { emit }) => emit("Answered", data) },
  evolve: { Asked: () => undefined, Answered: () => undefined },
});
export const approval = processManager("approval").on(request, {
  async Asked(_, { id, waitFor }) {
    const answer = await waitFor(request, id, ["Answered"], { timeoutMs: 3 * 86_400_000 });
    return answer?.data.verdict ?? "expired";
  },
});
