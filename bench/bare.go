package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"
)

// bare are the limit: what one socket a node can do with nothing around it. What has queued goes out
// as one write, replies are read in order. There are no time-outs, no clean-up and no errors but the end.
func bare(nodes int) []entrant {
	return []entrant{{"bare sockets, same scripts", nodes, sameScripts}, {"bare sockets, SET NX PX", nodes, textbook}}
}

type call struct {
	release    bool
	key, value string
	votes      chan bool
}

// encoder appends the commands for a batch, whose order it may change. Each call has to get one value in the replies.
type encoder func(buf []byte, batch []call) []byte

// textbook is SET NX PX, and a script that compares and deletes.
func textbook(fleet *redlocktest.Fleet) subject {
	sha := loadScript(fleet, compareAndDelete)
	return sockets(fleet, func(buf []byte, batch []call) []byte {
		for _, c := range batch {
			if c.release {
				buf = resp(buf, "EVALSHA", sha, "1", c.key, c.value)
			} else {
				buf = resp(buf, "SET", c.key, c.value, "NX", "PX", "10000")
			}
		}
		return buf
	})
}

// sameScripts runs the scripts of this library, with guard and tokens but no receipts, over bare sockets.
func sameScripts(fleet *redlocktest.Fleet) subject {
	ours()(fleet).close() // the nodes have to be admitted
	acquireSource, _ := wire.ScriptOf(node.Acquire)
	releaseSource, _ := wire.ScriptOf(node.Release)
	acquire := loadScript(fleet, acquireSource)
	release := loadScript(fleet, releaseSource)
	noReceipt := []string{""}
	return sockets(fleet, func(buf []byte, batch []call) []byte {
		var keys, args []string
		n := 0
		for i, c := range batch { // as the library does: releases first
			if c.release {
				batch[i], batch[n] = batch[n], c
				n++
				keys, args = append(keys, c.key), append(args, c.value, "")
			}
		}
		if n > 0 {
			buf = resp(buf, slices.Concat([]string{"EVALSHA", release, strconv.Itoa(n)}, keys, args, noReceipt)...)
		}
		if n == len(batch) {
			return buf
		}
		keys, args = keys[:0], append(args[:0], keyspace.Epoch, keyspace.Counters, "10000", "1", "10000", strconv.Itoa(fleet.Len()), "", string(node.Newcomer))
		now := strconv.FormatInt(time.Now().UnixMicro(), 10)
		for _, c := range batch[n:] {
			keys, args = append(keys, c.key), append(args, c.value, keyspace.CounterMember(c.key), now)
		}
		return resp(buf, slices.Concat([]string{"EVALSHA", acquire, strconv.Itoa(len(keys) + 2)}, keys, args, noReceipt)...)
	})
}

func loadScript(fleet *redlocktest.Fleet, source string) (sha string) {
	for _, n := range fleet.Nodes() {
		sha = must(n.Client().ScriptLoad(context.Background(), source).Result())
	}
	return sha
}

func resp(b []byte, words ...string) []byte {
	b = strconv.AppendInt(append(b, '*'), int64(len(words)), 10)
	for _, w := range words {
		b = strconv.AppendInt(append(b, "\r\n$"...), int64(len(w)), 10)
		b = append(append(b, "\r\n"...), w...)
	}
	return append(b, "\r\n"...)
}

func sockets(fleet *redlocktest.Fleet, encode encoder) subject {
	var wires []chan call
	for _, n := range fleet.Nodes() {
		conn, calls := must(net.Dial("tcp", n.Addr())), make(chan call, 1024)
		sent := make(chan []call, 2) // With the batch that is being read, at most three are in flight.
		wires = append(wires, calls)
		go write(conn, calls, sent, encode)
		go read(conn, sent)
	}
	ask := func(c call) error { // waits for a majority, as everybody else does
		c.votes = make(chan bool, len(wires))
		for _, w := range wires {
			w <- c
		}
		for yes, heard := 0, 0; yes <= len(wires)/2; heard++ {
			if heard == len(wires) {
				return errors.New("no quorum")
			} else if <-c.votes {
				yes++
			}
		}
		return nil
	}
	try := func(_ context.Context, name string) (unlocker, error) {
		value := rand.Text()
		return func(context.Context) error { return ask(call{release: true, key: name, value: value}) }, ask(call{key: name, value: value})
	}
	return subject{try: try, close: func() {
		for _, w := range wires {
			close(w)
		}
	}}
}

func write(conn net.Conn, calls <-chan call, sent chan<- []call, encode encoder) {
	defer close(sent)
	var buf []byte
	for c := range calls {
		batch := []call{c}
		for len(batch) < 128 && len(calls) > 0 {
			batch = append(batch, <-calls)
		}
		buf = encode(buf[:0], batch)
		sent <- batch
		_, _ = conn.Write(buf) // read finds out
	}
}

func read(conn net.Conn, sent <-chan []call) {
	defer conn.Close()
	in := bufio.NewReaderSize(conn, 32<<10)
	for batch := range sent {
		for _, c := range batch {
			c.votes <- positive(in)
		}
	}
}

// positive reads one value, of an array too: is it OK, an integer above 0, or a string?
func positive(in *bufio.Reader) bool {
	switch line, err := in.ReadSlice('\n'); {
	case err != nil:
		return false
	case line[0] == '*':
		return positive(in)
	case line[0] == '-':
		panic(fmt.Sprintf("bare sockets: unexpected reply %q", line)) // nobody could go on
	case line[0] == '$' && line[1] != '-':
		_, err = in.ReadSlice('\n')
		return err == nil
	default:
		return line[1] != '0' && line[1] != '-'
	}
}
