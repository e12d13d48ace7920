// Flashsale sells a limited number of vouchers, one to a customer, from four sellers at
// once, while a seller is suspended and nodes are killed: see seller.go. The exit status
// is 1 if there are too many orders or charges in the end, as with -lock=false.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"sync"

	"github.com/quorumlock/redlock/examples/internal/stage"
)

var (
	lock  = flag.Bool("lock", true, "sell under a lock")
	stock = flag.Int("stock", 20, "how many vouchers there are, at least 3")
)

var errWrong = errors.New("the sale went wrong")

func main() {
	flag.CommandLine.Init("flashsale", flag.ContinueOnError)
	if err := flag.CommandLine.Parse(os.Args[1:]); err == nil {
		stage.Main(schema, play)
	} else if !errors.Is(err, flag.ErrHelp) {
		os.Exit(1)
	}
}

func play(ctx context.Context, s *stage.Stage) error {
	if *stock < 3 {
		return fmt.Errorf("-stock %d: at least 3", *stock)
	}
	if flag.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q", flag.Arg(0))
	}
	if _, err := s.DB.Exec(`CREATE TABLE charges (key INTEGER PRIMARY KEY); INSERT INTO voucher VALUES (1, $1, 0)`, *stock); err != nil {
		return err
	}
	hire := func(h *stage.Host) *seller {
		hired := &seller{db: s.DB, approve: func(context.Context, int) error { return nil }}
		hired.charge = func(ctx context.Context, order int64) error { // the provider charges once for each key
			_, err := s.DB.ExecContext(ctx, `INSERT OR IGNORE INTO charges VALUES ($1)`, order)
			return err
		}
		if *lock {
			hired.locker = h.Locker
		}
		return hired
	}

	fmt.Println("a customer clicks twice, and the seller of the first click is suspended between look and write")
	host := s.Host()
	first, second := hire(host), hire(s.Host())
	first.approve = func(_ context.Context, customer int) error {
		host.CutOff()
		defer host.Reconnect()
		return second.buy(ctx, customer)
	}
	if err := first.buy(ctx, 0); err != nil {
		return err
	}

	fmt.Printf("two of five nodes are killed, and each of %d customers tries four sellers\n", 2**stock)
	s.Nodes.Node(0).Kill()
	s.Nodes.Node(1).Kill()
	var rush sync.WaitGroup
	errs := make([]error, 4)
	for i := range errs {
		hired := hire(s.Host())
		rush.Go(func() {
			for n := 0; n < 2**stock && errs[i] == nil; n++ {
				if err := hired.buy(ctx, (n+13*i)%(2**stock)); !errors.Is(err, errSoldOut) { // each begins elsewhere
					errs[i] = err
				}
			}
		})
	}
	rush.Wait()

	var orders, customers, charges, left int
	err := s.DB.QueryRow(`SELECT count(*), count(DISTINCT customer), (SELECT count(*) FROM charges), (SELECT stock FROM voucher WHERE id = 1) FROM orders`).
		Scan(&orders, &customers, &charges, &left)
	fmt.Printf("=> %d vouchers, %d orders of %d customers, %d charges, %d left\n", *stock, orders, customers, charges, left)
	if orders != *stock || customers != orders || charges != orders || left != 0 {
		errs = append(errs, errWrong)
	}
	return errors.Join(append(errs, err)...)
}
