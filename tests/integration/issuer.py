"""An issuer of JWTs on loopback, which signs whatever a test wants. tests/interop/oidc.py has a real provider."""
import functools
import http.server
import json
import threading
import time
from urllib.parse import parse_qsl

import jwt
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from jwt.utils import base64url_encode

CURVES = {"ES256": ec.SECP256R1, "ES384": ec.SECP384R1, "ES512": ec.SECP521R1}


@functools.cache
def key(name):
    if name in CURVES:
        return ec.generate_private_key(CURVES[name]())
    return rsa.generate_private_key(65537, 1024 if name == "short" else 2048)


def jwk(name, **fields):
    public = key(name).public_key()
    if name not in CURVES:
        return {**json.loads(jwt.algorithms.RSAAlgorithm.to_jwk(public)), "kid": name, **fields}
    point = {axis: base64url_encode(getattr(public.public_numbers(), axis).to_bytes((public.key_size + 7) // 8, "big"))
             for axis in "xy"}
    return {"kty": "EC", "crv": f"P-{public.key_size}", "kid": name, **{a: b.decode() for a, b in point.items()}}


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        form = dict(parse_qsl(self.rfile.read(int(self.headers.get("content-length", 0))).decode()))
        self.server.requests.append((self.path, form))
        answer = {"error": "down"} if self.server.down else self.server.routes[self.path](form)
        body = json.dumps(answer).encode()
        self.send_response(503 if self.server.down else 400 if "error" in answer else 200)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET

    def log_message(self, *_):
        pass


class Issuer(http.server.ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url, self.keys, self.down, self.requests = f"http://127.0.0.1:{self.server_port}", [jwk("one")], False, []
        self.metadata = {"issuer": self.url, "jwks_uri": self.url + "/keys", "token_endpoint": self.url + "/token",
                         "device_authorization_endpoint": self.url + "/device"}
        self.routes = {"/.well-known/openid-configuration": lambda _: self.metadata,
                       "/keys": lambda _: {"keys": self.keys}}
        threading.Thread(target=self.serve_forever, args=(.05,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def sign(self, sub="ann", by="one", alg="RS256", header={}, lasts=3600, **claims):
        """A claim of None is left out."""
        claims = {"iss": self.url, "aud": "troupe", "sub": sub, "exp": time.time() + lasts, **claims}
        return jwt.encode({name: value for name, value in claims.items() if value is not None}, key(by), alg,
                          {"kid": by, **header})

    def unsigned(self, sub):
        return jwt.encode({"sub": sub, "exp": int(time.time()) + 3600}, None, "none")
