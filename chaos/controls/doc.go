// Package controls provides negative controls for the chaos suite. It introduces deliberate bugs into this library, one
// at a time, and verifies that the suite detects each of them.
//
// A control is the real library with either a small source edit or an option that disables a safeguard. The table_*.go
// files list the controls by area and quote the lines that they modify. It is an error if a quoted line no longer
// appears in the source, so a control cannot silently become ineffective.
//
// The library is compiled only once, using a build overlay that contains every variant of each modified function and
// Lua script. The environment variable [Env] selects a variant at run time.
//
// Each control is tested in two ways:
//
//   - A directed test in package probe runs a schedule of calls and faults written for that control. The test fails
//     unless the schedule detects the bug and also reports no findings for the unmodified library.
//   - A random search runs generated plans, starting from seed 1. The number of seeds and the search time are reported,
//     but never cause a test to fail.
package controls
