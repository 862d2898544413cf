"""The saga as a DBOS workflow: checkout.py DATABASE_URL EXECUTOR

The two commands are transactions, which DBOS runs exactly once. They keep only the state, and no events. The callers
run the workflow in their own threads, which is faster than a queue.
"""

import os
import sys

from dbos import DBOS, SetWorkflowID, SQLAlchemyDatasource
from peers import closed_loop
from sqlalchemy import text

CALLERS = int(os.environ.get("DBOS_CALLERS", "8"))  # Enough to keep the interpreter busy.
URL, EXECUTOR = sys.argv[1:]
CHARGE = text("INSERT INTO wallets VALUES (:id, 1) ON CONFLICT (id) DO UPDATE SET spent = wallets.spent + 1")
CONFIRM = text("INSERT INTO orders VALUES (:id, :receipt)")

DBOS(config={"name": "checkout", "system_database_url": URL, "sys_db_pool_size": CALLERS + 4, "executor_id": EXECUTOR,
             "log_level": "ERROR", "enable_otlp": False})
shop = SQLAlchemyDatasource.create(URL, engine_kwargs={"pool_size": CALLERS})


@shop.transaction(isolation_level="READ COMMITTED")
def charge(wallet: str) -> None:
    shop.sql_session().execute(CHARGE, {"id": wallet})


@DBOS.step()
def make_receipt(order: str) -> str:
    return "receipt-" + order


@shop.transaction(isolation_level="READ COMMITTED")
def confirm(order: str, receipt: str) -> None:
    shop.sql_session().execute(CONFIRM, {"id": order, "receipt": receipt})


@DBOS.workflow()
def checkout(order: str, wallet: str) -> None:
    charge(wallet)
    confirm(order, make_receipt(order))


def call(order: str, wallet: str) -> None:
    with SetWorkflowID(order):
        checkout(order, wallet)


if __name__ == "__main__":
    DBOS.launch()
    closed_loop.serve(lambda seconds: closed_loop.run(call, CALLERS, seconds))
    DBOS.destroy()
