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

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// certificate is a self-signed certificate for a server or client, with the paths of its PEM files.
type certificate struct {
	tls.Certificate
	cert, key string
}

// newCertificate creates a certificate for 127.0.0.1.
func (t *fixture) newCertificate(name string) certificate {
	return t.newCertificateFor(name, &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
}

// newCertificateFor creates a certificate for the hosts in template.
func (t *fixture) newCertificateFor(name string, template *x509.Certificate) certificate {
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	template.NotAfter = time.Now().Add(time.Hour)
	template.Subject.CommonName = name
	signed, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	require.NoError(t, err)
	secret, err := x509.MarshalPKCS8PrivateKey(private)
	require.NoError(t, err)
	c := certificate{cert: filepath.Join(t.TempDir(), "cert.pem"), key: filepath.Join(t.TempDir(), "key.pem")}
	require.NoError(t, os.WriteFile(c.cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}), 0o600))
	require.NoError(t, os.WriteFile(c.key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), 0o600))
	c.Certificate, err = tls.LoadX509KeyPair(c.cert, c.key)
	require.NoError(t, err)
	return c
}

// TLS works first without and then with client certificates, configured through URL parameters or a tls.Config.
// Certificate errors explain their cause. The test inspects the servers through their plaintext ports.
func TestTLS(tt *testing.T) {
	tt.Parallel()
	t := &fixture{T: tt}
	serverCert, client, unrelatedCert := t.newCertificate("server"), t.newCertificate("client"), t.newCertificate("stranger")
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1", Certificates: []tls.Certificate{client.Certificate}}
	config.RootCAs.AddCert(serverCert.Leaf)
	var nodes []*server
	var addrs []string
	var clients []redis.UniversalClient
	for range 3 {
		port := t.freePort()
		nodes = append(nodes, startServers(tt, 1, redlocktest.Args("--tls-port", port, "--tls-auth-clients", "no",
			"--tls-ca-cert-file", client.cert, "--tls-cert-file", serverCert.cert, "--tls-key-file", serverCert.key)).Node(0))
		addrs = append(addrs, "127.0.0.1:"+port)
		clients = append(clients, t.closeOnCleanup(redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + port, TLSConfig: config})))
	}
	urls := func(params url.Values) (list []string) {
		for _, addr := range addrs {
			list = append(list, "rediss://"+addr+"?"+params.Encode())
		}
		return list
	}
	requireLockWorks := func(locker *redlock.Locker) {
		lock := t.mustAcquire(t.mustBootstrap(locker), "lock:a")
		t.waitForValue(nodes, "lock:a", lock.Value())
		require.NoError(t, lock.Extend(t.ctx()))
		t.mustUnlock(lock)
		require.NoError(t, locker.Close())
	}
	requireLockFails := func(params url.Values, wantError string) {
		// The error is permanent, so Lock does not wait.
		_, err := t.lockerFromURLs(urls(params), minuteTTL).Lock(t.ctx(), "lock:a")
		t.requireErrorMatches(err, redlock.ErrNoQuorum, wantError)
		t.assertTrue(len(failedNodes(err)) >= 2 && slices.Contains(addrs, failedNodes(err)[0]),
			"nodes named: %v in %q", failedNodes(err), err)
	}

	requireLockWorks(t.lockerFromURLs(urls(url.Values{"cacert": {serverCert.cert}}), minuteTTL))
	requireLockFails(nil, "?cacert=ca.pem") // The system's CAs do not include the test certificate.
	requireLockFails(url.Values{"cacert": {unrelatedCert.cert}}, "certificate is not trusted")
	t.requireErrorMatches(errOf(t.lockerFromURLs([]string{"redis://" + addrs[0]}, minuteTTL).TryLock(t.ctx(), "lock:a")),
		redlock.ErrNoQuorum, "use rediss://")
	_, err := redlock.Open(urls(url.Values{"cacert": {filepath.Join(t.TempDir(), "none.pem")}}))
	t.requireErrorMatches(err, redlock.ErrConfig, "node 3: rediss://"+addrs[2], "none.pem: no such file")

	t.runCommandOnAll(nodes, "CONFIG", "SET", "tls-auth-clients", "yes")
	requireLockWorks(t.lockerFromURLs(urls(url.Values{"cacert": {serverCert.cert}, "cert": {client.cert}, "key": {client.key}}), minuteTTL))
	requireLockWorks(t.lockerFromClients(clients, minuteTTL))
	const unknown = "rejected the client certificate"
	requireLockFails(url.Values{"cert": {client.cert}, "key": {client.key}}, "?cacert=ca.pem")
	requireLockFails(url.Values{"cacert": {serverCert.cert}}, unknown)
	requireLockFails(url.Values{"cacert": {serverCert.cert}, "cert": {unrelatedCert.cert}, "key": {unrelatedCert.key}},
		unknown)
}

// With TLS 1.3 a server rejects a client's certificate after the client has finished its handshake. On a busy
// machine the server has reset the connection by the time of the first request.
func TestClientCertificateIsRejectedBeforeTheFirstRequest(tt *testing.T) {
	tt.Parallel()
	t := &fixture{T: tt}
	serverCert := t.newCertificate("server")
	port := t.freePort()
	startServers(tt, 1, redlocktest.Args("--tls-port", port, "--tls-auth-clients", "yes",
		"--tls-ca-cert-file", serverCert.cert, "--tls-cert-file", serverCert.cert, "--tls-key-file", serverCert.key))
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(serverCert.Leaf)
	dialSlowly := func(ctx context.Context, network, addr string) (net.Conn, error) {
		dialer := tls.Dialer{Config: config}
		conn, err := dialer.DialContext(ctx, network, addr)
		time.Sleep(200 * time.Millisecond)
		return conn, err
	}
	addr := "127.0.0.1:" + port
	const rejected = "rejected the client certificate"

	client := t.closeOnCleanup(redis.NewClient(&redis.Options{Addr: addr, TLSConfig: config, Dialer: dialSlowly}))
	_, err := t.lockerFromClients([]redis.UniversalClient{client}, minuteTTL).Lock(t.ctx(), "lock:a")
	t.requireErrorMatches(err, redlock.ErrNoQuorum, rejected)

	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{addr}, TLSConfig: config, Dialer: dialSlowly})
	t.closeOnCleanup(cluster)
	voters := t.mustOpen(redlock.NewCluster(cluster, redlock.ClusterOptions{}, testOptions(minuteTTL)...))
	_, err = voters.Lock(t.ctx(), "lock:a")
	t.requireErrorMatches(err, redlock.ErrNoQuorum, rejected)
}
