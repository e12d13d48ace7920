// Package probe contains the directed tests for the negative controls. Each test runs a schedule: a Go function that
// injects faults at specific moments while clients, usually named a, b and c, acquire locks.
//
// The package contains only tests. TestClean runs every schedule against the unmodified library and expects no
// findings. TestControl is run by package controls, which builds this package against the patched library.
//
// Schedules rarely assert their result. They record a history, and the checkers look for violations in it. A final
// AttemptLock, for example, fails with the unmodified library but produces a second holder with the control active.
// Each schedule is named after its control, whose entry in package controls states the broken rule and the expected
// finding. Regression schedules have no control.
//
// Unless a schedule runs a fault plan, it has five nodes, numbered from 1. A client's link faults, such as partition,
// apply to the listed nodes, or to all nodes if none is listed.
package probe
