package address

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

// keepAlive is the TCP keep-alive of go-redis 9.24.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 5 * time.Second, Count: 3}

// dialer opens the connections of one address. It does what the dialer of go-redis cannot: it reads the file of
// the authorities for each connection, and logs in only where a server asks for that.
type dialer struct {
	address *Address
	// options are read at each dial, because the caller of [ParseOptions] may change them.
	options *redis.Options
	// initialRoots is the value that options.TLSConfig.RootCAs had at first. Another value is the caller's choice,
	// and is left alone.
	initialRoots *x509.CertPool
	// askedBy is the set of endpoints that have asked for a login. They get it at once, which saves a round trip.
	askedBy sync.Map
}

// dial connects to a master or a Sentinel, within the DialTimeout of the options.
func (d *dialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if d.options.DialTimeout >= 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cmp.Or(d.options.DialTimeout, defaultDialTimeout))
		defer cancel()
	}
	conn, err := d.connect(ctx, network, addr)
	if err != nil || !d.logsInIfAsked() || driver.ForbidsLogin(ctx) {
		return conn, err
	}
	usable, err := d.logInIfAsked(ctx, conn, addr)
	if usable {
		return conn, nil
	}
	_ = conn.Close()
	if err != nil {
		return nil, err
	}
	// The server has refused the connection, as it does with too many clients. go-redis has to read that refusal
	// itself to report it.
	return d.connect(ctx, network, addr)
}

// connect does not use redis.NewDialer, whose dials with TLS ignore their context before go-redis 9.24.
func (d *dialer) connect(ctx context.Context, network, addr string) (net.Conn, error) {
	plain := &net.Dialer{KeepAliveConfig: keepAlive}
	config := d.options.TLSConfig
	if config == nil {
		return plain.DialContext(ctx, network, addr)
	}
	if d.address.tls != nil {
		var err error
		readCAFile := config.RootCAs == d.initialRoots
		config, err = d.address.tls.forConnection(config, readCAFile)
		if err != nil {
			return nil, err
		}
	}
	encrypted := &tls.Dialer{NetDialer: plain, Config: config}
	return encrypted.DialContext(ctx, network, addr)
}

// logsInIfAsked reports whether the dialer has a login to offer. If the caller of [ParseOptions] has added
// credentials, the lone word before the "@" was a user name.
func (d *dialer) logsInIfAsked() bool {
	o := d.options
	hasProvider := o.CredentialsProvider != nil || o.CredentialsProviderContext != nil || o.StreamingCredentialsProvider != nil
	return d.address.loginIfAsked.password != "" && o.Password == d.address.login.password && !hasProvider
}

// logInIfAsked logs in if the server answers a PING with NOAUTH, and reports whether the connection can be used.
// After a refused login it can: the server answers the next command with NOAUTH, which the client then reports.
//
// This cannot wait for the OnConnect of go-redis, which runs only after SELECT has succeeded.
func (d *dialer) logInIfAsked(ctx context.Context, conn net.Conn, addr string) (usable bool, err error) {
	// Only closing the connection interrupts a read. A dial that runs out of time still fails with a timeout.
	dialCtx := ctx
	stop := context.AfterFunc(dialCtx, func() { _ = conn.Close() })
	defer func() {
		if !stop() {
			usable, err = false, dialCtx.Err()
		}
	}()
	if d.options.ReadTimeout > 0 {
		// A Sentinel that hangs must not use up the long time that the dial has for a DNS lookup.
		const commands = 2
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, commands*d.options.ReadTimeout)
		defer cancel()
	}
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	defer func() { _ = conn.SetDeadline(time.Time{}) }()
	if _, asked := d.askedBy.Load(addr); !asked {
		reply, err := exchange(conn, "PING")
		if err != nil || !strings.HasPrefix(reply, "-NOAUTH") {
			return err == nil && !refusesConnection(reply), err
		}
		d.askedBy.Store(addr, true)
	}
	login := d.address.loginIfAsked
	command := []string{"AUTH", login.password}
	if login.user != "" {
		command = []string{"AUTH", login.user, login.password}
	}
	reply, err := exchange(conn, command...)
	return err == nil && !refusesConnection(reply), err
}

// refusesConnection reports whether a reply is one after which the server closes the connection.
func refusesConnection(reply string) bool {
	return strings.HasPrefix(reply, "-DENIED") || strings.Contains(reply, "max number of clients")
}

// exchange sends a command whose reply is one line, and returns that line.
func exchange(conn net.Conn, words ...string) (string, error) {
	request := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, word := range words {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(word), word)
	}
	if _, err := conn.Write(request); err != nil {
		return "", nodeerror.ForFailedWrite(conn, err)
	}
	line, err := bufio.NewReader(conn).ReadSlice('\n')
	return string(line), err
}
