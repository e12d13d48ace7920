package transport_test

// This import supplies the test servers. The in-package tests cannot import it themselves because of an import cycle.
import _ "github.com/quorumlock/redlock/internal/test/testnode/link"
