package goredis

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"os"

	"github.com/redis/go-redis/v9"
)

// ErrCertificate means that a TLS file that the URL names is missing or cannot be used.
var ErrCertificate = errors.New("certificates")

// ParseURL is [redis.ParseURL] with the further parameters cacert, cert and key, which name TLS
// files. node.ParseURL documents them.
func ParseURL(raw string) (*redis.Options, error) {
	u, err := url.Parse(raw)
	if err != nil {
		return nil, err
	}
	if u.Scheme != "rediss" {
		return redis.ParseURL(raw)
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return nil, err
	}
	files := make(map[string]string)
	for _, name := range []string{"cacert", "cert", "key"} {
		if !query.Has(name) {
			continue
		}
		files[name] = query.Get(name)
		if files[name] == "" {
			return nil, fmt.Errorf("%w: %s names no file", ErrCertificate, name)
		}
		query.Del(name)
	}
	if len(files) == 0 {
		return redis.ParseURL(raw)
	}
	u.RawQuery = query.Encode()
	o, err := redis.ParseURL(u.String())
	if err != nil {
		return nil, err
	}
	return o, loadTLSFiles(o.TLSConfig, files)
}

// loadTLSFiles adds the certificates to a TLS configuration. files has their paths by URL parameter.
func loadTLSFiles(c *tls.Config, files map[string]string) (err error) {
	if file := files["cacert"]; file != "" {
		c.RootCAs, err = readCACertificates(file)
		if err != nil {
			return err
		}
	}
	cert := files["cert"]
	key := files["key"]
	switch {
	case cert == "" && key == "":
		return nil
	case cert == "" || key == "":
		return fmt.Errorf("%w: cert and key go together", ErrCertificate)
	}
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrCertificate, err)
		}
		return &pair, nil
	}
	_, err = c.GetClientCertificate(nil)
	return err
}

func readCACertificates(file string) (*x509.CertPool, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCertificate, err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%w: %s has no certificate in PEM", ErrCertificate, file)
	}
	return pool, nil
}
