import io.troupe.Follows;
import io.troupe.JdbcProjection;
import io.troupe.On;
import io.troupe.Projection;
import io.troupe.Sql;
import io.troupe.Stored;
import io.troupe.Worker;

@Projection(value = "popularity", reset = "DROP TABLE popularity",
        setup = "CREATE TABLE popularity (item TEXT PRIMARY KEY, total BIGINT)")
@Follows(Cart.class)
public class Popularity {
    @On void added(Stored<Cart.ItemAdded> e, Sql db) { count(db, e.data().item(), e.data().quantity()); }
    @On void removed(Stored<Cart.ItemRemoved> e, Sql db) { count(db, e.data().item(), -e.data().before()); }
    @On void changed(Stored<Cart.QuantityChanged> e, Sql db) {
        count(db, e.data().item(), e.data().quantity() - e.data().before());
    }

    private static void count(Sql db, String item, int more) {
        db.update("INSERT INTO popularity AS p VALUES (?, ?) ON CONFLICT (item) "
                + "DO UPDATE SET total = p.total + excluded.total", item, more);
    }

    public static void main(String[] args) {
        Worker.run(Cart.class, new JdbcProjection(new Popularity(), System.getenv("JDBC_URL")));
    }
}
