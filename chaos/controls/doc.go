// Package controls proves that the chaos suite can fail. It breaks this library in one place at a time,
// and checks that the suite finds each flaw.
//
// A control is the real library with a line changed, or with an option that gives up a rule. The files
// table_*.go list the controls by area, and quote the lines that they change. A quoted line that is no
// longer in the source is an error, so that no control silently stops working.
//
// The go tool builds the library only once, with an overlay in which each changed function or Lua script
// exists in all of its versions. The environment variable [Env] selects the version at run time.
//
// Each control is tested in two ways:
//
//   - A directed schedule in package probe plays calls and faults that were chosen for this control. It must
//     catch the control, and must find nothing in the unchanged library. Otherwise the tests fail.
//   - A random search tries seeds from 1 upward. The number of seeds and the time that the search took are
//     reported, but never fail a test.
package controls
