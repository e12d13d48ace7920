// Package nodns keeps the DNS queries of a test binary inside the process. Importing it replaces net.DefaultResolver
// with a resolver that knows only the hosts file.
//
// Since v9.19, go-redis resolves a client's host name in NewClient, even if the client has its own Dialer or never
// connects.
package nodns

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
)

var queries atomic.Int64

func init() {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: rejectQuery}
	// The first lookup creates global channels in package net, which must not belong to a synctest bubble.
	_, _ = net.LookupHost("nodns.invalid")
}

func rejectQuery(context.Context, string, string) (net.Conn, error) {
	queries.Add(1)
	return nil, errors.New("no name server")
}

// CountQueries returns the number of DNS queries that the process attempts while f runs. Do not use it in a parallel
// test.
func CountQueries(f func()) int64 {
	before := queries.Load()
	f()
	return queries.Load() - before
}
