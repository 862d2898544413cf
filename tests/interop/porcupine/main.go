// Reads a history of calls to accounts, as JSON lines, and has Porcupine check that it is linearizable.
// Exits with 0 if it is, 1 if it is not, and 2 if there is no result.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

// A deposit or, with an amount of 0, a query; and its response.
type call struct {
	Client       int
	Account      string
	Amount       int64
	Begin, End   int64
	Seq, Balance int64
}

type account struct{ seq, balance int64 }

func step(state, input, _ interface{}) (bool, interface{}) {
	before, one := state.(account), input.(call)
	after := before
	if one.Amount != 0 {
		after = account{before.seq + 1, before.balance + one.Amount}
	}
	return after == account{one.Seq, one.Balance}, after
}

func byAccount(history []porcupine.Operation) (parts [][]porcupine.Operation) {
	accounts := map[string][]porcupine.Operation{}
	for _, operation := range history {
		id := operation.Input.(call).Account
		accounts[id] = append(accounts[id], operation)
	}
	for _, part := range accounts {
		parts = append(parts, part)
	}
	return parts
}

func main() {
	var history []porcupine.Operation
	for lines := json.NewDecoder(os.Stdin); ; {
		var one call
		if err := lines.Decode(&one); err == io.EOF {
			break
		} else if err != nil {
			fmt.Println(err)
			os.Exit(2)
		}
		history = append(history, porcupine.Operation{ClientId: one.Client, Input: one, Call: one.Begin, Return: one.End})
	}
	opened := func() interface{} { return account{seq: 1} }
	result := porcupine.CheckOperationsTimeout(porcupine.Model{Partition: byAccount, Init: opened, Step: step}, history, 10*time.Minute)
	fmt.Printf("%d calls: %s\n", len(history), result)
	os.Exit(map[porcupine.CheckResult]int{porcupine.Ok: 0, porcupine.Illegal: 1, porcupine.Unknown: 2}[result])
}
