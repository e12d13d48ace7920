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

// issued is a certificate with its key.
type issued struct {
	cert *x509.Certificate
	key  ed25519.PrivateKey
}

// issue returns a certificate for a host, which may also sign others. Without an issuer it signs itself.
func issue(t *testing.T, host string, issuer *issued) *issued {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: host}, DNSNames: []string{host}, NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true,
	}
	if issuer == nil {
		issuer = &issued{cert: template, key: private}
	}
	encoded, err := x509.CreateCertificate(rand.Reader, template, issuer.cert, public, issuer.key)
	require.Equal(t, "certificate", err, nil)
	cert, err := x509.ParseCertificate(encoded)
	require.Equal(t, "certificate", err, nil)
	return &issued{cert: cert, key: private}
}

// writeAuthority writes a PEM file, and returns its path for a URL.
func writeAuthority(t *testing.T, path string, authority *issued) string {
	require.Equal(t, path, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: authority.cert.Raw}), 0o600), nil)
	return url.QueryEscape(path)
}

// listenWithTLS starts a server whose certificate names "server.test", and comes from the root through an intermediate.
func listenWithTLS(t *testing.T, root *issued) string {
	intermediate := issue(t, "intermediate.test", root)
	leaf := issue(t, "server.test", intermediate)
	chain := tls.Certificate{Certificate: [][]byte{leaf.cert.Raw, intermediate.cert.Raw}, PrivateKey: leaf.key}
	config := &tls.Config{Certificates: []tls.Certificate{chain}, CurvePreferences: []tls.CurveID{tls.X25519}}
	return listen(t, func(conn net.Conn) { _ = tls.Server(conn, config).Handshake() })
}

// closeIfMade closes the connection of a dial, and returns its error.
func closeIfMade(conn net.Conn, err error) error {
	if err == nil {
		_ = conn.Close()
	}
	return err
}

func TestEachSwitchSkipsOnlyItsPartOfTheVerification(t *testing.T) {
	t.Parallel()
	root := issue(t, "root.test", nil)
	addr := listenWithTLS(t, root)
	right := "cacert=" + writeAuthority(t, filepath.Join(t.TempDir(), "ca"), root)
	wrong := "cacert=" + writeAuthority(t, filepath.Join(t.TempDir(), "ca"), issue(t, "other.test", nil))
	for query, isAccepted := range map[string]bool{
		right:                               false,
		right + "&sslHost=server.test":      true,
		right + "&ssl_check_hostname=false": true,
		wrong + "&ssl_check_hostname=false": false,
		wrong + "&ssl_check_hostname=false&skip_verify=true": true,
		"ssl_check_hostname=false&skip_verify=true":          true,
	} {
		options, err := ParseOptions("rediss://" + addr + "?" + query)
		require.Equal(t, query, err, nil)
		require.Equal(t, query, closeIfMade(options.Dialer(t.Context(), "tcp", addr)) == nil, isAccepted)
	}
}

func TestAuthoritiesAreReadForEachConnectionUnlessTheCallerSetsThem(t *testing.T) {
	t.Parallel()
	root := issue(t, "root.test", nil)
	addr := listenWithTLS(t, root)
	path := filepath.Join(t.TempDir(), "ca")
	options, err := ParseOptions("rediss://" + addr + "?sslHost=server.test&cacert=" + writeAuthority(t, path, issue(t, "old.test", nil)))
	require.Equal(t, "error", err, nil)
	dial := func() error { return closeIfMade(options.Dialer(t.Context(), "tcp", addr)) }
	writeAuthority(t, path, root)
	require.Equal(t, "after the renewal", dial(), nil)
	require.Equal(t, "removal", os.Remove(path), nil)
	require.Equal(t, "without the file", errors.Is(dial(), ErrCertificate), true)
	options.TLSConfig.RootCAs = x509.NewCertPool()
	options.TLSConfig.RootCAs.AddCert(root.cert)
	require.Equal(t, "with the caller's authorities", dial(), nil)
}

// Some services announce IP addresses, and have one certificate with the name of the whole cluster.
func TestServerOfAClusterMayHaveTheCertificateOfTheFirstSeed(t *testing.T) {
	t.Parallel()
	root := issue(t, "root.test", nil)
	addr := listenWithTLS(t, root)
	authority := "cacert=" + writeAuthority(t, filepath.Join(t.TempDir(), "ca"), root)
	for text, isAccepted := range map[string]bool{
		"rediss+cluster://server.test?":                    true,
		"rediss+cluster://other.test?":                     false,
		"rediss+cluster://server.test?sslHost=other.test&": false,
		"rediss+cluster://other.test?sslHost=server.test&": true,
	} {
		a := mustParse(t, text+authority)
		dial := a.clusterDialer(a.tunedOptions(hangTimeout, hangTimeout))
		require.Equal(t, text, closeIfMade(dial(t.Context(), "tcp", addr)) == nil, isAccepted)
	}
}
