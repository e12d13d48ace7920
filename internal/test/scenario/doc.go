// Package scenario parses and runs scene files, the text format of the project's table tests. This package
// defines the format. Each test that uses the package defines its own verbs.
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
// The start of a line says what the line is. Empty lines are ignored, and any other line is an error.
//
//   - "== " begins a scene. The title states what the scene proves, and must be unique among the files of a run.
//   - "> " is one action.
//   - "want " is an expectation that a person wrote. Every scene needs at least one, and -update never changes it.
//   - An indented line is a result that the action above it recorded. Results are optional. The runner compares
//     them in order, and "go test -update" rewrites them for the scenes that pass otherwise.
//   - "on " is a setting that the test needs before the first action, such as the kind of server.
//   - "each " declares variants.
//
// Actions and want lines above the first title begin every scene of the file. The "on" lines there apply to
// every scene that has none of its own.
//
// Spaces separate the words of a line. Text in double quotes is part of one word, and has the escapes of Go.
//
// # Variants
//
// A scene with "each fault = dead | hung" is played once for each value, which replaces "<fault>". The value "-"
// stands for nothing, and a line that has no words left is skipped. Several "each" lines give all combinations.
// Names that vary together are separated by ", ", and a line that begins with "| " adds one more variant:
//
//	each begin, end = pause, continue
//	| cut, mend
//
// Where variants record different results, each group of results has a label such as "[pause, continue]".
//
// # Strictness
//
// A recording accepts a fault as readily as the right behaviour, and a misspelt option silently tests something
// else. So the want lines state what the title promises, and a [Step] fails the test if a word is malformed or is
// never read. Every such error names the file and the line.
//
// The package uses only the standard library, because a requirement of the tests would reach the go.sum of
// programs that import the library.
package scenario
