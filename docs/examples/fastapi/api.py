"""The HTTP API. Start it with `uvicorn --factory api:create_app`."""
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from uuid import UUID

from fastapi import FastAPI, Request
from fastapi.responses import JSONResponse
from sqlalchemy import select
from sqlalchemy.orm import Session

from listing import Listed, make_listing, open_database
from troupe import AsyncClient, EntityNotFound, Refused
from workshop import Booking, Details, Guest, Workshop


def create_app() -> FastAPI:
    client, engine = AsyncClient(), open_database()
    listing = make_listing(engine)

    @asynccontextmanager
    async def lifespan(app: FastAPI) -> AsyncIterator[None]:
        async with client:
            yield
        engine.dispose()

    app = FastAPI(lifespan=lifespan)

    @app.exception_handler(Refused)
    def refused(request: Request, refusal: Refused) -> JSONResponse:
        status = 404 if isinstance(refusal, EntityNotFound) else 409
        return JSONResponse({"detail": refusal.reason, "kind": refusal.kind}, status)

    @app.put("/workshops/{id}", status_code=201)
    async def announce(id: UUID, details: Details) -> None:
        sent = await client.send(id, Workshop.announce(details))
        await listing.reached(sent.position)  # The caller's next GET lists the workshop.

    @app.post("/workshops/{id}/hold")
    async def hold(id: UUID, guest: Guest) -> Booking:
        return (await client.send(id, Workshop.hold(guest))).reply

    @app.post("/workshops/{id}/confirm")
    async def confirm(id: UUID, guest: Guest) -> Booking:
        return (await client.send(id, Workshop.confirm(guest))).reply

    @app.get("/workshops", response_model=None)
    def workshops() -> list[Listed]:
        with Session(engine) as db:
            return list(db.scalars(select(Listed).order_by(Listed.title)))

    return app
