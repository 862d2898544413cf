"""Loads the auth token and the trusted CA certificates from arguments, environment variables or files.

Parsing tolerates what pasting and editors add, such as quotes, white space and byte order marks.
"""
import contextlib
import hashlib
import ipaddress
import os
import re
import ssl
import time
from collections.abc import Iterable
from typing import NamedTuple

from . import _wire as wire

AROUND = " \t\r\n\ufeff\u00a0\u200b\"'"
type Authority = str | os.PathLike[str] | None
_JWT = re.compile(r"(?a)e[yw][\w-]+\.[\w-]+\.[\w-]{16,}")
_FILE_MAX = 4 << 20


class Untrusted(ConnectionError):
    """What answers at an address cannot be verified, so that waiting will not help."""


class Address(NamedTuple):
    url: str
    place: str  # a host, or the path of a socket
    port: int  # 0: ipc

    @property
    def tls(self) -> bool:
        return self.url.startswith("tls+")

    @property
    def local(self) -> bool:
        try:
            return not self.port or self.place.lower() == "localhost" or ipaddress.ip_address(self.place).is_loopback
        except ValueError:
            return False


def _load(path: str, source: str) -> str:
    try:
        with open(path, "rb") as file:
            data = file.read(_FILE_MAX + 1)
    except OSError as error:
        why = f"{path:.200}: {error.strerror}"
    else:
        if len(data) <= _FILE_MAX:
            return data.decode("utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8", "replace")
        why = f"{path:.200} has more than {_FILE_MAX} bytes"
    if re.search(r"(?i)troupe_[0-9a-f]{16}", path) or _JWT.fullmatch(path):
        why = "expected the name of a file, found a token; put the token itself in TROUPE_TOKEN"
    raise ValueError(f"{source}: {why}")


def _token(given: str | None) -> tuple[str, str]:
    """The token, and the file that it was read from, if any."""
    source, text = ("token", given) if given is not None else ("TROUPE_TOKEN", os.environ.get("TROUPE_TOKEN", ""))
    if not isinstance(text, str):
        raise TypeError(f"token: expected text, found {type(text).__name__}")
    path = os.environ.get("TROUPE_TOKEN_FILE", "").strip(AROUND)
    if not text.strip(AROUND):
        if given is not None or not path:
            return "", ""
        return _token_in(path), os.path.abspath(path)
    return _checked_token(text, source), ""


def _token_in(path: str) -> str:
    return _checked_token(_load(path, "TROUPE_TOKEN_FILE"), "TROUPE_TOKEN_FILE")


def _checked_token(text: str, source: str) -> str:
    text = re.sub(r"(?i)^bearer\s", "", text.strip(AROUND + "\x1a")).strip(AROUND)
    if re.fullmatch(r"(?ai)troupe_[0-9a-f]{48}|as:[a-z0-9._@-]{1,64}", text):
        return text.lower()
    if _JWT.fullmatch(text):
        return text
    raise ValueError(f"{source}: a token must be troupe_ and 48 hexadecimal digits; found {len(text)} characters"
                     + ("" if text.lower().startswith("troupe_") else " that do not start with troupe_"))


def _fingerprint(text: str, source: str) -> str:
    """Returns the hexadecimal digits of a SHA-256 fingerprint, or "" if the text is not meant as a fingerprint."""
    rest, named = re.subn(r"(?i)^sha-?256(:| fingerprint=)", "", text)
    digits = re.sub("[: ]", "", rest).lower()
    if re.fullmatch("[0-9a-f]{64}", digits):
        return digits
    if named:
        raise ValueError(f"{source}: a fingerprint must be sha256: and 64 hexadecimal digits, found {len(digits)}")
    return ""


