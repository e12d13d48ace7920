package transport_test

// The tests inside the package get their nodes through this import, which they cannot have themselves.
import _ "github.com/quorumlock/redlock/internal/test/testnode/link"
