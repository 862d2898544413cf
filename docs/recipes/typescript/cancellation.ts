// Cancellation: client.runOf(renderer, sent).cancel() aborts a long step, and the run cleans up before it ends.
import { Cancelled, aggregate, processManager } from "troupe";

export const video = aggregate("video", {
  state: {},
  commands: { Upload: {} },
  events: { Uploaded: {} },
  decide: { Upload: (_, __, { emit }) => emit("Uploaded", {}) },
  evolve: { Uploaded: () => undefined },
});

export interface Studio {
  render(id: string, signal: AbortSignal): Promise<string>;
  removeScratchFiles(id: string): Promise<void>;
}

export const renderer = (studio: Studio) =>
  processManager("renderer").on(video, {
    async Uploaded(_, { id, step }) {
      try {
        return await step("render", ({ signal }) => studio.render(id, signal), { tries: 3 });
      } catch (error) {
        if (error instanceof Cancelled) await step("clean-up", () => studio.removeScratchFiles(id));
        throw error;
      }
    },
  });
