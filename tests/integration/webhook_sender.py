"""Signs and posts webhooks to an inlet, as Standard Webhooks, Stripe and GitHub describe it."""
import base64
import hmac
import json
import time
from contextlib import closing

from web import Answer, connection_to

SECRET = "whsec_" + base64.b64encode(b"a key of 24 bytes for us").decode()


def signed(kind, id, body, secret=SECRET, now=None):
    """Returns the headers."""
    now = int(now or time.time())
    if kind == "standard":
        mac = hmac.digest(base64.b64decode(secret.removeprefix("whsec_")), f"{id}.{now}.".encode() + body, "sha256")
        return {"Webhook-Id": id, "Webhook-Timestamp": str(now),
                "Webhook-Signature": "v1,b2xk v1," + base64.b64encode(mac).decode()}
    mac = hmac.digest(secret.encode(), (f"{now}." if kind == "stripe" else "").encode() + body, "sha256").hex()
    if kind == "stripe":
        return {"Stripe-Signature": f"t={now},v1={mac},v0=00"}
    return {"X-GitHub-Delivery": id, "X-Hub-Signature-256": "sha256=" + mac}


def post(node, inlet, body, headers):
    """Returns the outcome, or the status if that is not 200."""
    with closing(connection_to(node)) as connection:
        connection.request("POST", "/v1/inlets/" + inlet, body, headers)
        answer = Answer(connection.getresponse())
    return answer["outcome"] if answer.status == 200 else answer.status


def deliver(node, inlet, id, value, kind="standard", headers=(), **how):
    body = value if isinstance(value, bytes) else json.dumps(value).encode()
    return post(node, inlet, body, {"Content-Type": "application/json", **signed(kind, id, body, **how),
                                    **dict(headers)})
