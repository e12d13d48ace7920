package address

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
)

// keyPair is a certificate with its private key.
type keyPair struct {
	cert *x509.Certificate
	key  ed25519.PrivateKey
}

// mustIssueCert returns a certificate for host that can also act as a CA. It is self-signed if issuer is nil.
func mustIssueCert(t *testing.T, host string, issuer *keyPair) *keyPair {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: host}, DNSNames: []string{host}, NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true,
	}
	if issuer == nil {
		issuer = &keyPair{cert: template, key: private}
	}
	encoded, err := x509.CreateCertificate(rand.Reader, template, issuer.cert, public, issuer.key)
	require.NoError(t, err)
	cert, err := x509.ParseCertificate(encoded)
	require.NoError(t, err)
	return &keyPair{cert: cert, key: private}
}

// mustWriteCA writes a CA certificate to a PEM file, and returns the URL-escaped path.
func mustWriteCA(t *testing.T, path string, authority *keyPair) string {
	require.Equal(t, path, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: authority.cert.Raw}), 0o600), nil)
	return url.QueryEscape(path)
}

// startTLSServer starts a server with a certificate for "server.test", which chains to root through an intermediate.
func startTLSServer(t *testing.T, root *keyPair) string {
	intermediate := mustIssueCert(t, "intermediate.test", root)
	leaf := mustIssueCert(t, "server.test", intermediate)
	chain := tls.Certificate{Certificate: [][]byte{leaf.cert.Raw, intermediate.cert.Raw}, PrivateKey: leaf.key}
	config := &tls.Config{Certificates: []tls.Certificate{chain}, CurvePreferences: []tls.CurveID{tls.X25519}}
	return startServer(t, func(conn net.Conn) { _ = tls.Server(conn, config).Handshake() })
}

// dialError returns the error of a dial, and closes the connection if the dial succeeded.
func dialError(conn net.Conn, err error) error {
	if err == nil {
		_ = conn.Close()
	}
	return err
}

// The server's certificate is for "server.test", but the client dials its IP address.
func TestEachTLSOptionSkipsOnlyItsPartOfTheVerification(t *testing.T) {
	t.Parallel()
	root := mustIssueCert(t, "root.test", nil)
	addr := startTLSServer(t, root)
	right := "cacert=" + mustWriteCA(t, filepath.Join(t.TempDir(), "ca"), root)
	wrong := "cacert=" + mustWriteCA(t, filepath.Join(t.TempDir(), "ca"), mustIssueCert(t, "other.test", nil))
	for query, isAccepted := range map[string]bool{
		right:                                                false,
		right + "&sslHost=server.test":                       true,
		right + "&ssl_check_hostname=false":                  true,
		wrong + "&ssl_check_hostname=false":                  false,
		wrong + "&ssl_check_hostname=false&skip_verify=true": true,
		"ssl_check_hostname=false&skip_verify=true":          true,
	} {
		options, err := ParseOptions("rediss://" + addr + "?" + query)
		require.Equal(t, query, err, nil)
		require.Equal(t, query, dialError(options.Dialer(t.Context(), "tcp", addr)) == nil, isAccepted)
	}
}

func TestAuthoritiesAreReadForEachConnectionUnlessTheCallerSetsThem(t *testing.T) {
	t.Parallel()
	root := mustIssueCert(t, "root.test", nil)
	addr := startTLSServer(t, root)
	path := filepath.Join(t.TempDir(), "ca")
	options, err := ParseOptions("rediss://" + addr + "?sslHost=server.test&cacert=" + mustWriteCA(t, path, mustIssueCert(t, "old.test", nil)))
	require.NoError(t, err)
	dial := func() error { return dialError(options.Dialer(t.Context(), "tcp", addr)) }
	mustWriteCA(t, path, root)
	require.Equal(t, "after the renewal", dial(), nil)
	require.Equal(t, "removal", os.Remove(path), nil)
	require.Equal(t, "without the file", errors.Is(dial(), ErrCertificate), true)
	options.TLSConfig.RootCAs = x509.NewCertPool()
	options.TLSConfig.RootCAs.AddCert(root.cert)
	require.Equal(t, "with the caller's authorities", dial(), nil)
}

// Some managed services announce IP addresses, but use one certificate for the cluster's host name. Here the server's
// certificate is for "server.test".
func TestServerOfAClusterMayHaveTheCertificateOfTheFirstSeed(t *testing.T) {
	t.Parallel()
	root := mustIssueCert(t, "root.test", nil)
	addr := startTLSServer(t, root)
	authority := "cacert=" + mustWriteCA(t, filepath.Join(t.TempDir(), "ca"), root)
	for text, isAccepted := range map[string]bool{
		"rediss+cluster://server.test?":                    true,
		"rediss+cluster://other.test?":                     false,
		"rediss+cluster://server.test?sslHost=other.test&": false,
		"rediss+cluster://other.test?sslHost=server.test&": true,
	} {
		a := mustParse(t, text+authority)
		dial := a.clusterDialer(a.tunedOptions(hangTimeout, hangTimeout))
		require.Equal(t, text, dialError(dial(t.Context(), "tcp", addr)) == nil, isAccepted)
	}
}
