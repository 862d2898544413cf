"""The read side: a SQLAlchemy table that a projection fills. Run this file to start the worker."""
import os
from uuid import UUID

from sqlalchemy import Engine, create_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, MappedAsDataclass, Session, mapped_column

from troupe import Projection, Stored, projection, run
from workshop import Announced, Expired, Held, Workshop


class Base(MappedAsDataclass, DeclarativeBase):
    pass


class Listed(Base):
    """A row of the table. Since it is a data class, FastAPI can return it as it is."""

    __tablename__ = "workshops"
    id: Mapped[UUID] = mapped_column(primary_key=True)
    title: Mapped[str]
    seats_left: Mapped[int]


def open_database() -> Engine:
    engine = create_engine(os.environ.get("DATABASE_URL", "sqlite:///workshops.db"))
    Base.metadata.create_all(engine)
    return engine


def make_listing(engine: Engine) -> Projection:
    @projection(Workshop, connect=engine, tables=[Listed.__tablename__])
    def listing(event: Stored[Announced | Held | Expired], db: Session) -> None:
        if isinstance(event.data, Announced):
            db.add(Listed(UUID(event.id), event.data.details.title, event.data.details.seats))
        else:
            db.get_one(Listed, UUID(event.id)).seats_left += -1 if isinstance(event.data, Held) else 1
    return listing


if __name__ == "__main__":
    run(Workshop, make_listing(open_database()))
