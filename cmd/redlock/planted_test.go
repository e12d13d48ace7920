package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// TestTooLittle: eight locks in a quarter of a minute show nothing, however they went.
func TestTooLittle(t *testing.T) {
	for tried, want := range map[int]int{0: exitNothing, 8: exitNothing, 74: exitNothing, 75: exitOK} {
		v := verdict{elapsed: 15 * time.Second}
		v.stats.took[asOne], v.stats.took[asReader] = tried/2, tried-tried/2
		text := v.headline().render(0, false)
		if got := v.status(); got != want || strings.Contains(text, "tokens rose") != (want == exitOK) || len(text) > 80 {
			t.Errorf("%d acquisitions: status %d, %q", tried, got, text)
		}
		v.stats.overlaps = 1
		if got := v.status(); got != exitBroken {
			t.Errorf("%d acquisitions and an overlap: status %d", tried, got)
		}
	}
}

// fake is a lock that everybody gets.
type fake struct {
	until  time.Time
	token  uint64
	unlock func()
}

func (f fake) Context() context.Context     { return context.Background() }
func (f fake) Until() time.Time             { return f.until }
func (f fake) Token() uint64                { return f.token }
func (f fake) Unlock(context.Context) error { f.unlock(); return nil }

// sideBySide are demos that sleep most of the time.
type sideBySide struct{ sync.WaitGroup }

// demo runs one whose locks are planted, and checks what it comes to.
func (s *sideBySide) demo(t *testing.T, what string, plant acquire, want int, text []string) {
	s.Go(func() {
		var out, errs bytes.Buffer
		if got := (app{&out, &errs, os.Getenv, plant}).main([]string{"demo", "--duration", "2s", "--seed", "1"}); got != want {
			t.Errorf("%s: exit status %d, want %d", what, got, want)
		}
		wantAll(t, out.String(), text...)
	})
}

// TestPlantedOverlap shows that the demo can fail, and that it fails for the
// overlap: the same locks, over before they were returned, are fine.
func TestPlantedOverlap(t *testing.T) {
	t.Parallel()
	var all sideBySide
	for _, c := range []struct {
		valid time.Duration
		want  int
		text  []string
	}{
		{time.Second, exitBroken, []string{`OVERLAP: w\d+ and w\d+ held "\w+" at once for \S+, until \d\.\d+s$`,
			`^verdict  A LOCK HAD A HOLDER TOO MANY$`, `^  overlaps      [1-9]`}},
		{-time.Nanosecond, exitOK, []string{`^verdict  no lock had a holder too many, tokens rose$`, `^  overlaps      0 `, `^  tokens        rising     0,`}},
	} {
		var token atomic.Uint64
		all.demo(t, fmt.Sprintf("valid for %v", c.valid), func(context.Context, int, want) (held, error) {
			return fake{time.Now().Add(c.valid), token.Add(1), func() {}}, nil
		}, c.want, c.text)
	}
	all.Wait()
}

// TestPlantedTokens does the same for tokens: locks that exclude, with tokens
// that rise, stay, or fall for once.
func TestPlantedTokens(t *testing.T) {
	t.Parallel()
	var all sideBySide
	for _, c := range []struct {
		what  string
		token func(n uint64) uint64
		want  int
		text  []string
	}{
		{"rising", func(n uint64) uint64 { return n }, exitOK, []string{`^verdict  no lock had a holder too many, tokens rose$`, `^  tokens        rising `}},
		{"the same", func(uint64) uint64 { return 7 }, exitBroken, []string{`TOKEN: w\d+ got "\w+" with 7, after w\d+ with 7$`,
			`^verdict  TOKENS DID NOT RISE$`, `^  overlaps      0 `, `^  tokens        \d+ violations `}},
		{"one too low", func(n uint64) uint64 {
			if n == 20 {
				return 1
			}
			return n
		}, exitBroken, []string{`TOKEN: w\d+ got "\w+" with 1, after`, `^verdict  TOKENS DID NOT RISE$`, `^  tokens        1 violation `}},
	} {
		var mu sync.Mutex
		var n uint64
		free := map[string]chan struct{}{longName: make(chan struct{}, 1)}
		for _, name := range names {
			free[name] = make(chan struct{}, 1)
		}
		all.demo(t, c.what, func(ctx context.Context, _ int, x want) (held, error) {
			name := x.String() // nobody gets what is not in free
			select {
			case free[name] <- struct{}{}:
			case <-ctx.Done():
				return nil, ctx.Err()
			}
			mu.Lock()
			defer mu.Unlock()
			n++
			return fake{time.Now().Add(time.Minute), c.token(n), func() { <-free[name] }}, nil
		}, c.want, c.text)
	}
	all.Wait()
}
