// Package scenario parses and runs scenario files, the text format of the project's table tests. This package defines
// the format. Each test that uses the package defines its own verbs.
//
// # Format
//
//	# A comment fills a line, or follows " # " on an action or a want line.
//
//	== An extension succeeds although two of five nodes fail
//	each fault = dead | hung
//	> 5 models
//	> a Lock
//	    6ms  a  Lock: ok
//	> a link <fault> nodes=1,3
//	> a Extend
//	    16ms  a  Extend: ok
//	want a Extend ok before 20ms
//
// The prefix of a line determines its kind. Empty lines are ignored, and an unknown prefix is an error.
//
//   - "== " begins a scenario. The title states what the scenario proves, and must be unique among the files of a run.
//   - "> " is one action.
//   - "want " is an explicit expectation. Every scenario needs at least one, and -update never changes it.
//   - An indented line is a result that the action above it recorded. Results are optional. The runner compares
//     them in order, and "go test -update" rewrites them for the scenarios that pass otherwise.
//   - "on " is a setting that the test needs before the first action, such as the kind of server.
//   - "each " declares variants.
//
// Actions and want lines above the first title run at the start of every scenario in the file. The "on" lines there
// apply to every scenario that has none of its own.
//
// Spaces separate the words of a line. Text in double quotes is part of one word, and may use Go escape sequences.
//
// # Variants
//
// A scenario with "each fault = dead | hung" is run once for each value, which replaces "<fault>". The value "-"
// is the empty string, and a line that has no words left is skipped. Several "each" lines give all combinations.
// Names that vary together are separated by ", ", and a line that begins with "| " adds one more variant:
//
//	each begin, end = pause, continue
//	| cut, mend
//
// Where variants record different results, each group of results has a label such as "[pause, continue]".
//
// # Strictness
//
// Recorded results capture a bug as readily as correct behaviour, and a misspelt option would silently test something
// else. The want lines therefore assert what the title states, and a [Step] fails the test if a word is malformed or is
// never read. Every such error names the file and the line.
//
// The package uses only the standard library, because the test dependencies of an imported package are added to the
// go.sum file of the application that imports it.
package scenario
