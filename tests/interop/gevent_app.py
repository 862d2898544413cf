"""A Django application for `gunicorn -k gevent`, whose requests use both the ORM and one shared blocking Client."""
import gevent.monkey

gevent.monkey.patch_all()  # With --preload, Django needs that before it is imported.

from typing import Any  # noqa: E402

import django.conf  # noqa: E402
from django.core.wsgi import get_wsgi_application  # noqa: E402
from django.db import connection  # noqa: E402
from django.http import HttpResponse  # noqa: E402
from django.urls import path  # noqa: E402

from troupe import Client, Command, Refused  # noqa: E402

django.conf.settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"], SECRET_KEY="test", DEBUG=True,
                               DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
client = Client()
client.status()  # With --preload this runs before the fork.


def respond(value: object) -> HttpResponse:
    with connection.cursor() as cursor:
        cursor.execute("SELECT %s", [value])
        return HttpResponse(str(cursor.fetchone()[0]))


def deposit(request: Any, id: int) -> HttpResponse:
    try:
        client.send(id, Command.json("account", "Open"))
    except Refused:
        pass
    return respond(client.send(id, Command.json("account", "Deposit", {"amount": 1})).reply["balance"])


def follow(request: Any, id: int, seq: int) -> HttpResponse:
    return respond(next(client.events("account", id, from_seq=seq, follow=True, timeout=60)).seq)


def interrupt(request: Any) -> HttpResponse:
    with Client() as own, gevent.Timeout(.05, False):
        next(own.events("account", "nobody", follow=True))
    return respond("interrupted")


urlpatterns = [path("deposit/<int:id>", deposit), path("follow/<int:id>/<int:seq>", follow),
               path("interrupt", interrupt)]
application = get_wsgi_application()
