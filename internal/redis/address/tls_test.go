package address

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/shortdir"
)

// mustWriteSelfSignedCert writes a self-signed certificate to "a b.crt" and its key to "a b.key".
func mustWriteSelfSignedCert(t *testing.T, dir string) (cert []byte) {
	public, private, _ := ed25519.GenerateKey(nil)
	cert, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	require.NoError(t, err)
	key, _ := x509.MarshalPKCS8PrivateKey(private)
	for file, block := range map[string]*pem.Block{"crt": {Type: "CERTIFICATE", Bytes: cert}, "key": {Type: "PRIVATE KEY", Bytes: key}} {
		require.Equal(t, file, os.WriteFile(dir+"/a b."+file, pem.EncodeToMemory(block), 0o600), nil)
	}
	return cert
}

// The certificate files in a URL configure TLS. A client certificate that is renewed on disk is picked up.
func TestTLSFiles(t *testing.T) {
	t.Parallel()
	dir := shortdir.New(t)
	files := strings.NewReplacer("CRT", dir+"/a%20b.crt", "KEY", dir+"/a%20b.key")
	authority, _ := x509.ParseCertificate(mustWriteSelfSignedCert(t, dir))
	o, err := ParseOptions(files.Replace("rediss://me:secret@host:7000/3?cacert=CRT&cert=CRT&key=KEY&client_name=x"))
	require.NoError(t, err)
	require.Equal(t, "options", fmt.Sprint([]any{o.Addr, o.Username, o.Password, o.DB, o.ClientName, o.TLSConfig.ServerName}),
		"[host:7000 me secret 3 x host]")
	pool := x509.NewCertPool()
	pool.AddCert(authority)
	require.Equal(t, "authorities", pool.Equal(o.TLSConfig.RootCAs), true)
	renewed := mustWriteSelfSignedCert(t, dir)
	pair, err := o.TLSConfig.GetClientCertificate(nil)
	require.Equal(t, "the renewed certificate is presented", err == nil && string(pair.Certificate[0]) == string(renewed), true)

	o, err = ParseOptions("rediss://host:7000")
	require.Equal(t, "without files", err == nil && o.TLSConfig.RootCAs == nil && o.TLSConfig.GetClientCertificate == nil, true)
	for query, wantText := range map[string]string{
		"cacert=/nowhere/ca.pem":         "certificates: open /nowhere/ca.pem: no such file or directory",
		"cacert=KEY":                     "a b.key contains no PEM certificate",
		"cacert=":                        "cacert requires a file path",
		"cert=CRT":                       "cert and key must be specified together",
		"key=KEY":                        "cert and key must be specified together",
		"cert=/nowhere/a&key=/nowhere/b": "certificates: open /nowhere/a",
		"cert=CRT&key=CRT":               "certificates: tls: ",
	} {
		_, err := ParseOptions("rediss://me:secret@host:7000?" + files.Replace(query))
		if !errors.Is(err, ErrCertificate) || !strings.Contains(err.Error(), wantText) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want %q", query, err, wantText)
		}
	}
	for _, raw := range []string{
		"redis://host:7000?cacert=CRT", // Without TLS, the parameter would have no effect.
		"rediss://host:7000?cacert=CRT&colour=red", "rediss://host:7000?cacert=%zz",
	} {
		if _, err := ParseOptions(files.Replace(raw)); err == nil || errors.Is(err, ErrCertificate) {
			t.Errorf("%s: %v", raw, err)
		}
	}
}
