// A language model's loop with tools. Each call is a step, so a crash repeats none that has been paid for.
import { StepFailed, aggregate, processManager, t } from "troupe";

export const chat = aggregate("chat", {
  state: {},
  commands: { Ask: { question: t.string } },
  events: { Asked: { question: t.string } },
  decide: { Ask: (_, data, { emit }) => emit("Asked", data) },
  evolve: { Asked: () => undefined },
});

export type Turn = { role: "user" | "assistant" | "tool"; text: string; calls?: { tool: string; input: string }[] };

export interface Services {
  complete(turns: Turn[], signal: AbortSignal): Promise<Turn>;
  useTool(tool: string, input: string, signal: AbortSignal): Promise<string>;
}

export const agent = (services: Services) =>
  processManager("agent").on(chat, {
    async Asked({ question }, { step }) {
      const turns: Turn[] = [{ role: "user", text: question }];
      for (let round = 1; round <= 20; round++) {
        const turn = await step(`model-${round}`, ({ signal }) => services.complete(turns, signal), { tries: 5 });
        if (!turn.calls?.length) return turn.text;
        const results = turn.calls.map(({ tool, input }, i) =>
          step(`tool-${round}-${i}`, ({ signal }) => services.useTool(tool, input, signal), {
            tries: 2,
            timeoutMs: 60_000,
          }).catch((error: unknown) => {
            if (error instanceof StepFailed) return error.message; // The model decides what to do about it.
            throw error;
          }),
        );
        turns.push(turn, ...(await Promise.all(results)).map((text): Turn => ({ role: "tool", text })));
      }
      return "I could not find an answer.";
    },
  });
