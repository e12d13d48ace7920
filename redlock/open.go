package redlock

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/node"
)

// Open makes a Locker from URLs, each for one independent master:
//
//	redis://user:password@host:6379/0   rediss://… for TLS   unix:///path?db=0
//
// [SplitNodes] makes the list from one string, such as an environment variable.
// Open makes the clients, and Close closes them. The query parameters are those of
// [node.ParseURL]: the ones of go-redis and, with rediss://, files for TLS. You need
// these files if the system does not know the server's certificate authority, or if the
// server asks for a client certificate:
//
//	rediss://host:6379?cacert=/etc/redis/ca.pem&cert=/etc/redis/client.pem&key=/etc/redis/client.key
//
// If you have a [crypto/tls.Config], make go-redis clients with it, and give them to [New].
// Open returns the same errors as New, and [ErrConfig] for a URL that is not valid.
func Open(urls []string, opts ...Option) (*Locker, error) {
	s, faults := resolveOptions(opts)
	if len(urls) == 0 {
		faults = append(faults, errors.New("no nodes: give at least one URL, such as redis://127.0.0.1:6379 (if they come from an environment variable, it is unset or empty)"))
	}
	faults = append(faults, s.CheckNodeNames(len(urls))...)
	var options []*redis.Options
	for i, u := range urls {
		o, err := parseURL(u)
		if err != nil {
			faults = append(faults, fmt.Errorf("node %d: %w", i+1, err))
			continue
		}
		options = append(options, o)
	}
	if err := errs.Config(faults); err != nil {
		return nil, err
	}
	var clients []redis.UniversalClient
	for _, o := range options {
		clients = append(clients, redis.NewClient(tuneForLocks(o, s.NodeTimeout)))
	}
	l, err := New(clients, opts...)
	if err != nil {
		for _, c := range clients {
			_ = c.Close()
		}
		return nil, err
	}
	for _, c := range clients {
		l.engine().OwnClient(c)
	}
	return l, nil
}

// parseURL parses the URL of a node. Its errors show only the scheme and host, because in a malformed URL the
// password could be anywhere else.
func parseURL(raw string) (*redis.Options, error) {
	switch {
	case strings.TrimSpace(raw) == "":
		return nil, badURLError("is empty")
	case strings.Count(raw, "redis://")+strings.Count(raw, "rediss://")+strings.Count(raw, "unix://") > 1:
		return nil, badURLError("several URLs in one element of the list (SplitNodes separates them)")
	}
	u, err := url.Parse(raw)
	if err != nil || hasMisplacedAtSign(raw) {
		return nil, badURLError("not a URL")
	}
	o, err := node.ParseURL(raw)
	where := "this URL"
	// A host such as "host:6379,password=…" is not shown, because it contains the password.
	if u.Host != "" && !strings.ContainsAny(u.Host, ",;=&") {
		where = u.Scheme + "://" + u.Host
	}
	switch {
	case err == nil:
		return o, nil
	case errors.Is(err, node.ErrCertificate):
		return nil, fmt.Errorf("%s: %w", where, err)
	case u.Scheme != "redis" && u.Scheme != "rediss" && u.Scheme != "unix":
		// The scheme is not shown, because it may be a piece of a password that SplitNodes took for a URL.
		return nil, badURLError("unknown scheme")
	case u.RawQuery != "":
		return nil, badURLError(where + ": the path, or an option after the ?, is unknown to redis.ParseURL or has a wrong value")
	case u.Scheme == "unix":
		return nil, badURLError(where + ": no path of a socket")
	}
	return nil, badURLError(where + ": the path is not the number of a database")
}

func badURLError(why string) error {
	return errors.New(why + ": write redis://user:password@host:6379/0, rediss:// for TLS, or unix:///path, with the password percent-encoded")
}

// hasMisplacedAtSign reports whether there is an "@" where a URL cannot have one. A "/", "?" or
// "#" in a password that is not percent-encoded ends the host part, so the rest of the
// password would be read as path, query or fragment.
func hasMisplacedAtSign(raw string) bool {
	_, rest, _ := strings.Cut(raw, ":")
	rest, found := strings.CutPrefix(rest, "//")
	if !found {
		return strings.Contains(raw, "@")
	}
	end := strings.IndexAny(rest, "/?#")
	return end >= 0 && strings.Contains(rest[end:], "@")
}

// tuneForLocks changes the options of a go-redis client to what a lock needs.
func tuneForLocks(o *redis.Options, timeout time.Duration) *redis.Options {
	// go-redis must not retry, because this library repeats requests itself and keeps them in order.
	o.MaxRetries = -1
	o.DialTimeout = timeout
	o.ReadTimeout = timeout
	o.WriteTimeout = timeout
	o.ContextTimeoutEnabled = true
	// RESP2 is the default unless the URL says otherwise. With RESP3, go-redis checks for pushed messages before
	// each batch, which costs two system calls.
	if o.Protocol == 0 {
		o.Protocol = 2
	}
	// Only one connection is in use at a time. The others can replace it while a call hangs.
	o.PoolSize = 4
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	dial := redis.NewDialer(o)
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return node.NoConn{Err: err}, nil
		}
		return conn, nil
	}
	return o
}