def _context(authorities: str | bytes | None) -> ssl.SSLContext:
    """Returns a TLS context that verifies the chain and the host name. None selects the system's CAs."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    if authorities is None:
        context.load_default_certs()
    else:
        context.load_verify_locations(cadata=authorities)
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    return context


class Credentials:
    """The token and the CA. An argument of None is read from the environment, and "" means none.

    No repr or error shows the token.
    """

    def __init__(self, nodes: Iterable[Address], token: str | None, ca: Authority) -> None:
        token, self._token_file = _token(token)
        self.field = wire.text(2, token)  # of a Batch
        self._rotates = bool(_JWT.fullmatch(token)) and os.path.isfile(self._token_file)
        self._reread_at = 0.0
        self._trusted = ""  # the CA as it was last read
        source = "TROUPE_CA" if ca is None else "ca"
        text = (os.environ.get(source, "") if ca is None else os.fspath(ca)).strip(AROUND)
        self._in_the_clear = text.lower() == "none"
        self._authority = "" if self._in_the_clear else text, source  # read when a node with TLS is met
        self._fingerprint = ""
        self._tls = False  # True if a configured node uses TLS
        self.context: ssl.SSLContext | None = None  # of a fingerprint: once a node has presented that CA
        for node in nodes:
            self._check(node)
            self._tls = self._tls or node.tls

    def _trust(self, text: str, source: str) -> None:
        if not text:
            self.context = _context(None)
            return
        if "-----BEGIN" not in text and not _fingerprint(text, source):
            source, text = f"{source}: {text:.200}", _load(text, source).strip(AROUND + "\x1a")
        if text == self._trusted and text:
            return
        if fingerprint := _fingerprint(text, source):
            self._fingerprint, self.context, self._trusted = fingerprint, None, text
            return
        found = re.findall(r"-----BEGIN CERTIFICATE-----([^-]*)-----END CERTIFICATE-----", text)
        try:
            self.context = _context("".join(
                "-----BEGIN CERTIFICATE-----\n%s\n-----END CERTIFICATE-----\n" % "\n".join(body.split())
                for body in found))
        except (ssl.SSLError, ValueError, TypeError):
            raise ValueError(f"{source}: expected certificates in PEM (-----BEGIN CERTIFICATE-----), found "
                             + ("a damaged certificate" if found else "none")) from None
        self._fingerprint, self._trusted = "", text

    def current_field(self) -> bytes:
        """Returns `field`. A JWT's file is read once a second, so that its successor is in use before it expires."""
        if self._rotates and time.monotonic() >= self._reread_at:
            self._reread_at = time.monotonic() + 1
            self.refresh()
        return self.field

    def refresh(self) -> Credentials:
        """Reads the files of the token and the CA again. One that is missing or half written changes nothing."""
        with contextlib.suppress(ValueError):
            if self._token_file:
                self.field = wire.text(2, _token_in(self._token_file))
        with contextlib.suppress(ValueError):
            if self._trusted:
                self._trust(*self._authority)
        return self

    def _check(self, node: Address) -> None:
        if node.tls and not (self.context or self._fingerprint):
            self._trust(*self._authority)
        if self.field and not (node.tls or node.local or self._in_the_clear):
            raise ValueError(f"{node.url}: the token would cross the network unencrypted; use tls+tcp://, or set "
                             "TROUPE_CA=none to allow that")

    def follow(self, node: Address) -> Address:
        """Checks a discovered address. A client with TLS adds it, since nodes accept TLS on their old ports too."""
        if self._tls and node.port and not node.tls:
            node = node._replace(url="tls+" + node.url)
        self._check(node)
        return node

    def recognise(self, shown: ssl.SSLObject) -> None:
        """Trusts the certificate with the fingerprint, if it is in the chain of a handshake that verified nothing."""
        for certificate in shown.get_unverified_chain():
            if hashlib.sha256(certificate).hexdigest() == self._fingerprint:
                self.context = _context(certificate)
                return
        raise Untrusted(f"not trusted: the node's CA does not have the fingerprint sha256:{self._fingerprint}")
