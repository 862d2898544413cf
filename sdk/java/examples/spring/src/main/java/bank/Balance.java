package bank;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;

@Entity
class Balance {
    @Id
    String wallet;

    long cents;

    protected Balance() {}

    Balance(String wallet) {
        this.wallet = wallet;
    }
}
