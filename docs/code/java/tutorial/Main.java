package tutorial;

import io.troupe.*;

public class Main {
    public static void main(String[] args) {
        Worker.run(Seat.class, new Payment(), new JdbcProjection(new Tickets(), "jdbc:sqlite:seats.db"));
    }
}
