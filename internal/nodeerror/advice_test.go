package nodeerror

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"strings"
	"testing"
)

// An application that passes its own client has no URL to edit.
func TestAdviceAboutURLsAlsoNamesTheGoSetting(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err     error
		usesTLS bool
		setting string
	}{
		{serverError("ERR Unknown Redis command called from script"), false, "WithWitnessGuard"},
		{serverError("ERR DB index is out of range"), false, "client options"},
		{io.EOF, false, "TLSConfig"},
		{ErrTimeout, true, "TLSConfig"},
		{tls.RecordHeaderError{}, true, "TLSConfig"},
		{x509.UnknownAuthorityError{}, true, "InsecureSkipVerify"},
	} {
		explained, _ := ExplainFirstContact(c.err, c.usesTLS)
		if !strings.Contains(explained.Error(), c.setting) {
			t.Errorf("%q does not name %s", explained, c.setting)
		}
	}
}

func TestUndeclaredKeysAreAConfigurationErrorOnlyOnDragonfly(t *testing.T) {
	t.Parallel()
	for text, isDragonfly := range map[string]bool{
		"ERR script tried accessing undeclared key":                                                                           true,
		"ERR script tried accessing undeclared key, key: a":                                                                   true,
		"ERR Unable to execute command 'exists' in script because undeclared keys were accessed during rehashing of the slot": false,
	} {
		explained, _ := Explain(serverError(text))
		if errors.Is(explained, ErrConfig) != isDragonfly {
			t.Errorf("%q: want ErrConfig to match: %t", explained, isDragonfly)
		}
	}
}
