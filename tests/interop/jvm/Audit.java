package bank;

import io.troupe.Follows;
import io.troupe.On;
import io.troupe.Projection;
import io.troupe.Sql;
import io.troupe.Stored;
import jakarta.persistence.Entity;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.Id;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.interceptor.TransactionAspectSupport;

/** A proxied bean that asks for a transaction of its own, and fails in two ways after it has written. */
@Component
@Follows(Wallet.class)
@Projection(value = "audit", parks = true,
        setup = {"CREATE TABLE audit (cents BIGINT)", "CREATE SEQUENCE cached_seq INCREMENT BY 50"})
class Audit {
    /** The start must warn of its ids. */
    @Entity(name = "cached")
    static class Cached {
        @Id
        @GeneratedValue
        long id;
    }

    @Autowired
    JdbcTemplate jdbc;

    @On
    @Transactional(propagation = Propagation.REQUIRES_NEW)
    void booked(Stored<Wallet.Booked> event, Sql db) throws Exception {
        if (event.id().equals("audited")) {
            jdbc.update("INSERT INTO audit VALUES (?)", event.data().cents());
            if (event.seq() == 1) {
                throw new Exception("Spring commits on a checked exception");
            } else if (event.seq() == 2) {
                TransactionAspectSupport.currentTransactionStatus().setRollbackOnly();
            }
        }
    }
}
