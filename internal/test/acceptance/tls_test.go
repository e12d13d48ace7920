package acceptance_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// certificate is for 127.0.0.1, as a server's or a client's, and is its own authority. It is in files too.
type certificate struct {
	tls.Certificate
	cert, key string
}

func (t *bed) certificate(name string) certificate {
	return t.certificateFor(name, &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
}

// certificateFor is certificate for the hosts that draft names.
func (t *bed) certificateFor(name string, draft *x509.Certificate) certificate {
	public, private, err := ed25519.GenerateKey(nil)
	t.ok(err)
	draft.NotAfter = time.Now().Add(time.Hour)
	draft.Subject.CommonName = name
	signed, err := x509.CreateCertificate(rand.Reader, draft, draft, public, private)
	t.ok(err)
	secret, err := x509.MarshalPKCS8PrivateKey(private)
	t.ok(err)
	c := certificate{cert: filepath.Join(t.TempDir(), "cert.pem"), key: filepath.Join(t.TempDir(), "key.pem")}
	t.ok(os.WriteFile(c.cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}), 0o600))
	t.ok(os.WriteFile(c.key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), 0o600))
	c.Certificate, err = tls.LoadX509KeyPair(c.cert, c.key)
	t.ok(err)
	return c
}

// Nodes whose TLS port does not ask for a certificate, and then wants one that it knows; through Open
// with files, and through New with a tls.Config. The test looks at them by their plain ports.
func TestTLS(tt *testing.T) {
	tt.Parallel()
	t := &bed{T: tt}
	own, client, stranger := t.certificate("server"), t.certificate("client"), t.certificate("stranger")
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1", Certificates: []tls.Certificate{client.Certificate}}
	config.RootCAs.AddCert(own.Leaf)
	var nodes []*server
	var addrs []string
	var clients []redis.UniversalClient
	for range 3 {
		port := t.freePort()
		nodes = append(nodes, servers(tt, 1, redlocktest.Args("--tls-port", port, "--tls-auth-clients", "no",
			"--tls-ca-cert-file", client.cert, "--tls-cert-file", own.cert, "--tls-key-file", own.key)).Node(0))
		addrs = append(addrs, "127.0.0.1:"+port)
		clients = append(clients, t.owned(redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + port, TLSConfig: config})))
	}
	urls := func(params url.Values) (list []string) {
		for _, addr := range addrs {
			list = append(list, "rediss://"+addr+"?"+params.Encode())
		}
		return list
	}
	takes := func(l *redlock.Locker) {
		k := t.lock(t.bootstrap(l), "lock:a")
		t.all(nodes, "lock:a", k.Value())
		t.ok(k.Extend(t.ctx()))
		t.unlock(k)
		t.ok(l.Close())
	}
	refused := func(params url.Values, why string) {
		_, err := t.lockerAt(urls(params), long).Lock(t.ctx(), "lock:a") // no waiting cures it
		t.fails(err, redlock.ErrNoQuorum, why)
		t.check(len(blamed(err)) >= 2 && slices.Contains(addrs, blamed(err)[0]), "nodes named: %v in %q", blamed(err), err)
	}

	takes(t.lockerAt(urls(url.Values{"cacert": {own.cert}}), long))
	refused(nil, "?cacert=ca.pem") // the authorities of the system
	refused(url.Values{"cacert": {stranger.cert}}, "certificate is not trusted")
	t.fails(errOf(t.lockerAt([]string{"redis://" + addrs[0]}, long).TryLock(t.ctx(), "lock:a")), redlock.ErrNoQuorum, "use rediss://")
	_, err := redlock.Open(urls(url.Values{"cacert": {filepath.Join(t.TempDir(), "none.pem")}}))
	t.fails(err, redlock.ErrConfig, "node 3: rediss://"+addrs[2], "none.pem: no such file")

	t.doAll(nodes, "CONFIG", "SET", "tls-auth-clients", "yes")
	takes(t.lockerAt(urls(url.Values{"cacert": {own.cert}, "cert": {client.cert}, "key": {client.key}}), long))
	takes(t.lockerOf(clients, long))
	const unknown = "rejected the client certificate"
	refused(url.Values{"cert": {client.cert}, "key": {client.key}}, "?cacert=ca.pem")
	refused(url.Values{"cacert": {own.cert}}, unknown)
	refused(url.Values{"cacert": {own.cert}, "cert": {stranger.cert}, "key": {stranger.key}}, unknown)
}

// With TLS 1.3 a server rejects a client's certificate after the client has finished its handshake. On a busy
// machine the server has reset the connection by the time of the first request.
func TestClientCertificateIsRejectedBeforeTheFirstRequest(tt *testing.T) {
	tt.Parallel()
	t := &bed{T: tt}
	own := t.certificate("server")
	port := t.freePort()
	servers(tt, 1, redlocktest.Args("--tls-port", port, "--tls-auth-clients", "yes",
		"--tls-ca-cert-file", own.cert, "--tls-cert-file", own.cert, "--tls-key-file", own.key))
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(own.Leaf)
	dialSlowly := func(ctx context.Context, network, addr string) (net.Conn, error) {
		dialer := tls.Dialer{Config: config}
		conn, err := dialer.DialContext(ctx, network, addr)
		time.Sleep(200 * time.Millisecond)
		return conn, err
	}
	addr := "127.0.0.1:" + port
	const rejected = "rejected the client certificate"

	client := t.owned(redis.NewClient(&redis.Options{Addr: addr, TLSConfig: config, Dialer: dialSlowly}))
	_, err := t.lockerOf([]redis.UniversalClient{client}, long).Lock(t.ctx(), "lock:a")
	t.fails(err, redlock.ErrNoQuorum, rejected)

	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{addr}, TLSConfig: config, Dialer: dialSlowly})
	t.owned(cluster)
	voters := t.closing(redlock.NewCluster(cluster, redlock.ClusterOptions{}, patient(long, nil)...))
	_, err = voters.Lock(t.ctx(), "lock:a")
	t.fails(err, redlock.ErrNoQuorum, rejected)
}
