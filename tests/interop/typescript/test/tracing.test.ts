// The package finds OpenTelemetry without importing it.
import assert from "node:assert/strict";
import { test } from "node:test";
import { trace } from "@opentelemetry/api";
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-node";
import { Client } from "troupe";
import * as web from "troupe/browser";
import { all, setting, working } from "./bed.js";
import { flow } from "./jobs.js";

const exporter = new InMemorySpanExporter();
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
const tracer = trace.getTracer("test");

test("calls carry the active span, and each attempt of a step has a span under it", async () => {
  const client = new Client();
  const { parts, job, finish } = flow(client, "traced", async ({ step, note }) => {
    await step("charge", ({ attempt }) => (tracer.startSpan("inner").end(), assert.equal(attempt, 2)), {});
    await note("charged");
  });
  await working(parts, async () => {
    const { traceId, spanId } = await tracer.startActiveSpan("request", async (span) => {
      await finish();
      await new web.Client(setting("NODE_HTTP")).send(job, "a", "Note", { text: "from a page" });
      return span.spanContext();
    });
    const traces = (await all(client.events(job, "a"))).map(({ traceparent }) => traceparent?.split("-")[1]);
    assert.deepEqual(traces, [traceId, traceId, traceId]);
    const [inner, failed, , passed] = exporter.getFinishedSpans();
    assert.deepEqual([failed.name, failed.status.code, passed.status.code], ["step charge", 2, 0]);
    assert.deepEqual([passed.spanContext().traceId, passed.parentSpanContext?.spanId], [traceId, spanId]);
    assert.equal(inner.parentSpanContext?.spanId, failed.spanContext().spanId);
  });
});
