// With the client that openapi-generator makes: Deposit URL
import made.ApiClient;
import made.ApiException;
import made.api.AccountApi;
import made.model.AccountDeposit;
import made.model.AccountWithdrawAtm;

public class Deposit {
	static final long AMOUNT = 3_000_000_100L;

	static void check(boolean good, Object found) {
		if (!good) {
			throw new IllegalStateException(String.valueOf(found));
		}
	}

	public static void main(String[] args) throws ApiException {
		AccountApi bank = new AccountApi(new ApiClient().setBasePath(args[0]));
		String id = bank.postAccounts(null, null, null, null).getAccountId();
		for (int i = 0; i < 2; i++) {
			long balance = bank.postAccountsByIdDeposits(
				id, new AccountDeposit().amount(AMOUNT), "deposit", null, null, null).getBalance().getLong();
			check(balance == AMOUNT, balance);
		}
		try {
			check(false, bank.postAccountsByIdWithdrawals(
				id, new AccountWithdrawAtm().amount(AMOUNT + 1), null, null, null, null));
		} catch (ApiException refused) {
			check(refused.getCode() == 422 && refused.getResponseBody().contains("insufficient funds"), refused);
		}
	}
}
