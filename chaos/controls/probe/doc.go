// Package probe contains the directed tests for the negative controls. Each test runs a schedule: a Go function that
// injects faults at specific moments while clients, usually named a, b and c, acquire locks.
//
// The package contains only tests. TestClean runs every schedule against the unmodified library and expects no
// findings. TestControl is run by package controls, which builds this package against the patched library.
package probe
