#!/usr/bin/env python3
"""Official SDKs read what an outlet sends, and an inlet reads what they send. `make interop-webhooks` installs them."""
import json
import subprocess
import sys
import tempfile
import unittest
from datetime import datetime, timezone
from pathlib import Path

from cloudevents.core.bindings import http
from cloudevents.core.v1.event import CloudEvent
from standardwebhooks import Webhook

sys.path.insert(1, str(Path(__file__).resolve().parents[1] / "integration"))
from cli import run_troupe  # noqa: E402
from effects import LOOPBACK, save  # noqa: E402
from node import ROOT, Node  # noqa: E402
from receiver import Receiver  # noqa: E402
from webhook_sender import SECRET, post  # noqa: E402

DATA = {"amount": 5, "ref": 'é "😀"'}
KINDS = "standard", "stripe", "github"
RULES = [{"when": {path: "paid"}, "entity": "account/a", "command": "Deposit", "data": data}
         for path, data in (("headers.ce-type", "{value}"), ("value.type", "{value.data}"))]


def javascript(expression, **values):
    names = "".join(f"const {name} = {json.dumps(value)};" for name, value in {**values, "secret": SECRET}.items())
    program = f"""import {{ CloudEvent, HTTP }} from "cloudevents"; import {{ Webhook }} from "standardwebhooks";
        import Stripe from "stripe"; import {{ sign }} from "@octokit/webhooks-methods";
        {names} console.log(JSON.stringify({expression}));"""
    return json.loads(subprocess.check_output(["node", "--input-type=module", "-e", program],
                                              cwd=ROOT + "/build/interop/webhooks"))


class Sdks(unittest.TestCase):
    def setUp(self):
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        self.hook = self.enterContext(Receiver(lambda _: 200))
        self.node = self.enterContext(Node(args=[
            *LOOPBACK, "--effects-secrets", save(folder + "/out", f"to = {self.hook.destination}\nkey = {SECRET}\n"),
            "--inlet-secrets", save(folder + "/in", "".join(f"{kind} = {SECRET}\n" for kind in KINDS))]))
        self.call("send", "account/a", "Open")

    def call(self, *words):
        result = run_troupe(*words, url=self.node.url)
        self.assertEqual(result.code, 0, result.err)
        return result.lines

    def test_they_read_what_we_send(self):
        self.call("send", "account/a", "Deposit", json.dumps(DATA), "--metadata", "user=ann")
        self.call("outlet", "add", "out", "--to", self.hook.url(), "--cloudevents", "--single")
        self.hook.wait(2)
        request = self.hook.requests[1]
        headers = {name.lower(): value for name, value in request.headers.items()}
        event = http.from_http_event(http.HTTPMessage(headers, request.body))
        read = [event.get_data(), Webhook(SECRET).verify(request.body, headers)["data"],
                *javascript("[HTTP.toEvent({ headers, body }).data, new Webhook(secret).verify(body, headers).data]",
                            headers=headers, body=request.body.decode())]
        self.assertEqual(read, [{**DATA, "balance": 5}] * 4)
        self.assertEqual((event.get_type(), event.get_subject()), ("account.MoneyDeposited", "account/a"))

    def test_we_read_what_they_send(self):
        now, sent = datetime.now(timezone.utc), []
        for mode in "binary", "structured":
            attributes = {"type": "paid", "source": "/shop", "id": mode, "datacontenttype": "application/json"}
            ours = getattr(http, f"to_{mode}_event")(CloudEvent({**attributes, "specversion": "1.0"}, DATA))
            theirs = javascript(f"HTTP.{mode}(new CloudEvent(event))", event={**attributes, "data": DATA})
            signature = javascript("new Webhook(secret).sign(id, new Date(now), body)", id="js" + mode,
                                   now=now.isoformat(), body=theirs["body"])
            for id, body, headers, signed in (
                    (mode, ours.body.decode(), ours.headers, Webhook(SECRET).sign(mode, now, ours.body.decode())),
                    ("js" + mode, theirs["body"], theirs["headers"], signature)):
                sent.append(("standard", body, {**headers, "webhook-id": id, "webhook-signature": signed,
                                                "webhook-timestamp": str(int(now.timestamp()))}))
        stripe, github = javascript("[Stripe.webhooks.generateTestHeaderString({ payload, secret }), "
                                    "await sign(secret, payload)]", payload=body)
        sent += [("stripe", body, {"Stripe-Signature": stripe}),
                 ("github", body, {"X-Hub-Signature-256": github, "X-GitHub-Delivery": "1"})]
        for kind in KINDS:
            self.call("inlet", "add", kind, "--from", "webhook:" + kind, "--map", json.dumps(RULES))
        self.assertEqual([post(self.node, kind, body.encode(), headers) for kind, body, headers in sent],
                         ["accepted"] * 6)
        self.assertEqual([event["data"]["ref"] for event in self.call("events", "account/a")[1:]], [DATA["ref"]] * 6)


if __name__ == "__main__":
    unittest.main()
