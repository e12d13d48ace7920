package goredis_test

// This import provides the nodes of package testnode. The in-package tests cannot import it, because that would be an
// import cycle.
import _ "github.com/quorumlock/redlock/internal/test/testnode/link"
