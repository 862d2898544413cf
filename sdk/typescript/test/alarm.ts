// The aggregate of the tests of timers and effects.
import { aggregate, refuse, t } from "troupe";

const heard = { about: t.string, ok: t.boolean, status: t.int, body: t.string, key: t.string };

export const alarm = aggregate("alarm", {
  state: { words: t.array(t.string).default([]) },
  commands: {
    Set: { name: t.string, word: t.string, seconds: t.number.default(0), again: t.int.default(0) },
    SetAt: { name: t.string, at: t.date },
    Clear: { name: t.string },
    Note: { word: t.string },
    Ring: { word: t.string, again: t.int.default(0) },
    Call: { url: t.string, text: t.string },
    Hear: heard,
    Settle: { ok: t.boolean.default(false), error: t.string },
    Deaf: { body: t.int },
  },
  events: { Rang: { word: t.string, timeMs: t.int }, Heard: heard },
  replies: { SetAt: { name: t.string } },
  decide: {
    Set: (_, { name, seconds, ...ring }, { timer }) => timer(name, { seconds }, "Ring", ring),
    SetAt(_, { name, at }, { timer }) {
      timer(name, at, "Ring", { word: name });
      return { name };
    },
    Clear: (_, { name }, { clearTimer }) => clearTimer(name),
    Note: (_, { word }, { clearTimer, timeMs }) => clearTimer(word).emit("Rang", { word, timeMs }),
    Ring(_, { word, again }, { emit, timer, timeMs }) {
      emit("Rang", { word, timeMs });
      if (again) timer("again", { hours: 1 }, "Ring", { word, again: again - 1 });
      if (word === "no") refuse("not that word");
    },
    Call: (_, { url, text }, { effect }) =>
      effect({
        url,
        method: "PUT",
        headers: { "X-Text": "a b" },
        json: { text },
        done: [202],
        tries: 1,
        outcome: "Hear",
        data: { about: text },
      }),
    Hear: (_, outcome, { emit }) => emit("Heard", outcome),
    Settle: (_, { ok, error }, { emit, timeMs }) => emit("Rang", { word: `${ok} ${error}`, timeMs }),
    Deaf: () => undefined,
  },
  evolve: { Rang: (state, { word }) => state.words.push(word), Heard: (state, { about }) => state.words.push(about) },
});
