package address

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/quorumlock/redlock/internal/limits"
)

// ErrCertificate means that a TLS file that the address names is missing or cannot be used.
var ErrCertificate = errors.New("certificates")

// tlsSettings say how to set TLS up for a node.
type tlsSettings struct {
	// serverName is empty if each certificate must name the host that was dialled.
	serverName string
	minVersion uint16
	// skipChain turns all verification off. skipHost turns off only that of the host name.
	skipChain, skipHost       bool
	caFile, certFile, keyFile string
}

// resolveTLS decides whether and how the node is reached with TLS.
func (d *draft) resolveTLS(a *Address, s *settings) error {
	choice := s.value(settingTLS)
	switch {
	case choice == off && d.scheme.tls:
		return fmt.Errorf("the URL scheme enables TLS, but option %s disables it: remove the option",
			s.firstOf(settingTLS))
	case choice == on && d.scheme.socket:
		return fmt.Errorf("TLS is not supported on Unix sockets: remove option %s", s.firstOf(settingTLS))
	case choice == on, d.scheme.tls:
	case choice == "" && d.isConnectionString && isAzureTLSEndpoint(d.endpoints[0]):
	default:
		return checkNoTLSOptions(s)
	}
	for _, file := range []setting{settingCAFile, settingCertFile, settingKeyFile} {
		if name := s.firstOf(file); name != "" && s.value(file) == "" {
			return fmt.Errorf("%w: %s requires a file path", ErrCertificate, name)
		}
	}
	a.tls = &tlsSettings{
		serverName: s.value(settingServerName),
		minVersion: tls.VersionTLS12,
		skipChain:  s.value(settingVerifyChain) == off,
		skipHost:   s.value(settingVerifyHost) == off,
		caFile:     s.value(settingCAFile),
		certFile:   s.value(settingCertFile),
		keyFile:    s.value(settingKeyFile),
	}
	if s.value(settingMinTLSVersion) == "1.3" {
		a.tls.minVersion = tls.VersionTLS13
	}
	if (a.tls.certFile == "") != (a.tls.keyFile == "") {
		return fmt.Errorf("%w: cert and key must be specified together", ErrCertificate)
	}
	return nil
}

// checkNoTLSOptions rejects options for TLS in an address without it. Their author expects encryption.
func checkNoTLSOptions(s *settings) error {
	name := s.firstOf(settingVerifyChain, settingVerifyHost, settingServerName, settingMinTLSVersion,
		settingCAFile, settingCertFile, settingKeyFile)
	if name == "" {
		return nil
	}
	return fmt.Errorf("option %s requires TLS: use rediss:// or ssl=true, or remove the option", name)
}

// config returns a TLS configuration without the authorities of caFile; see forConnection. It reads
// the client certificate for each connection, since that may be renewed.
func (t *tlsSettings) config() *tls.Config {
	config := &tls.Config{ServerName: t.serverName, MinVersion: t.minVersion, InsecureSkipVerify: t.skipChain}
	if t.certFile != "" {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return t.readClientCertificate()
		}
	}
	return config
}

// forConnection returns the configuration for one connection: base with the authorities that caFile has now.
//
// The tempting alternative is to read the file in VerifyConnection. But that callback does not learn the host
// if it is an IP address, so it could not verify the host.
func (t *tlsSettings) forConnection(base *tls.Config, readCAFile bool) (*tls.Config, error) {
	config := base.Clone()
	if readCAFile {
		var err error
		config.RootCAs, err = t.readAuthorities()
		if err != nil {
			return nil, err
		}
	}
	if t.skipHost && !config.InsecureSkipVerify {
		config.InsecureSkipVerify = true
		config.VerifyConnection = func(state tls.ConnectionState) error {
			return verifyChain(state.PeerCertificates, config.RootCAs)
		}
	}
	return config, nil
}

// verifyChain verifies a server's certificate as crypto/tls does, except for the host name.
func verifyChain(chain []*x509.Certificate, roots *x509.CertPool) error {
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, intermediate := range chain[1:] {
		options.Intermediates.AddCert(intermediate)
	}
	_, err := chain[0].Verify(options)
	return err
}

// checkTLSFiles reads the TLS files of the address once, so that a mistake is found before any connection.
func (a *Address) checkTLSFiles() error {
	if a.tls == nil {
		return nil
	}
	_, err := a.tls.readAuthorities()
	if err == nil && a.tls.certFile != "" {
		_, err = a.tls.readClientCertificate()
	}
	if err != nil {
		return fmt.Errorf("%s: %w", a.origin, err)
	}
	return nil
}

func (t *tlsSettings) readClientCertificate() (*tls.Certificate, error) {
	cert, err := readTLSFile(t.certFile)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCertificate, err)
	}
	key, err := readTLSFile(t.keyFile)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCertificate, err)
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCertificate, err)
	}
	return &pair, nil
}

// readAuthorities returns the certificates in caFile. Without that file it returns nil, which stands for the
// authorities of the system.
func (t *tlsSettings) readAuthorities() (*x509.CertPool, error) {
	if t.caFile == "" {
		return nil, nil
	}
	text, err := readTLSFile(t.caFile)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCertificate, err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		// The reason is an error of its own, because go-redis replaces an error that wraps a single cause with that cause.
		reason := errors.New(t.caFile + " contains no PEM certificate")
		return nil, fmt.Errorf("%w: %w", ErrCertificate, reason)
	}
	return pool, nil
}

// readTLSFile reads a regular file of a limited size. Its kind is checked before it is opened, because opening
// a named pipe blocks until somebody writes to it.
func readTLSFile(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file: specify a PEM file that can be reread for each connection",
			path)
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, limits.PEMFileBytes+1))
	if len(text) > limits.PEMFileBytes {
		return nil, fmt.Errorf("%s is larger than %d MiB: specify a PEM file that contains only certificates or a key",
			path, limits.PEMFileBytes>>20)
	}
	return text, err
}
