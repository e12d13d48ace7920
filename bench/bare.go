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
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/redlocktest"
)

// bareCandidates returns minimal clients that show the upper bound on throughput with one socket per node. They send
// queued calls in a single write and read the replies in order. They have no timeouts, cleanup or error recovery.
func bareCandidates(nodes int) []candidate {
	return []candidate{{"bare sockets, same scripts", nodes, openBareScripts}, {"bare sockets, SET NX PX", nodes, openBareSetNX}}
}

type bareCall struct {
	release    bool
	key, value string
	votes      chan bool
}

// encoder appends the commands for a batch to buf, and may reorder the batch. The replies to the commands must contain
// exactly one value per call.
type encoder func(buf []byte, batch []bareCall) []byte

// openBareSetNX acquires locks with SET NX PX and releases them with a compare-and-delete script.
func openBareSetNX(fleet *redlocktest.Fleet) subject {
	sha := loadScript(fleet, compareAndDelete)
	return newBareSubject(fleet, func(buf []byte, batch []bareCall) []byte {
		for _, c := range batch {
			if c.release {
				buf = appendCommand(buf, "EVALSHA", sha, "1", c.key, c.value)
			} else {
				buf = appendCommand(buf, "SET", c.key, c.value, "NX", "PX", "10000")
			}
		}
		return buf
	})
}

// openBareScripts runs this library's scripts over bare sockets, with the restart guard and fencing tokens. It omits
// the receipts with which the library matches replies to commands.
func openBareScripts(fleet *redlocktest.Fleet) subject {
	redlockOpener()(fleet).close() // This bootstraps the nodes.
	acquireSource, _ := wire.ScriptOf(protocol.OpAcquire)
	releaseSource, _ := wire.ScriptOf(protocol.OpRelease)
	acquire := loadScript(fleet, acquireSource)
	release := loadScript(fleet, releaseSource)
	noReceipt := []string{""}
	return newBareSubject(fleet, func(buf []byte, batch []bareCall) []byte {
		var keys, args []string
		n := 0
		for i, c := range batch { // Releases go first, as they do in the library.
			if c.release {
				batch[i], batch[n] = batch[n], c
				n++
				keys = append(keys, c.key)
				args = append(args, c.value, "")
			}
		}
		if n > 0 {
			buf = appendCommand(buf, slices.Concat([]string{"EVALSHA", release, strconv.Itoa(n)}, keys, args, noReceipt)...)
		}
		if n == len(batch) {
			return buf
		}
		keys = keys[:0]
		args = append(args[:0], keyspace.Epoch, keyspace.Counters, "10000", "1", "10000", strconv.Itoa(fleet.Len()), "", string(protocol.Newcomer))
		now := strconv.FormatInt(time.Now().UnixMicro(), 10)
		for _, c := range batch[n:] {
			keys = append(keys, c.key)
			args = append(args, c.value, keyspace.CounterMember(c.key), now)
		}
		return appendCommand(buf, slices.Concat([]string{"EVALSHA", acquire, strconv.Itoa(len(keys) + 2)}, keys, args, noReceipt)...)
	})
}

func loadScript(fleet *redlocktest.Fleet, source string) (sha string) {
	for _, n := range fleet.Nodes() {
		sha = must(n.Client().ScriptLoad(context.Background(), source).Result())
	}
	return sha
}

// appendCommand appends the RESP encoding of a command to b.
func appendCommand(b []byte, words ...string) []byte {
	b = strconv.AppendInt(append(b, '*'), int64(len(words)), 10)
	for _, w := range words {
		b = strconv.AppendInt(append(b, "\r\n$"...), int64(len(w)), 10)
		b = append(append(b, "\r\n"...), w...)
	}
	return append(b, "\r\n"...)
}

func newBareSubject(fleet *redlocktest.Fleet, encode encoder) subject {
	var queues []chan bareCall
	for _, n := range fleet.Nodes() {
		conn := must(net.Dial("tcp", n.Addr()))
		calls := make(chan bareCall, 1024)
		sent := make(chan []bareCall, 2) // With the batch that is being read, at most three are in flight.
		queues = append(queues, calls)
		go writeBatches(conn, calls, sent, encode)
		go readReplies(conn, sent)
	}
	broadcast := func(c bareCall) error { // Like the libraries, this waits for a majority.
		c.votes = make(chan bool, len(queues))
		for _, w := range queues {
			w <- c
		}
		for yes, replies := 0, 0; yes <= len(queues)/2; replies++ {
			if replies == len(queues) {
				return errors.New("no quorum")
			} else if <-c.votes {
				yes++
			}
		}
		return nil
	}
	tryLock := func(_ context.Context, name string) (unlocker, error) {
		value := rand.Text()
		unlock := func(context.Context) error { return broadcast(bareCall{release: true, key: name, value: value}) }
		return unlock, broadcast(bareCall{key: name, value: value})
	}
	return subject{tryLock: tryLock, close: func() {
		for _, w := range queues {
			close(w)
		}
	}}
}

func writeBatches(conn net.Conn, calls <-chan bareCall, sent chan<- []bareCall, encode encoder) {
	defer close(sent)
	var buf []byte
	for c := range calls {
		batch := []bareCall{c}
		for len(batch) < 128 && len(calls) > 0 {
			batch = append(batch, <-calls)
		}
		buf = encode(buf[:0], batch)
		sent <- batch
		_, _ = conn.Write(buf) // readReplies notices a broken connection.
	}
}

func readReplies(conn net.Conn, sent <-chan []bareCall) {
	defer conn.Close()
	in := bufio.NewReaderSize(conn, 32<<10)
	for batch := range sent {
		for _, c := range batch {
			c.votes <- readVote(in)
		}
	}
}

// readVote reads the next value, skipping array headers. It reports whether the value is OK, a positive integer or a
// string.
func readVote(in *bufio.Reader) bool {
	switch line, err := in.ReadSlice('\n'); {
	case err != nil:
		return false
	case line[0] == '*':
		return readVote(in)
	case line[0] == '-':
		panic(fmt.Sprintf("bare sockets: unexpected reply %q", line)) // Later replies could not be matched to calls.
	case line[0] == '$' && line[1] != '-':
		_, err = in.ReadSlice('\n')
		return err == nil
	default:
		return line[1] != '0' && line[1] != '-'
	}
}
