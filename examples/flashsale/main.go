// Flashsale runs four concurrent sellers that sell a limited stock of vouchers, one per customer. During the sale,
// a seller is suspended and nodes are killed. It exits with status 1 if there are too many orders or charges, which
// happens with -lock=false. See seller.go for the implementation.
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
	lock  = flag.Bool("lock", true, "protect each sale with a lock")
	stock = flag.Int("stock", 20, "number of vouchers to sell (minimum 3)")
)

var errInconsistent = errors.New("orders and charges do not match the stock")

func main() {
	flag.CommandLine.Init("flashsale", flag.ContinueOnError)
	if err := flag.CommandLine.Parse(os.Args[1:]); err == nil {
		stage.Main(schema, scenario)
	} else if !errors.Is(err, flag.ErrHelp) {
		os.Exit(1)
	}
}

func scenario(ctx context.Context, s *stage.Stage) error {
	if *stock < 3 {
		return fmt.Errorf("invalid -stock %d: must be at least 3", *stock)
	}
	if flag.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q", flag.Arg(0))
	}
	if _, err := s.DB.Exec(`CREATE TABLE charges (key INTEGER PRIMARY KEY); INSERT INTO voucher VALUES (1, $1)`, *stock); err != nil {
		return err
	}
	newSeller := func(h *stage.Host) *seller {
		sel := &seller{fences: s.Fences, approve: func(context.Context, int) error { return nil }}
		sel.charge = func(ctx context.Context, order int64) error { // The provider charges once per key.
			_, err := s.DB.ExecContext(ctx, `INSERT OR IGNORE INTO charges VALUES ($1)`, order)
			return err
		}
		if *lock {
			sel.locker = h.Locker
		}
		return sel
	}

	fmt.Println("a customer orders twice, and the first seller is suspended between its read and its write")
	host := s.Host()
	first, second := newSeller(host), newSeller(s.Host())
	first.approve = func(_ context.Context, customer int) error {
		host.Disconnect()
		defer host.Reconnect()
		return second.buy(ctx, customer)
	}
	if err := first.buy(ctx, 0); err != nil {
		return err
	}

	fmt.Printf("two of five nodes are killed, and each of %d customers tries four sellers\n", 2**stock)
	s.Nodes.Node(0).Kill()
	s.Nodes.Node(1).Kill()
	var wg sync.WaitGroup
	errs := make([]error, 4)
	for i := range errs {
		sel := newSeller(s.Host())
		wg.Go(func() {
			for n := 0; n < 2**stock && errs[i] == nil; n++ {
				if err := sel.buy(ctx, (n+13*i)%(2**stock)); !errors.Is(err, errSoldOut) { // Sellers start at different customers.
					errs[i] = err
				}
			}
		})
	}
	wg.Wait()

	var orders, customers, charges, left int
	err := s.DB.QueryRow(`SELECT count(*), count(DISTINCT customer), (SELECT count(*) FROM charges), (SELECT stock FROM voucher WHERE id = 1) FROM orders`).
		Scan(&orders, &customers, &charges, &left)
	fmt.Printf("=> %d vouchers, %d orders from %d customers, %d charges, %d left\n", *stock, orders, customers, charges, left)
	if orders != *stock || customers != orders || charges != orders || left != 0 {
		errs = append(errs, errInconsistent)
	}
	return errors.Join(append(errs, err)...)
}
