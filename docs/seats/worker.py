from seats import Seat, payment, tickets
from troupe import run

run(Seat, payment, tickets)
