package bank;

import io.troupe.Client;
import io.troupe.Refused;
import io.troupe.spring.Projections;
import java.time.Duration;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.http.HttpStatus;
import org.springframework.http.ProblemDetail;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestParam;
import org.springframework.web.bind.annotation.RestController;

/** Books money with POST /wallets/ann?cents=5, and responds with the balance in the read model. */
@SpringBootApplication
public class Bank {
    @RestController
    record Api(Client client, Projections projections, Balances balances) {
        @PostMapping("/wallets/{id}")
        long book(@PathVariable String id, @RequestParam long cents) {
            var sent = client.send(id, WalletCommands.book(cents));
            projections.await(Ledger.class, sent.position(), Duration.ofSeconds(30));
            return balances.findById(id).orElseThrow().cents;
        }

        @ExceptionHandler
        ProblemDetail refused(Refused refusal) {
            return ProblemDetail.forStatusAndDetail(HttpStatus.CONFLICT, refusal.reason());
        }
    }

    /** Runs the application. */
    public static void main(String[] arguments) {
        SpringApplication.run(Bank.class, arguments);
    }
}
