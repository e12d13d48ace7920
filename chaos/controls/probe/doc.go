// Package probe has the directed schedules that catch the controls. A schedule is a Go function in which
// clients, usually named a, b and c, take locks while the function injects faults at chosen moments.
//
// The package consists of tests. TestClean plays every schedule on the unchanged library, and must find
// nothing. TestControl is run by package controls, which builds this package against the broken library.
package probe
